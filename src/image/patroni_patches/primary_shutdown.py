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
from patching import wrap

ARCHIVE_TIMEOUT = 2  # seconds for a reachable repository
SEND_TIMEOUT = 0.5  # seconds for standbys to receive the last WAL
CONFIRM_TIMEOUT = 2  # seconds for all other WAL readers to confirm it
EXIT_TIMEOUT = 10  # seconds for the server to exit, once a standby has its last WAL


def drain_before_stop(patroni: Any) -> None:
    """Hooks into the notification that Patroni sends, and waits for, before it stops a primary. It was made for Citus' coordinator."""

    def drain_and_notify(notify: Callable[[str], None], event: str) -> None:
        if event == "before_demote":
            try:
                drain(connect_local().cursor(), patroni.postgresql.is_running())
            except Exception as error:  # the server must stop, whatever the error
                print(f"pool: cannot drain connections, stopping anyway: {error}", flush=True)
            finally:
                still_primary.clear()
        notify(event)

    def stay_primary_and_stop(stop: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        """Keeps reporting `primary` while Patroni writes a checkpoint before the stop, so that clients continue."""
        if options.get("before_shutdown"):
            still_primary.set()
        try:
            return stop(*arguments, **options)
        finally:
            still_primary.clear()

    wrap(patroni.ha, "notify_mpp_coordinator", drain_and_notify)
    wrap(patroni.postgresql, "stop", stay_primary_and_stop)


def release_leader_key_early(patroni: Any) -> None:
    server = patroni.postgresql

    def is_possible_soon(is_possible: Callable[..., bool], *, cluster_lsn: int = 0, **options: Any) -> bool:
        """With `cluster_lsn`, the caller is a primary that has written its last WAL and is still running. Waiting for the standbys to
        receive that WAL is faster than querying them for it."""
        if cluster_lsn:
            await_senders(server)
        while not is_possible(cluster_lsn=cluster_lsn, **options):
            if not cluster_lsn or not server.is_running():
                return False
            time.sleep(0.1)
        stopping = cluster_lsn and server.is_running()
        if stopping:
            threading.Thread(target=stop_archiver, args=(stopping,), daemon=True).start()
            # An unreachable standby would delay this node's restart as a standby, for which the new primary's commits may wait.
            threading.Thread(target=stop_senders, args=(stopping, True), daemon=True).start()
            threading.Thread(target=force_exit, args=(stopping,), daemon=True).start()
        return True

    def stop_without_cdc_clients(stop: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        """PostgreSQL does not stop until each CDC client has confirmed everything, which some never do. Their slots retain what they lack."""

        def before_shutdown() -> None:
            if original := options.get("before_shutdown"):
                original()
            threading.Thread(target=stop_senders, args=(server.is_running(), False), daemon=True).start()

        return stop(*arguments, **{**options, "before_shutdown": before_shutdown})

    def demote_without_archiver(demote: Callable[[str], Any], mode: str) -> Any:
        """Archiving the last file would take a quarter of a second of CPU time while clients wait. After SIGTERM, the archiver idles until
        the server stops; if that takes over a minute, a new archiver starts."""
        if mode == "graceful":
            signal_archiver(server.is_running(), signal.SIGTERM)
        return demote(mode)

    wrap(patroni.ha, "is_failover_possible", is_possible_soon)
    wrap(server, "stop", stop_without_cdc_clients)
    wrap(patroni.ha, "demote", demote_without_archiver)


def close_api_on_shutdown(patroni: Any) -> None:
    """Patroni stops responding at shutdown but leaves its port open, so the nodes that hold the election would wait for it."""

    def shut_down_and_close(shut_down: Callable[[], None]) -> None:
        shut_down()
        patroni.api.server_close()

    wrap(patroni.api, "shutdown", shut_down_and_close)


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
