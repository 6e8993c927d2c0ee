"""Prints as JSON how far this node's clone, rewind or WAL replay has come. Needs no connection, which such a server does not accept."""

import contextlib
import glob
import json
import os
import re
from collections.abc import Iterator
from typing import Any

from files import read_text
from progress import NODE_PROGRESS
from wal import SEGMENT, is_wal_file, segment
from wal_end import is_written

VOLUME = "/var/lib/postgresql"
REPLAYS = re.compile(r"postgres: \S+ startup|postgres --single")
COPIES = re.compile(r"(\S*/)?(pg_basebackup|pg_verifybackup|pg_rewind|pg_waldump|pgbackrest .*\b(restore|archive-get))")
FLUSHES = re.compile(r"postgres: \S+ checkpointer performing")


def open_files(process: str) -> Iterator[tuple[str, str]]:
    """The files of the data volume that a process has open, each with its offset."""
    for link in glob.glob(f"{process}/fd/*"):
        with contextlib.suppress(OSError):  # closed meanwhile
            if (path := os.readlink(link)).startswith(VOLUME):
                yield path, read_text(link.replace("/fd/", "/fdinfo/")).split()[1]


def replay_range(path: str) -> dict[str, int]:
    """The positions of the WAL file `path`, and of the last one that this node has."""
    folder, name = os.path.split(path)
    names = sorted(filter(is_wal_file, os.listdir(folder)), key=segment, reverse=True)
    last = next((each for each in names if is_written(f"{folder}/{each}", 0)), name)
    return {"at": segment(name) * SEGMENT, "end": (segment(last) + 1) * SEGMENT}


def read_progress() -> dict[str, Any]:
    """`positions` has a new entry whenever work was done."""
    report: dict[str, Any] = {"step": read_text(NODE_PROGRESS, absent=""), "positions": []}
    report["failedClones"] = json.loads(read_text(f"{NODE_PROGRESS}.failures", absent='{"count": 0}'))["count"]
    for process in glob.glob("/proc/[0-9]*"):
        with contextlib.suppress(OSError):  # the process may have exited
            title = read_text(f"{process}/cmdline").replace("\0", " ")
            if FLUSHES.match(title):
                report["positions"] += re.findall(r"wchar: \d+", read_text(f"{process}/io"))
            elif REPLAYS.match(title) or COPIES.match(title):
                files = dict(open_files(process))
                wal = [path for path in files if is_wal_file(os.path.basename(path)[:24])]
                if wal and REPLAYS.match(title):
                    report["positions"] += wal
                    report["replay"] = replay_range(max(wal))
                elif not (wal and "pg_basebackup" in title):  # which streams WAL even if its copy is stalled
                    report["positions"] += [f"{path} {offset}" for path, offset in files.items()]
    return report


if __name__ == "__main__":
    print(json.dumps(read_progress()))
