"""Runs the command-line programs of PostgreSQL and pgBackRest, and parses their output."""

import collections
import contextlib
import glob
import os
import re
import signal
import subprocess
import threading
from collections.abc import Callable
from typing import Any

from progress import Meter

Log = Callable[[str], None]

# For PGOPTIONS. The timeouts that a cluster sets for its clients must not apply to a backup or a rewind, whose duration depends on the size
# of the data, and whose sessions are idle meanwhile.
NO_TIMEOUTS = " ".join(
    f"-c {each}_timeout=0"
    for each in ("idle_in_transaction_session", "idle_session", "lock", "statement", "transaction")
)


class Failure(Exception):
    """An error to show to the user. Programs decide by `code`, not by the message. `output` is all that the failed program printed."""

    def __init__(self, message: str, code: str | None = None, output: str | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.output = output or message


def execute(*command: str, **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a command and returns its result, whatever the exit code."""
    return subprocess.run(command, capture_output=True, text=True, errors="replace", **options)


def execute_cancellable(check_cancelled: Callable[[], None], *command: str) -> subprocess.CompletedProcess[str]:
    """Like `execute`. Calls `check_cancelled` every ten seconds, and terminates the program if that raises an exception."""
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdout=pipe, stderr=pipe, text=True, errors="replace") as process:
        try:
            while True:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    output = process.communicate(timeout=10)
                    return subprocess.CompletedProcess(command, process.returncode, *output)
                check_cancelled()
        finally:
            process.kill()


def run(*command: str, **options: Any) -> str:
    """Runs a command and returns its stdout. Raises Failure if the exit code is not 0."""
    result = execute(*command, **options)
    if result.returncode != 0:
        output = [line for line in (result.stderr or result.stdout).splitlines() if line.strip()]
        raise Failure(f"{command[0]} {command[1]}: " + "\n".join(output[-8:]), output="\n".join(output))
    return result.stdout


def run_with_progress(meter: Meter, *command: str) -> str:
    """Runs a program that copies a database, and prints its progress on stderr: kilobytes, or percentages of `meter.total`. Returns its
    last other lines. Raises Failure."""
    tail = collections.deque[str](maxlen=60)
    meter.log(meter.step)
    with subprocess.Popen(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, errors="replace"
    ) as process:
        assert process.stderr
        sweeper = threading.Thread(
            target=kill_orphaned_children, args=(process, os.fstat(process.stderr.fileno()).st_ino)
        )
        sweeper.start()
        try:
            for line in process.stderr:
                if kilobytes := re.match(r" *(\d+)/(\d+) kB", line):
                    meter.total = 1024 * int(kilobytes[2])
                    meter.update(1024 * int(kilobytes[1]))
                elif percent := re.search(r"([\d.]+)%\)", line):
                    meter.update(int(meter.total * float(percent[1]) / 100))
                elif line.strip() and not re.match(r"(P\d+ +)?(DETAIL|INFO): \S", line):  # pgBackRest's log levels
                    tail.append(line)
        except BaseException:
            process.kill()
            raise
        finally:
            sweeper.join()
    if process.returncode < 0:
        tail.append(f"{command[0]} was killed by signal {-process.returncode}")
    if process.returncode != 0:
        raise Failure("".join(list(tail)[-10:]).strip(), output="".join(tail))
    return "".join(tail)


def kill_orphaned_children(process: subprocess.Popen[str], pipe: int) -> None:
    """Waits for the program and, if it fails, kills its children: those of pg_basebackup would receive WAL forever. They have been
    reparented by then, so they are identified by their stderr, the pipe with the inode `pipe`."""
    if process.wait() != 0:
        for path in glob.glob("/proc/[0-9]*"):
            with contextlib.suppress(OSError):  # the process may have exited
                if os.readlink(f"{path}/fd/2") == f"pipe:[{pipe}]":
                    os.kill(int(os.path.basename(path)), signal.SIGKILL)


def find(pattern: str, text: str) -> str:
    """Returns the first group of a pattern that the output of a program always contains. Raises Failure otherwise."""
    found = re.search(pattern, text, re.MULTILINE)
    if found is None:
        raise Failure(f"unexpected program output, no match for {pattern} in: {text[:500]}")
    return found[1]


def processes_with(argument: str) -> list[int]:
    """The pids of the processes in this container that have this command-line argument."""
    found = []
    for path in glob.glob("/proc/[0-9]*"):
        with contextlib.suppress(OSError), open(f"{path}/cmdline", "rb") as file:  # the process may have exited
            if argument.encode() in file.read().split(b"\0"):
                found.append(int(os.path.basename(path)))
    return found
