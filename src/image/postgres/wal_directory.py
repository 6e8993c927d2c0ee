"""Operations on a node's pg_wal. In its archive_status folder, PostgreSQL marks a file `.ready`, and `.done` once it is archived."""

import contextlib
import os
import shutil

from files import read_text, sync_path
from wal import History

WAL = "/var/lib/postgresql/data/pg_wal"
# In the data directory: the timelines that a manual failover has ended, one per line.
FORCED_FAILOVERS = "forced_failovers"
# Appended, with a number, to the name of a data directory that a clone is about to replace.
REPLACED = ".replaced-"


def local_history(timeline: int, folder: str = WAL) -> History:
    return History.read(timeline, read_text(f"{folder}/{timeline:08X}.history", absent=""))


def mark_inherited_ready(timeline: int, since: int) -> None:
    """On a new primary: queues for archiving what previous primaries may not have archived, from the segment `since` on."""
    for name in local_history(timeline, WAL).inherited_files(os.listdir(WAL), since):
        mark_ready(WAL, name)


def mark_ready(folder: str, name: str) -> None:
    open(f"{folder}/archive_status/{name}.ready", "a", encoding="utf-8").close()
    with contextlib.suppress(FileNotFoundError):
        os.remove(f"{folder}/archive_status/{name}.done")


def copy_partial_segments(folder: str) -> None:
    """Keeps the last segment of the previous timeline under its original name too. PostgreSQL renames it to `….partial` on promotion, but
    if two timeline switches fall in one segment, a standby two timelines behind requests the original name, and could never catch up. The
    copy is marked as archived: its records are also in the next timeline's file."""
    for partial in os.listdir(folder):
        name = partial.removesuffix(".partial")
        if name != partial and not os.path.exists(f"{folder}/{name}"):
            open(f"{folder}/archive_status/{name}.done", "a", encoding="utf-8").close()
            copy_file(folder, partial, name)


def split_hard_links(folder: str) -> None:
    """Replaces hard links, which earlier releases used for `copy_partial_segments`, with copies. Call only while no server runs."""
    seen = set()
    for each in list(os.scandir(folder)) if os.path.isdir(folder) else []:
        if each.inode() in seen:
            copy_file(folder, each.name, each.name)
        seen.add(each.inode())


def copy_file(folder: str, source: str, name: str) -> None:
    """Copies a WAL file. A hard link is unsafe: PostgreSQL recycles old files, and would write two segments into one inode."""
    temporary = f"{folder}/xlogtemp.copy"  # PostgreSQL removes xlogtemp.* after a crash
    try:
        shutil.copy(f"{folder}/{source}", temporary)
        sync_path(temporary)
        os.replace(temporary, f"{folder}/{name}")
    except OSError as error:
        print(f"cannot copy the WAL file {source} to {name}: {error}", flush=True)
        with contextlib.suppress(FileNotFoundError):
            os.remove(temporary)
