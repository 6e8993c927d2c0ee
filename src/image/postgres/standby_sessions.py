"""Keeps the clients of the read-only ports from writing to a standby that is promoted.

PostgreSQL keeps a standby's sessions through a promotion, and their next transactions may write. So the node first
stops reporting the role `standby`, then terminates its clients' processes, and only then is promoted. A proxy passes
a connection on only if the node reports `standby` after the connection's process has responded (`sessions.lua`).
Every process that a client of these ports can use therefore exists before the role is withdrawn, and is terminated.
"""

import contextlib
import re
import threading
import time
from collections.abc import Iterator

import psutil
from local_server import children

# Set while the node must not report the role `standby` (see `role_endpoint`).
promoting = threading.Event()

# Seconds for a new process to get its title. Until then, a client looks like a standby that the next commit needs.
TITLE_TIMEOUT = 0.1

# A session's title is "postgres: CLUSTER: [walsender ]ROLE [DATABASE ]ADDRESS(PORT) ACTIVITY".
OVER_TCP = re.compile(r"\S\(\d+\)")
INTERNAL_ROLE = re.compile(r"postgres: \S+: (walsender )?(replicator|rewind|backup) ")


@contextlib.contextmanager
def without_clients(server: psutil.Process | None) -> Iterator[None]:
    """Disconnects the standby's network clients, and keeps the proxies from sending new ones during the block."""
    promoting.set()
    try:
        terminate_clients(server)
        yield
    finally:
        promoting.clear()


def terminate_clients(server: psutil.Process | None) -> None:
    """Does not wait for the processes to exit: one that has been sent SIGTERM begins no further statement."""
    deadline = time.monotonic() + TITLE_TIMEOUT
    found = list(children(server))
    while found:
        untitled: set[int] = set()
        for process, title in found:
            has_title = title.startswith("postgres: ")
            if not has_title and time.monotonic() < deadline:
                untitled.add(process.pid)
            elif not has_title or (OVER_TCP.search(title) and not INTERNAL_ROLE.match(title)):
                with contextlib.suppress(psutil.NoSuchProcess):
                    process.terminate()
        if not untitled:
            return
        time.sleep(0.005)
        found = [(process, title) for process, title in children(server) if process.pid in untitled]
