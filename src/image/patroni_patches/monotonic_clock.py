"""The clock by which Patroni renews its lease and schedules its HA loop.

If the system clock is set back, Patroni would sleep until it has caught up, and its lease would expire meanwhile. `time.monotonic` alone is
not enough: it stops while the machine is suspended, so a primary would believe that it still has its lease.
"""

import math
import time
from typing import Any


class MonotonicClock:
    """Follows the system clock when it jumps forward, and ignores jumps back. Otherwise it is the module `time`."""

    def __init__(self) -> None:
        self.offset = -math.inf  # of the system clock from time.monotonic()

    def __getattr__(self, name: str) -> Any:
        return getattr(time, name)

    def time(self) -> float:
        wall, monotonic = time.time(), time.monotonic()
        self.offset = max(self.offset, wall - monotonic)
        return monotonic + self.offset


# One shared instance, since Patroni's modules compare each other's timestamps.
clock = MonotonicClock()
