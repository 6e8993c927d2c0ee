"""Measures how far a standby's replay is behind the primary, for the stack key `maxLag`."""

import math
from collections import deque

# The primary may have flushed only part of a record, which cannot be replayed yet. So a standby that waits for WAL counts as having replayed
# all that it has received.
REPLAYED = """select greatest(pg_last_wal_replay_lsn(), (select pg_last_wal_receive_lsn() from pg_stat_activity
    where backend_type = 'startup' and wait_event = 'RecoveryWalStream')) - '0/0'"""


class ReplayLag:
    """The lag is the time since the primary first reported a position that this standby has not replayed. Unlike the timestamp of the last
    replayed commit, that needs no synchronized clocks, and does not grow while the primary is idle."""

    def __init__(self) -> None:
        # The primary's positions that are not replayed yet, each with the time at which it was first seen.
        self.pending: deque[tuple[int, float]] = deque()
        self.is_first = True

    def measure(self, primary: int, replayed: int, now: float) -> float:
        """Returns the lag in seconds. It is infinite for a standby that starts behind, since the age of its data is unknown."""
        while self.pending and self.pending[-1][0] > primary:  # after a failover that lost WAL
            self.pending.pop()
        if not self.pending or self.pending[-1][0] < primary:
            self.pending.append((primary, -math.inf if self.is_first else now))
        self.is_first = False
        while self.pending and self.pending[0][0] <= replayed:
            self.pending.popleft()
        return now - self.pending[0][1] if self.pending else 0
