"""Detects a standby whose WAL has diverged from the primary's, and records a forced failover for `diverged_data`."""

import time
from typing import Any

from files import read_text, write_text
from upstream_member import upstream_member
from wal_directory import FORCED_FAILOVERS


class DivergenceCheck:
    """Repeats Patroni's divergence check while a standby is not streaming. Patroni checks a crashed standby only before
    starting it, up to a position that may be far before the end of its WAL."""

    delay = 3  # seconds; the check is slow, and must not delay a failover

    def __init__(self, ha: Any) -> None:
        self.ha = ha
        self.due: float | None = None

    def request_if_stalled(self) -> None:
        server, leader = self.ha.state_handler, upstream_member(self.ha)
        # A replaced primary must reach its demotion, and a starting standby its new leader, without answering a query.
        follows = leader and leader.name != server.name and server.role != "primary" and server.state != "starting"
        is_stalled = follows and server.replication_state() != "streaming"
        # In maintenance mode, a requested check would make Patroni demote a node that the operator has promoted.
        if not is_stalled or self.ha.is_paused():
            self.due = None
        elif self.due is None:
            self.due = time.monotonic() + self.delay
        elif time.monotonic() > self.due:
            self.due = None
            self.ha._rewind.trigger_check_diverged_lsn()
            server.config._postgresql_conf_mtime = None  # Patroni caches the recovery settings until a file changes


def record_forced_failover(ha: Any) -> bool:
    """Records the timeline that a manual failover ends, whose loss of commits the operator has accepted. The file
    is in the data directory, so that every other node gets a copy. Returns whether the promotion may proceed."""
    if not ha.cluster.failover.leader:
        server = ha.state_handler
        path, timeline = f"{server.data_dir}/{FORCED_FAILOVERS}", server.get_replica_timeline()
        if timeline is None:  # the next cycle asks again
            return False
        write_text(path, f"{read_text(path, absent='')}{timeline}\n")
    return True
