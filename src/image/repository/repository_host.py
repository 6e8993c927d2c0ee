"""Chooses through which of two backup containers a node reaches the bucket (ADR 0099)."""

import contextlib
import os
import signal

from pgbackrest import read_config
from programs import processes_with
from reachable_servers import answers

MAIN, STANDBY = (f"/etc/postgres-cluster/archive/{name}.conf" for name in ("pgbackrest", "standby"))
PING_TIMEOUT = 3  # seconds


def has_standby() -> bool:
    return os.path.exists(STANDBY)


def switch_repository_host(is_only_slow: bool) -> None:
    """After a failure to archive. `is_only_slow`: pgBackRest has reported no error, and may still be sending."""
    link = f"{os.environ['PGBACKREST_CONFIG_PATH']}/pgbackrest.conf"
    other = STANDBY if os.readlink(link) == MAIN else MAIN
    if not os.path.exists(other):
        return
    if is_only_slow and os.path.exists(link) and answers(repository_host(), PING_TIMEOUT):
        return
    draft = f"{link}.{os.getpid()}"
    os.symlink(other, draft)
    os.replace(draft, link)
    print(f"archiving through the {'standby' if other == STANDBY else 'main'} backup container from now on")
    kill_pushes()


def repository_host() -> dict[str, str]:
    """The options of the backup container through which this node archives now, without their prefix."""
    return {name.removeprefix("repo1-"): value for name, value in read_config().items() if name.startswith("repo1-")}


def kill_pushes() -> None:
    """pgBackRest's background processes wait for a dead host for many minutes, and hold its lock meanwhile."""
    for pid in processes_with("archive-push:async") + processes_with("archive-push:local"):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
