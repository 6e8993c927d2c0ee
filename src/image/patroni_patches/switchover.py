"""Keeps a fault during a switchover from losing commits, or from leaving the cluster without a primary.

Patroni stores a switchover in the /failover key, and elects by other rules for as long as that key is set. Only the winner clears it.
"""

import logging
import time
from collections.abc import Callable
from typing import Any

logger = logging.getLogger(__name__)

TIMEOUT = 10  # seconds without a leader; more than `slot_priority` yields


class Switchover:
    def __init__(self, ha: Any) -> None:
        self.ha = ha
        # The version of /failover, and when that was first seen without a leader.
        self.version, self.since = None, 0.0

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
