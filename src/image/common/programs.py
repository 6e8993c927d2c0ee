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


def run(*command: str, **options: Any) -> str:
    """Runs a command and returns its stdout. Raises Failure if the exit code is not 0."""
    result = execute(*command, **options)
    if result.returncode != 0:
        output = [line for line in (result.stderr or result.stdout).splitlines() if line.strip()]
        raise Failure(f"{command[0]} {command[1]}: " + "\n".join(output[-8:]), output="\n".join(output))
    return result.stdout


def run_with_progress(log: Log, step: str, *command: str) -> None:
    """Runs a program that copies a database and prints percentages on stderr. Logs `step` at the start, and again with each new percentage.
    Raises Failure."""
    tail, logged = collections.deque(maxlen=10), step
    log(logged)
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
                tail.append(line)
                percent = re.search(r"(\d+)(\.\d+)?%", line)
                if percent and logged != f"{step}: {percent[1]} %":
                    logged = f"{step}: {percent[1]} %"
                    log(logged)
        except BaseException:
            process.kill()
            raise
        finally:
            sweeper.join()
    if process.returncode < 0:
        tail.append(f"{command[0]} was killed by signal {-process.returncode}")
    if process.returncode != 0:
        raise Failure("".join(tail).strip())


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


def is_running_with(argument: str) -> bool:
    """Whether any process in this container has this command-line argument."""
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        with contextlib.suppress(OSError), open(path, "rb") as file:  # the process may have exited
            if argument.encode() in file.read().split(b"\0"):
                return True
    return False
