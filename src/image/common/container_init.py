"""The init process (PID 1) of the node and backup containers."""

import contextlib
import glob
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from files import read_text


def kill_orphaned_backends() -> None:
    """Kills the processes of a dead postmaster. A busy or hung backend does not notice that death, and no new server starts while it
    exists. The logger is spared: it exits after writing the last lines."""
    for path in glob.glob("/proc/[0-9]*"):
        with contextlib.suppress(OSError), open(f"{path}/cmdline", "rb") as file:  # the process may have exited
            title = file.read().rstrip(b"\0 ")
            is_orphan = title.startswith(b"postgres: ") and "\nPPid:\t1\n" in read_text(f"{path}/status")
            if is_orphan and not title.endswith(b": logger"):
                os.kill(int(os.path.basename(path)), signal.SIGKILL)


def run_as_init(sidecar_command: list[str], before_stop: Callable[[], None] = lambda: None) -> None:
    """Forks, and returns only in the child. The parent forwards signals, reaps orphans, keeps the sidecar running, and exits with the
    child's exit code."""
    child = os.fork()
    if child == 0:
        return
    sidecar = subprocess.Popen(sidecar_command)

    def reload(signum: int, _frame: object) -> None:
        for each in (child, sidecar.pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(each, signum)

    def stop(signum: int, _frame: object) -> None:
        before_stop()
        os.kill(child, signum)

    for each in (signal.SIGTERM, signal.SIGINT):
        signal.signal(each, stop)
    signal.signal(signal.SIGHUP, reload)
    while True:
        process, status = os.wait()
        if process == child:
            code = os.waitstatus_to_exitcode(status)
            sys.exit(code if code >= 0 else 128 - code)
        if status != 0:
            kill_orphaned_backends()
        if process == sidecar.pid:
            time.sleep(1)
            sidecar = subprocess.Popen(sidecar_command)
