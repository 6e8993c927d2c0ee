"""Reports the progress of a long step: what is done, the rate, and the time left."""

import time
from collections.abc import Callable

from units import format_bytes, format_span

# On a node: the current step of its clone or rewind.
NODE_PROGRESS = "/run/postgresql/clone"


class Meter:
    """Logs each new percentage, at most every `interval` seconds, and any other advance after ten seconds."""

    def __init__(self, log: Callable[[str], None], step: str, total: int = 0, interval: float = 2) -> None:
        self.log, self.step, self.total, self.interval = log, step, total, interval
        self.started = self.logged_at = time.monotonic()
        self.done, self.percent = -1, -1

    def update(self, done: int, remark: str = "") -> None:
        """`done` and `total` are in bytes. The total may be an estimate."""
        now, total = time.monotonic(), max(done, self.total, 1)
        percent, elapsed = 100 * done // total, now - self.started
        if done <= self.done or now - self.logged_at < (10 if percent == self.percent else self.interval):
            return
        self.done, self.percent, self.logged_at = done, percent, now
        parts = [f"{self.step}: {percent} % of {format_bytes(total)}"]
        if elapsed >= 2 and done > 0:
            parts += [f"{format_bytes(done / elapsed)}/s", f"{format_span((total - done) * elapsed / done)} left"]
        self.log(", ".join([*parts, remark] if remark else parts))
