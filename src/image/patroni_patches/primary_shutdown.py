"""Stops a primary with the shortest possible pause for clients.

First the pooler is drained (see `draining`). A stopping server then archives its queued WAL, and keeps retrying if the repository is
unreachable. Another node can be promoted earlier, as soon as it has the last WAL, but Patroni checks for that only once. The new primary
archives what the old one has not (see `archive_takeover`), so the old archiver can be stopped.
"""

import contextlib
import signal
import threading
import time
from collections.abc import Callable
from typing import Any

import psutil
from draining import drain, still_primary
from local_server import archivers, children, connect_local, signal_archiver, wait_for_exit

ARCHIVE_TIMEOUT = 2  # seconds for a reachable repository
SEND_TIMEOUT = 0.5  # seconds for standbys to receive the last WAL
CONFIRM_TIMEOUT = 2  # seconds for all other WAL readers to confirm it
EXIT_TIMEOUT = 10  # seconds for the server to exit, once a standby has its last WAL
CRASH_CHECK_INTERVAL = 1  # seconds


def drain_and_stop(stop: Callable[..., Any], self: Any, *arguments: Any, **options: Any) -> Any:
    """Wraps `Postgresql.stop`. Patroni passes `before_shutdown` only when it stops a primary gracefully."""
    original = options.get("before_shutdown")

    def before_shutdown() -> None:
        if original:
            try:
                drain(connect_local().cursor(), self.is_running())
            except Exception as error:  # the server must stop, whatever the error
                print(f"pool: cannot drain connections, stopping anyway: {error}", flush=True)
            still_primary.clear()
            original()
        # PostgreSQL waits for each CDC client to confirm everything, which some never do. Their slots retain the rest.
        threading.Thread(target=stop_senders, args=(self.is_running(), False), daemon=True).start()
        threading.Thread(target=abort_crash_recovery, args=(self,), daemon=True).start()

    if original:
        still_primary.set()  # clients continue while Patroni writes a checkpoint
    try:
        return stop(self, *arguments, **{**options, "before_shutdown": before_shutdown})
    finally:
        still_primary.clear()


def abort_crash_recovery(server: Any) -> None:
    """PostgreSQL never finishes a fast shutdown that is requested between a crash and the start of redo, as when the preceding checkpoint
    fails on a full disk: it waits for a checkpointer that it has not told to exit. Crash recovery is repeated at the next start anyway."""
    postmaster = server.is_running()
    while postmaster and wait_for_exit([postmaster], CRASH_CHECK_INTERVAL):
        if server.controldata().get("Database cluster state") == "in crash recovery":
            print("PostgreSQL has crashed just before its shutdown: requesting an immediate shutdown", flush=True)
            with contextlib.suppress(psutil.NoSuchProcess):
                postmaster.send_signal(signal.SIGQUIT)
            return


def await_successor(server: Any, is_failover_possible: Callable[[], bool]) -> bool:
    """For a primary that has written its last WAL. Waiting for the standbys to receive it is faster than polling them."""
    await_senders(server)
    while not is_failover_possible():
        if not server.is_running():
            return False
        time.sleep(0.1)
    if stopping := server.is_running():
        threading.Thread(target=stop_archiver, args=(stopping,), daemon=True).start()
        # An unreachable standby would delay this node's restart as a standby, for which the new primary's commits may wait.
        threading.Thread(target=stop_senders, args=(stopping, True), daemon=True).start()
        threading.Thread(target=force_exit, args=(stopping,), daemon=True).start()
    return True


def close_api(shut_down: Callable[[Any], None], self: Any) -> None:
    """Patroni stops responding at shutdown but leaves its port open, so the nodes that hold the election would wait for it."""
    shut_down(self)
    self.server_close()


def await_senders(server: Any) -> None:
    """Waits for the standbys' WAL senders. Each exits once its standby has confirmed all WAL."""
    wait_for_exit(senders(server.is_running(), True), SEND_TIMEOUT)


def senders(server: psutil.Process | None, to_standbys: bool) -> list[psutil.Process]:
    """The WAL senders either to standbys, or to subscribers and CDC clients."""
    found = [(each, title) for each, title in children(server) if ": walsender " in title]
    return [each for each, title in found if (": walsender replicator " in title) == to_standbys]


def stop_senders(server: psutil.Process | None, to_standbys: bool) -> None:
    for each in wait_for_exit(senders(server, to_standbys), CONFIRM_TIMEOUT):
        with contextlib.suppress(psutil.NoSuchProcess):
            each.terminate()


def stop_archiver(server: psutil.Process) -> None:
    """Terminates the archiver after ARCHIVE_TIMEOUT. It still finishes its current file."""
    if wait_for_exit(archivers(server), ARCHIVE_TIMEOUT):
        signal_archiver(server, signal.SIGTERM)


def force_exit(server: psutil.Process) -> None:
    """A terminated WAL sender does not exit while its socket is full. After the shutdown checkpoint, an immediate shutdown loses nothing."""
    if wait_for_exit([server], EXIT_TIMEOUT):
        with contextlib.suppress(psutil.NoSuchProcess):
            server.send_signal(signal.SIGQUIT)
