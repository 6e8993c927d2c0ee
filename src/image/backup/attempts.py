"""Allows one backup attempt per stanza at a time, and records its progress and result for `status` and `verify`."""

import contextlib
import fcntl
import json
import os
import re
import uuid
from collections.abc import Iterator
from typing import Any, TextIO

from files import read_text, write_text
from programs import Failure, Log
from stanza_servers import addresses, start_times
from timeline_conflict import TIMELINE_CONFLICT

STATE = "/run/postgresql/backups"
# Codes of faults that a retry does not fix.
PERMANENT_FAULTS = (TIMELINE_CONFLICT, "key", "passphrase", "full", "other folder")


def is_transient(failure: Failure) -> bool:
    """Whether a failure is expected to pass. A new cluster has no primary at first, and archiving nodes hold pgBackRest's lock until the
    stanza exists. When backups are turned on, the nodes get their settings a moment later."""
    pattern = "unable to (find primary|acquire lock)|must contain pgbackrest"
    return isinstance(failure, Interrupted) or re.search(pattern, str(failure)) is not None


class Interrupted(Failure):
    """A server stopped during the attempt, as in a restart or a replacement, or the attempt gave way to another.
    This is no fault, and the attempt is repeated at once."""


def write_state(name: str, **state: Any) -> None:
    """Replaces a state file. That of a stanza has `doing`, the current step; `fault` and `code`, why the last attempt failed; and
    `failures`, the number of failed attempts since the last success."""
    os.makedirs(STATE, exist_ok=True)
    # Several processes and threads write the same state, so each needs a temporary file of its own.
    own = f"{STATE}/{name}.{uuid.uuid4()}"
    write_text(own, json.dumps(state))
    os.replace(own, f"{STATE}/{name}")


def read_state(name: str) -> dict[str, Any]:
    return json.loads(read_text(f"{STATE}/{name}", absent="{}"))


def has_server_stopped(stanza: str, started_before: dict[str, str], failure: Failure) -> bool:
    """A node that stops ends PostgreSQL before its pgBackRest server. So an attempt that begins in between finds the node already down,
    and still loses a connection to it."""
    if "unexpected eof" in str(failure) and len(started_before) < len(addresses(stanza)):
        return True
    return not started_before.items() <= start_times(stanza).items()


def open_lock(name: str) -> TextIO:
    return open(f"{os.path.dirname(STATE)}/{name}.lock", "w", encoding="utf-8")


def give_way(stanza: str) -> None:
    """Raises Interrupted if another attempt is waiting for this one."""
    with open_lock(f"{stanza}.waiting") as waiting:
        try:
            fcntl.flock(waiting, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Interrupted("postponed, because a backup is waiting") from None


@contextlib.contextmanager
def attempt(stanza: str, print_line: Log) -> Iterator[Log]:
    """Locks the stanza for a backup or a restore test, and records the result. Yields a function that reports progress."""
    with open_lock(stanza) as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print_line("waiting for the running backup to finish")
            with open_lock(f"{stanza}.waiting") as waiting:
                fcntl.flock(waiting, fcntl.LOCK_SH)
                fcntl.flock(lock, fcntl.LOCK_EX)
        previous = {name: value for name, value in read_state(stanza).items() if name != "doing"}

        def log(step: str) -> None:
            write_state(stanza, doing=step, **previous)
            print_line(step)

        started_before = start_times(stanza)
        try:
            yield log
            write_state(stanza)
        except Exception as error:  # every error must be recorded, and the attempt repeated
            failure = error if isinstance(error, Failure) else Failure(f"{type(error).__name__}: {error}".strip())
            if not is_transient(failure) and has_server_stopped(stanza, started_before, failure):
                failure = Interrupted(f"a server stopped during the attempt: {failure}")
            if is_transient(failure):
                write_state(stanza, doing=f"waiting for the cluster: {str(failure).splitlines()[0]}", **previous)
            else:
                # Faults are reported from the third failure on, so a permanent one starts at three.
                failures = max(previous.get("failures", 0) + 1, 3 if failure.code in PERMANENT_FAULTS else 0)
                write_state(stanza, fault=str(failure), code=failure.code, failures=failures)
            raise failure from error
        except SystemExit:  # stopped by a signal
            write_state(stanza, **previous)
            raise
