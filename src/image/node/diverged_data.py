"""Keeps a data directory that may have the last copy of an acknowledged commit. `rewind` and `clone` ask here before
they change or delete one. See ADR 0104.

The directory is set aside as `diverged-<time>`, with a report in `diverged.json` that `status` shows.
"""

import contextlib
import datetime
import http.client
import json
import os
import subprocess
from typing import NamedTuple

import certificate
import tablespaces
from control_file import control_timeline, read_control
from files import rename_folder, write_text
from fork_rule import find_fork, is_unacknowledged
from programs import Failure, run
from site_topology import topology
from wal import SEGMENT, History, as_lsn, position
from wal_commits import ClientCommit, commits_after, last_commit
from wal_directory import FORCED_FAILOVERS, local_history
from wal_end import WalEnd, read_wal_end
from wal_source import identify_system, read_wal

COMMIT_BYTES = 32  # every commit record is at least this long; its header has a checksum of the rest
TIMEOUT = 10  # seconds for each request


class Divergence(NamedTuple):
    timeline: int
    position: int
    # The commits that the primary lacks; empty if they cannot be counted.
    commits: list[ClientCommit]


def keep_if_diverged(data: str, primary: str) -> str | None:
    """Returns a message if the data was set aside, and None if it may be erased. Raises Failure if that cannot be
    decided now. `primary` is a connection string."""
    try:
        divergence = find_divergence(data, f"{primary} user=replicator")
        return divergence and set_aside(data, divergence, was_forced(divergence.timeline, primary))
    except (Failure, OSError, subprocess.TimeoutExpired, http.client.HTTPException) as error:
        raise Failure(
            f"{data} is not replaced yet, since it may have commits that the primary lacks: {error}"
        ) from error


def find_divergence(data: str, primary: str) -> Divergence | None:
    """None if the primary has every commit of this data that may have been acknowledged."""
    control = read_control(data)
    end = find_end(data, control)
    if end is None:
        return None
    own, other = local_history(end.timeline, f"{data}/pg_wal"), identify_system(primary)
    fork = find_fork(own, other.history, other.flushed)
    if fork is None or control.get("Database system identifier", other.identifier) != other.identifier:
        return Divergence(*end, [])
    timeline, shared_until = fork
    if end.position > shared_until:
        commits = commits_after(data, *fork) if os.path.isdir(f"{data}/pg_wal") else None
        if commits != [] and not is_unacknowledged(own, other.history, timeline, read_lossless_promotions()):
            return Divergence(*fork, commits or [])
    commit = last_commit(data, own, min(end.position, shared_until))
    if commit and has_other_record(primary, data, own, commit.position):
        return Divergence(timeline, commit.position, [])
    return None


def find_end(data: str, control: dict[str, str]) -> WalEnd | None:
    """How far the data has come, by its WAL or by pg_control. None if it has neither, and so nothing can be recovered."""
    ends = []
    if control:
        labels = ("Latest checkpoint location", "Minimum recovery ending location")
        ends.append(WalEnd(control_timeline(control), max(position(control[label]) for label in labels)))
    with contextlib.suppress(FileNotFoundError):
        ends.append(read_wal_end(data))
    return max(ends, default=None)


def has_other_record(primary: str, data: str, history: History, at: int) -> bool:
    """Equal histories do not prove equal WAL: two standbys can be promoted at the same position, and to the same
    timeline. A node that is so far behind that the primary has removed this WAL is judged by its history alone."""
    with open(f"{data}/pg_wal/{history.file(at // SEGMENT)}", "rb") as file:
        file.seek(at % SEGMENT)
        record = file.read(COMMIT_BYTES)
    sent = read_wal(history.timeline_until(at + 1), at, TIMEOUT, dsn=primary)
    return sent is not None and not sent.startswith(record)


def read_lossless_promotions() -> list[tuple[int, int]]:
    """This node's Patroni reads them from etcd."""
    patroni = http.client.HTTPSConnection("localhost:8008", timeout=TIMEOUT, context=certificate.client_context())
    with contextlib.closing(patroni):
        patroni.request("GET", "/lossless_promotions")
        return [(timeline, start) for timeline, start in json.load(patroni.getresponse())]


def was_forced(timeline: int, primary: str) -> bool:
    """Whether an operator has accepted the loss: by a manual failover that ended this timeline, or one to the other site."""
    if any(f"host={address}" in primary.split() for address in topology().remote_addresses):
        return True
    query = f"select convert_from(pg_read_binary_file('{FORCED_FAILOVERS}', 0, 1000000, true), 'UTF8')"
    return (
        str(timeline) in run("psql", "-XAtc", query, f"{primary} user=rewind dbname=postgres", timeout=TIMEOUT).split()
    )


def set_aside(data: str, divergence: Divergence, forced: bool) -> str:
    now, commits = datetime.datetime.now(datetime.UTC), divergence.commits
    kept = f"{os.path.dirname(data)}/diverged-{now:%Y%m%dT%H%M%SZ}"
    report = {
        "timeline": divergence.timeline,
        "lsn": as_lsn(divergence.position),
        "transactions": len(commits),
        "last": max((each.at for each in commits), default=now).isoformat(),
        "forced": forced,
    }
    write_text(f"{data}/diverged.json", json.dumps(report))
    rename_folder(data, kept)
    tablespaces.move_into_data(kept)
    lacks = f"lacks {len(commits)}" if commits else "may lack some"
    return f"the primary {lacks} of this node's transactions: the data is kept in {kept}, and the node is cloned again"
