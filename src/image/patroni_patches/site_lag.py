"""Measures on the primary how far the standby site is behind. Unlike pg_stat_replication, this also works while the link is broken."""

from collections import deque
from collections.abc import Iterable


class SiteLag:
    def __init__(self) -> None:
        self.replayed = 0  # the standby site's last known WAL position
        # The primary's later positions, and when each was first seen. The limit holds more than two days.
        self.pending: deque[tuple[int, float]] = deque(maxlen=100_000)
        self.seconds_and_bytes: tuple[float, int] | None = None  # None until the standby site has reported a position

    def update(self, written: int, replayed: Iterable[int], now: float) -> None:
        self.replayed = max([self.replayed, *replayed])
        if not self.replayed:
            return
        if not self.pending or self.pending[-1][0] < written:
            self.pending.append((written, now))
        while self.pending and self.pending[0][0] <= self.replayed:
            self.pending.popleft()
        self.seconds_and_bytes = (now - self.pending[0][1], written - self.replayed) if self.pending else (0, 0)
