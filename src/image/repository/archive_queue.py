"""Watches the WAL that waits to be archived on a primary: drops it beyond its limit, and ends a push that hangs.

pgBackRest can drop WAL too, but says so only in the log. A drop is recorded here until a backup follows it, also while
the backup container is down.
"""

import contextlib
import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from files import read_text, write_text
from metrics import Metric
from pgbackrest import archive_option
from programs import Failure, processes_with
from reachable_servers import answers
from repository import raw_info
from repository_host import kill_pushes, repository_host
from timeline_conflict import format_minute
from wal import SEGMENT, is_wal_file

# Has `since`, the Unix time at which the first dropped file was complete; `files`, their count; and `last`, a file's name.
DROPPED = "/var/lib/postgresql/dropped-wal.json"
# For the server's environment: pgBackRest's largest limit, which overrides the one in its configuration.
NO_LIMIT = {"PGBACKREST_ARCHIVE_PUSH_QUEUE_MAX": "4PiB"}
POLL_SECONDS = 2
# Seconds for which a push may run before its backup container is asked whether it is there.
PUSH_PATIENCE = 15


def read_dropped() -> dict[str, Any]:
    return json.loads(read_text(DROPPED, absent="{}"))


def dropped_metrics() -> Iterator[Metric]:
    if dropped := read_dropped():
        yield Metric("archive_dropped_files", dropped["files"], {"since": format_minute(dropped["since"])})


def waiting_files(folder: str) -> list[str]:
    """Without history files, which are never dropped: they are small, and every later recovery needs them."""
    names = [name.removesuffix(".ready") for name in os.listdir(f"{folder}/archive_status") if name.endswith(".ready")]
    return sorted(name for name in names if is_wal_file(name.removesuffix(".partial")))


def drop(folder: str, names: list[str]) -> None:
    kill_pushes()
    try:
        before = read_dropped() or {"since": os.path.getmtime(f"{folder}/archive_status/{names[0]}.ready"), "files": 0}
        write_text(DROPPED, json.dumps({**before, "files": before["files"] + len(names), "last": names[-1]}))
    finally:  # also on a full disk
        for name in names:
            with contextlib.suppress(FileNotFoundError):  # PostgreSQL has archived it just now
                os.rename(f"{folder}/archive_status/{name}.ready", f"{folder}/archive_status/{name}.done")
        what = f"{len(names)} WAL files, {names[0]} to {names[-1]}"
        print(f"the archive queue is over its limit: dropped {what}; PITR has a gap until the next backup", flush=True)


def is_backed_up(stanza: str, last_dropped: str) -> bool:
    with contextlib.suppress(Failure, subprocess.TimeoutExpired):
        return any(each["archive"]["start"] > last_dropped for each in raw_info(stanza, timeout=10)["backup"])
    return False


class ArchiveQueue:
    def __init__(self, data: str) -> None:
        self.data = data
        # The running push: its processes, its backup container, and when it was first seen or last known to work.
        self.pids: list[int] = []
        self.host: dict[str, str] = {}
        self.since = 0.0

    def watch(self) -> None:
        last_error = ""
        while True:
            time.sleep(POLL_SECONDS)
            try:
                self.check()
            except FileNotFoundError:  # the node has no data yet, or is being cloned
                pass
            except Exception as error:  # without this thread, the disk would fill
                if last_error != str(error):
                    print(f"cannot watch the archive queue: {type(error).__name__}: {error}", flush=True)
                last_error = str(error)

    def check(self) -> None:
        stanza = re.search(
            r"^archive_command = .*--stanza=(\S+)", read_text(f"{self.data}/postgresql.conf"), re.MULTILINE
        )
        is_primary, folder = not os.path.exists(f"{self.data}/standby.signal"), f"{self.data}/pg_wal"
        if stanza and is_primary and (waiting := waiting_files(folder)):
            if len(waiting) * SEGMENT > archive_option("archive-push-queue-max"):
                drop(folder, waiting)
            self.end_hung_push()
        if (dropped := read_dropped()) and (not stanza or is_backed_up(stanza[1], dropped["last"])):
            os.remove(DROPPED)

    def end_hung_push(self) -> None:
        """A push keeps the address that it has started with, even after `up` has replaced that host."""
        pids, host = processes_with("archive-push:async"), repository_host()
        if pids != self.pids:
            self.pids, self.host, self.since = pids, host, time.monotonic()
        elif pids and time.monotonic() - self.since > PUSH_PATIENCE:
            if host != self.host or not answers(host):
                print(f"ending the WAL push to {self.host['host']}, which does not answer", flush=True)
                kill_pushes()
            self.since = time.monotonic()
