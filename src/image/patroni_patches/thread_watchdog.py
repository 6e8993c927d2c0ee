"""Restarts the node when Patroni has lost a thread for lack of memory, as on a host with `vm.overcommit_memory=2`.

If the kernel refuses the stack of a new thread, `Thread.start` raises. If it refuses the thread's first allocation, `Thread.start` never
returns (cpython#140746). Patroni needs new threads for its REST API, for failsafe mode and for a demotion, so a primary could go on
accepting writes after its lease has expired.
"""

import logging
import os
import signal
import threading
import time
from typing import Any, NoReturn

# Encoded in advance: there may be no memory for that later.
MESSAGE = b"FATAL: Patroni has lost a thread for lack of memory: restarting the node\n"
SHUTDOWN_TIMEOUT = 5  # seconds


def is_out_of_memory(error: BaseException | None) -> bool:
    """Also looks at earlier errors: a thread pool that cannot start all of its threads fails again while it cleans up."""
    while error is not None:
        if isinstance(error, MemoryError) or isinstance(error, RuntimeError) and "start new thread" in str(error):
            return True
        error = error.__context__
    return False


class ThreadWatchdog:
    # Seconds between checks, and checks that may find the same thread starting. A primary gives up on etcd 10 s before its lease expires.
    # Checks are counted, not timed: the whole machine may have been suspended.
    interval, max_checks = 1, 5

    def __init__(self, patroni: Any) -> None:
        self.ha, self.server = patroni.ha, patroni.postgresql
        self.starting: dict[threading.Thread, int] = {}
        self.has_failed = False

    def watch(self) -> None:
        self.observe_errors()
        while not self.must_restart():
            time.sleep(self.interval)
        self.restart()

    def observe_errors(self) -> None:
        """Patroni only logs an error of its HA loop, and then waits forever for a task whose thread has not started. A request to the REST
        API that gets no thread leaves nothing behind, and does not count."""
        threading.excepthook = self.on_thread_error
        for name in ("patroni.ha", "patroni.async_executor"):
            logging.getLogger(name).filters.insert(0, self.on_log_record)  # before `DropRepeats`

    def on_thread_error(self, failure: threading.ExceptHookArgs) -> None:
        if is_out_of_memory(failure.exc_value):
            self.has_failed = True
        threading.__excepthook__(failure)

    def on_log_record(self, record: logging.LogRecord) -> bool:
        if record.exc_info and is_out_of_memory(record.exc_info[1]):
            self.has_failed = True
        return True

    def must_restart(self) -> bool:
        """False in maintenance mode, in which Patroni would not start PostgreSQL again."""
        try:
            starting = [each for each in threading.enumerate() if not each.is_alive()]
            self.starting = {each: self.starting.get(each, 0) + 1 for each in starting}
            hangs = max(self.starting.values(), default=0) >= self.max_checks
            return (hangs or self.has_failed) and not self.ha.is_paused()
        except MemoryError:
            return self.has_failed

    def restart(self) -> NoReturn:
        """A fast shutdown ends all sessions at once, and sends the last WAL to the standbys. The container exits with this process,
        which kills whatever still runs, and Docker starts it again."""
        try:
            os.write(2, MESSAGE)
            if postmaster := self.server.is_running():
                postmaster.send_signal(signal.SIGINT)
                postmaster.wait(SHUTDOWN_TIMEOUT)
        finally:
            os._exit(1)
