"""Finds where the WAL of a data directory ends, without a server, and in a time that does not depend on its size."""

import os
import re
import sys
from typing import NamedTuple

from files import read_text, write_text
from programs import execute
from wal import SEGMENT, as_lsn, is_wal_file, position, segment

PAGE = 8192  # bytes per WAL page
# In the data directory: the timeline that a restore has begun. The first promotion leaves that timeline.
RESTORED_TIMELINE = "restored_timeline"


class WalEnd(NamedTuple):
    """Ordered by age: a later timeline is newer, whatever its position."""

    timeline: int
    position: int

    def __str__(self) -> str:
        return f"{as_lsn(self.position)} on timeline {self.timeline}"


def read_wal_end(data: str) -> WalEnd:
    """Includes the complete pages of an unfinished record, as a flush position does. Raises OSError."""
    folder = f"{data}/pg_wal"
    names = sorted(filter(is_wal_file, os.listdir(folder)), reverse=True)
    last = next((name for name in names if is_written(f"{folder}/{name}", 0)), None)
    if last is None:
        raise FileNotFoundError(f"{folder} has no valid WAL file")
    # After a timeline switch, a standby receives the segment again from its start.
    ends = [end_of_file(f"{folder}/{name}") for name in names if segment(name) == segment(last)]
    return WalEnd(int(last[:8], 16), max(ends))


def start_of(path: str) -> int:
    return segment(os.path.basename(path)) * SEGMENT


def is_written(path: str, offset: int) -> bool:
    """Whether a page has its own address in `xlp_pageaddr`. A recycled file has the addresses of its previous use."""
    with open(path, "rb") as file:
        file.seek(offset + 8)
        return int.from_bytes(file.read(8), sys.byteorder) == start_of(path) + offset


def end_of_file(path: str) -> int:
    result = execute("pg_waldump", "--quiet", path)
    if result.returncode == 0:
        return start_of(path) + SEGMENT
    if invalid := re.findall(r" (?:at|LSN) ([0-9A-F]+/[0-9A-F]+)", result.stderr):
        return position(invalid[-1])
    # No complete record begins in this file.
    return start_of(path) + next((at for at in range(0, SEGMENT, PAGE) if not is_written(path, at)), SEGMENT)


def record_restore(data: str) -> None:
    """Records that this data is older than the archive on purpose (see `outdated_data`)."""
    write_text(f"{data}/{RESTORED_TIMELINE}", str(read_wal_end(data).timeline))


def is_restored(data: str, end: WalEnd) -> bool:
    return read_text(f"{data}/{RESTORED_TIMELINE}", absent="") == str(end.timeline)
