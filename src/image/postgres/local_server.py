"""Connects to this node's PostgreSQL server, and inspects its processes, any of which may exit at any time."""

import contextlib
import os
import select
import time
from collections.abc import Iterable, Iterator
from typing import Any

import psutil
import psycopg2

# Overrides defaults of the cluster, a database or a role under which Patroni could not query its own server. For example, a standby rejects
# every query under `serializable`.
SESSION_OPTIONS = " ".join(
    f"-c {each}"
    for each in (
        r"default_transaction_isolation=read\ committed",
        "default_transaction_read_only=off",
        "idle_session_timeout=0",
        "lock_timeout=0",
        "transaction_timeout=0",
    )
)

# Keeps the cluster's own polling out of the slow statement log and the statement statistics. Only a superuser may set these.
UNTRACKED = "-c log_min_duration_statement=-1 -c pg_stat_statements.track=none"


def connect_local(settings: str = "", **parameters: Any) -> Any:
    """Connects as the superuser in autocommit mode, with an empty search_path so that no user-defined object is found."""
    options = f"{SESSION_OPTIONS} {UNTRACKED} -c search_path= -c client_encoding=UTF8 {settings}"
    server = psycopg2.connect(**{"user": "postgres", "dbname": "postgres", **parameters}, options=options)
    server.autocommit = True
    return server


def children(server: psutil.Process | None) -> Iterator[tuple[psutil.Process, str]]:
    """Yields the child processes with their titles; nothing if `server` is None."""
    found: list[psutil.Process] = []
    with contextlib.suppress(psutil.NoSuchProcess):
        found = server.children() if server else []
    for process in found:
        try:
            title = " ".join(process.cmdline())
        except psutil.NoSuchProcess:
            continue
        yield process, title


def archivers(server: psutil.Process | None) -> list[psutil.Process]:
    """The archiver process, as a list of at most one."""
    return [each for each, title in children(server) if "archiver" in title]


def signal_archiver(server: psutil.Process | None, number: int) -> None:
    for each in archivers(server):
        with contextlib.suppress(psutil.NoSuchProcess):
            each.send_signal(number)


def wait_for_exit(processes: Iterable[psutil.Process], seconds: float) -> list[psutil.Process]:
    """Waits up to `seconds`, and returns the processes still running. A pidfd reports an exit at once; psutil polls, up to 40 ms late."""
    deadline, remaining = time.monotonic() + seconds, []
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            handle = os.pidfd_open(process.pid)
            try:
                if not select.select([handle], [], [], max(0, deadline - time.monotonic()))[0]:
                    remaining.append(process)
            finally:
                os.close(handle)
    return remaining
