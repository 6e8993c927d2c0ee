"""Keeps two clusters of the same name, such as a test restore on another machine, from writing to one repository.

Their timelines would collide. The owning cluster writes a heartbeat into the repository, where every machine can see it.
"""

import errno
import fcntl
import hashlib
import json
import os
import time
import uuid
from collections.abc import Mapping
from typing import Any

from attempts import read_state
from certificate import TLS
from direct_access import require_reachable
from files import read_text, write_text
from pgbackrest import pgbackrest
from programs import Failure
from repository import read_marker, write_marker
from repository_host import has_standby

# In the backup container's volume, which lives as long as the cluster's data.
IDENTITY = "/var/lib/pgbackrest/identity"
# The path (`backups.folder`) and inode of the folder that got the last heartbeat.
LAST_FOLDER = "/var/lib/pgbackrest/place"
# Seconds between heartbeats, and without a heartbeat until another cluster may take over.
HEARTBEAT, OWNER_TIMEOUT = 60, 600

blocked_flag = lambda stanza: f"/run/postgresql/{stanza}.held-off"


def identity() -> str:
    if not os.path.exists(IDENTITY):
        write_text(IDENTITY, str(uuid.uuid4()))
    return read_text(IDENTITY)


def is_free(owner: Mapping[str, Any], own: str, now: float) -> bool:
    return not owner or owner["cluster"] == own or owner["at"] < now - OWNER_TIMEOUT


def shared_ownership(owner: Mapping[str, Any], own: str) -> tuple[bool, dict[str, Any]]:
    """Whether the owner is another backup container of this cluster, and what to add to the marker. Containers that have had the same
    certificate once stay partners, because a host may miss a rotation."""
    partners = owner.get("partners", [])
    if not has_standby():
        return own in partners, {}
    certificate = hashlib.sha256(read_text(f"{TLS}/node.pem").partition("-----END")[0].encode()).hexdigest()
    if own in partners:
        return True, {"certificate": certificate, "partners": partners}
    is_partner = owner.get("certificate") == certificate
    return is_partner, {"certificate": certificate, "partners": [*partners, own] if is_partner else [own]}


def block_writes(stanza: str) -> None:
    """Stops all writes to the repository through this container."""
    if not os.path.exists(blocked_flag(stanza)):
        pgbackrest(stanza, "stop")
        write_text(blocked_flag(stanza), "")


def claim_repository(stanza: str, force: bool = False) -> None:
    """Makes this cluster the owner, or renews its ownership. Raises Failure while another cluster owns the repository, unless `force`."""
    require_reachable(stanza)  # otherwise the lock could be held for minutes, even after another bucket is configured
    with open(f"/run/postgresql/{stanza}.claim", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        write_heartbeat(stanza, force)
        if os.path.exists(blocked_flag(stanza)):
            pgbackrest(stanza, "start")
            os.remove(blocked_flag(stanza))


def write_heartbeat(stanza: str, force: bool) -> None:
    """Renews the owner marker if it is due. Raises Failure if the owner is another cluster, or the folder was replaced."""
    owner, own, now = read_marker("owner", stanza) or {}, identity(), time.time()
    is_partner, shared = shared_ownership({} if force else owner, own)
    if not force and not is_partner and not is_free(owner, own, now):
        block_writes(stanza)
        raise Failure(
            "the repository belongs to another cluster of this name, which is still using it", "other cluster"
        )
    folder, previous = read_state("place"), json.loads(read_text(LAST_FOLDER, absent="{}"))
    if not force and is_replaced(previous, folder, owner):
        raise Failure(
            f"{folder['folder']} is not the same folder as before, and lacks the newest backups: check that its disk is mounted",
            "other folder",
        )
    is_recorded = (is_partner or owner.get("cluster") == own) and all(owner.get(key) == shared[key] for key in shared)
    if not is_recorded or owner["at"] < now - HEARTBEAT or owner.get("inode") != folder.get("inode"):
        try:
            write_marker("owner", stanza, {"cluster": own, "at": int(now), "inode": folder.get("inode"), **shared})
        except OSError as error:
            # A full repository keeps its owner: only the owner may free disk space there, and reports if that fails.
            if error.errno != errno.ENOSPC or owner.get("cluster") != own:
                raise
    if folder and folder != previous:
        write_text(LAST_FOLDER, json.dumps(folder))


def is_replaced(previous: Mapping[str, Any], folder: Mapping[str, Any], owner: Mapping[str, Any]) -> bool:
    """Whether the path now names another folder, such as a mount point without its disk, which is empty or has old contents. An emptied
    folder, a copy of the last folder, and a share whose inode changes with each mount do not count as replaced."""
    if not folder.get("folder") or previous.get("folder") != folder["folder"] or previous == folder:
        return False
    return not owner or owner.get("inode") not in (None, previous["inode"])
