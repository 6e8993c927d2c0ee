"""Terminates the sessions that block WAL replay on a standby, when the cluster depends on that replay.

PostgreSQL lets a conflicting query run for `max_standby_streaming_delay`, or forever with -1. That is the user's choice while the standby
streams from the primary. But the blocked startup process is also the one that promotes the server and that connects to a new primary. So
once the standby no longer streams from the current primary, a blocked replay would delay its own promotion, or the quorum commits of the
node that was promoted.
"""

import contextlib
import logging
import os
import signal
import threading
import time
from typing import Any

from lock_queues import REPLAY_BLOCKERS
from upstream_member import upstream_member

POLL_SECONDS = 0.02

logger = logging.getLogger(__name__)

# Without a known leader, any primary counts.
IS_DETACHED = """select pg_is_in_recovery() and not exists (select from pg_stat_wal_receiver
    where status = 'streaming' and coalesce((sender_host, sender_port) = (%s, %s::int), true))"""

# No row once replay has reached the end of the local WAL.
STARTUP = """select pid, wait_event_type = 'Lock' or wait_event ~ '^(BufferPin|BufferCleanup|RecoveryConflict)'
    from pg_stat_activity where backend_type = 'startup'
        and coalesce(wait_event, '') not in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream', 'RecoveryPause')"""

TERMINATE = f"select *, pg_terminate_backend(pid) from ({REPLAY_BLOCKERS}) as blocker"


class RecoveryConflicts:
    def __init__(self, patroni: Any) -> None:
        self.ha, self.server = patroni.ha, patroni.postgresql
        self.cycle_began = threading.Event()

    def watch(self) -> None:
        last_error = ""
        while self.cycle_began.wait():
            self.cycle_began.clear()
            try:
                while self.is_detached() and self.unblock():
                    time.sleep(POLL_SECONDS)
                last_error = ""
            except Exception as error:  # the server may be stopping; the next cycle tries again
                if last_error != str(error):
                    last_error = str(error)
                    logger.info("cannot check for recovery conflicts: %s", error)

    def is_detached(self) -> bool:
        if self.server.state != "running" or self.server.role == "primary":
            return False
        leader = upstream_member(self.ha)
        address = leader.conn_kwargs() if leader and leader.conn_url else {}
        return self.server.query(IS_DETACHED, address.get("host"), address.get("port"), retry=False)[0][0]

    def unblock(self) -> bool:
        """Returns whether there is still WAL to replay, which may bring the next conflict."""
        for pid, is_blocked in self.server.query(STARTUP, retry=False):
            if is_blocked:
                self.terminate_blockers()
                # The startup process checks a snapshot conflict only once a second, unless a signal interrupts its sleep.
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGHUP)
            return True
        return False

    def terminate_blockers(self) -> list[str]:
        """Terminates the sessions that block replay, and returns a description of each."""
        terminated = [
            f"session {pid} of {user}{f' ({application})' if application else ''} in {database}: {conflict} conflict"
            for pid, user, application, database, conflict, _ in self.server.query(TERMINATE, retry=False)
        ]
        for session in terminated:
            logger.warning("WAL replay was blocked; terminated %s", session)
        return terminated
