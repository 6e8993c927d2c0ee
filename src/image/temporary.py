"""Cancels a query whose temporary files are about to fill the disk. On a full one, the next to fail may be whoever writes WAL, and with it
the server. `temp_file_limit` can't know what is free, and would refuse large sorts for which there is room."""

import collections
import contextlib
import os
import re
import shutil
import signal
import time

from programs import read_text
from room import reserve_of

LOOK_EVERY = 0.25  # seconds


def taken(folder: str) -> collections.Counter[int]:
    """Bytes by process. Its files have its id in their names, and so have the folders that it shares with its workers."""
    found = collections.Counter[int]()
    for inside, _folders, names in os.walk(folder):
        for path in (f"{inside}/{name}" for name in names):
            if owner := re.match(r"/pgsql_tmp(\d+)\.", path.removeprefix(folder)):
                with contextlib.suppress(FileNotFoundError):
                    found[int(owner[1])] += os.path.getsize(path)
    return found


def culprit(folder: str, size: int, free: int) -> int | None:
    """Who has most of them, if the disk's reserve is being used up, and they take more than is left. Small sorts are not why it is full."""
    if free >= reserve_of(size):
        return None
    found = taken(folder)
    return found.most_common(1)[0][0] if found.total() > free else None


def watch(data: str) -> None:
    said = None
    while True:
        time.sleep(LOOK_EVERY)
        disk = shutil.disk_usage(os.path.dirname(data))
        pid = culprit(f"{data}/base/pgsql_tmp", disk.total, disk.free)
        # A crash leaves files until the server starts again, and their id may be another program's by then.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if pid and read_text(f"/proc/{pid}/cmdline").startswith("postgres: "):
                os.kill(pid, signal.SIGINT)
                if pid != said:
                    print(f"disk: nearly full of temporary files, so the query of [{pid}] is cancelled", flush=True)
                said = pid
