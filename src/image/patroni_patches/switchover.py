"""Keeps a fault during a switchover from losing commits, or from leaving the cluster without a primary.

Patroni stores a switchover in the /failover key, and elects by other rules for as long as that key is set. Only the winner clears it.
"""

import logging
import time
from collections.abc import Callable
from typing import Any

from patroni import psycopg
from patroni.exceptions import PatroniException
from wal import EMPTY_COMMIT

logger = logging.getLogger(__name__)

TIMEOUT = 10  # seconds without a leader; more than `slot_priority` yields
CATCH_UP_TIMEOUT = 5  # seconds; the HA loop waits meanwhile, so this must be well below the lease
# Returns a WAL position that no standby had before. An idle cluster would not show that one receives nothing.
WRITE_WAL = f"{EMPTY_COMMIT} - '0/0', set_config('synchronous_commit', 'local', true)"


class Switchover:
    def __init__(self, ha: Any) -> None:
        self.ha = ha
        # The version of /failover, and when that was first seen without a leader.
        self.version, self.since = None, 0.0

    def await_candidate(self, is_failover_possible: Callable[..., bool]) -> bool:
        """On a primary that is about to stop on request: whether the candidate catches up while clients still write. The
        shutdown would wait for it until `wal_sender_timeout`. True in any other situation."""
        ha, server = self.ha, self.ha.state_handler
        if not (ha.cluster.failover and ha.has_lock(False) and (server.role, server.state) == ("primary", "running")):
            return True
        try:
            ((written, _),) = server.query(WRITE_WAL, retry=False)
        except (psycopg.Error, PatroniException) as error:  # a reason to switch over, rather than to refuse
            logger.warning("switchover: the primary cannot write WAL: %s", error)
            written = ha.cluster.status.last_lsn
        deadline = time.monotonic() + CATCH_UP_TIMEOUT
        while not is_failover_possible(cluster_lsn=int(written)):
            if time.monotonic() > deadline:
                standby = ha.cluster.failover.candidate or "a standby"
                logger.warning(
                    "switchover: %s has not received the primary's WAL within %s s", standby, CATCH_UP_TIMEOUT
                )
                return False
            time.sleep(0.1)
        return True

    def require_votes(self, is_elected: Callable[[], bool | None]) -> bool | None:
        """Patroni promotes a named candidate without a vote. If the primary has died, or lost its connection to the candidate, another
        standby may have acknowledged later commits. A manual failover, which names no leader, accepts that loss."""
        ha = self.ha
        request = ha.cluster.failover
        is_candidate = request.leader and request.candidate == ha.state_handler.name
        if is_candidate and ha.quorum_commit_mode_is_active() and ha.cluster.sync.quorum and not self.has_votes():
            logger.info("switchover: too few nodes confirm that this candidate has all acknowledged commits")
            return False
        return is_elected()

    def has_votes(self) -> bool:
        """Counts votes as in any other election, but the candidate does not yield to a node with a higher priority, or with more WAL.
        Such a node only withholds its vote."""
        cluster, server = self.ha.cluster, self.ha.state_handler
        voters = [
            each for each in cluster.members if each.name != server.name and cluster.sync.matches(each.name, True)
        ]
        statuses = self.ha.fetch_nodes_statuses(voters)
        if any(each.in_recovery is False and each.data.get("state") == "running" for each in statuses):
            return False
        return sum(0 < each.wal_position <= server.last_operation() for each in statuses) >= cluster.sync.quorum

    def cancel_if_stalled(self, hold_election: Callable[[], str]) -> str:
        """All nodes can yield to one that will never be promoted: a candidate without the votes, or a standby that has left the quorum.
        Without the key, an ordinary election follows."""
        request = self.ha.cluster.failover
        if request and request.leader and not self.ha.is_paused():
            if request.version != self.version:
                self.version, self.since = request.version, time.monotonic()
            elif time.monotonic() - self.since > TIMEOUT and self.ha.dcs.manual_failover("", "", version=self.version):
                return f"cancelled the switchover, because no node was promoted within {TIMEOUT} s"
        return hold_election()
