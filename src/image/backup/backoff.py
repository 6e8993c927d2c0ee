"""Keeps expensive work, such as a restore test, from being repeated without pause."""

import time
from collections.abc import Callable

from attempts import is_transient
from programs import Failure

MAX_FACTOR = 64
# Seconds. Shorter work is retried like any other.
EXPENSIVE = 60


class Backoff:
    """After a failure, waits for 1, 4, 16, and then 64 times as long as the work has taken."""

    def __init__(self) -> None:
        self.subject, self.factor, self.until = "", 1, 0.0
        self.failure: Failure | None = None

    def run(self, subject: str, work: Callable[[], object]) -> None:
        """While the same `subject` has to wait, raises its last Failure again, so that the fault stays visible."""
        started = time.monotonic()
        if self.failure is None or subject != self.subject:
            self.subject, self.factor = subject, 1
        elif started < self.until:
            raise self.failure.with_traceback(None)
        self.failure = None
        try:
            work()
        except Failure as failure:
            if not is_transient(failure):
                seconds = time.monotonic() - started
                pause = seconds * self.factor if seconds >= EXPENSIVE else 0
                self.failure, self.until = failure, time.monotonic() + pause
                self.factor = min(4 * self.factor, MAX_FACTOR)
            raise
