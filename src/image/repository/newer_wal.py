"""Finds out whether the archive continues beyond a node's WAL."""

import re
import tempfile
from collections.abc import Callable
from typing import Any

from pgbackrest import pgbackrest
from programs import execute
from repository import archive_entries
from wal import SEGMENT, as_lsn, file_name, histories, position, segment
from wal_end import WalEnd

# A shutdown, a crash recovery or `archive_timeout` completes the current file, and may reach into the next one. So up to
# this many files count only if they have a commit.
FILES_TO_READ = 2


def find_newer_wal(stanza_info: dict[str, Any], end: WalEnd, is_own: Callable[[int], bool]) -> WalEnd | None:
    """A point after `end` that the archive has reached, or None. `is_own`: whether the node has entered a later timeline
    since. Raises Failure."""
    newest = last_archived(stanza_info, lambda each: each == end.timeline or each > end.timeline and not is_own(each))
    if newest is None or newest.timeline > end.timeline:
        return newest
    segments = range(end.position // SEGMENT, newest.position // SEGMENT + 1)
    if len(segments) > FILES_TO_READ:
        return newest
    return last_commit_after(stanza_info["name"], end, segments) if segments else None


def has_segment_of(stanza_info: dict[str, Any], end: WalEnd) -> bool:
    """Whether the archive has the complete file in which a node would write next, or a later one of its timeline."""
    newest = last_archived(stanza_info, lambda each: each == end.timeline)
    return newest is not None and newest.position // SEGMENT >= end.position // SEGMENT


def last_archived(stanza_info: dict[str, Any], counts: Callable[[int], bool]) -> WalEnd | None:
    """The start of the last file of the timeline that was archived to last; position 0 if it has only a history file. That
    is not the highest timeline if a standby was promoted by mistake while its primary kept writing."""
    entries = archive_entries(stanza_info)
    found = [(entries[f"{each:08X}.history"]["time"], WalEnd(each, 0)) for each in histories(entries) if counts(each)]
    last_folders = {int(name[:8], 16): name for name in sorted(entries) if re.fullmatch("[0-9A-F]{16}", name)}
    for timeline in filter(counts, last_folders):
        files = archive_entries(stanza_info, last_folders[timeline])
        if last := max((name for name in files if re.match("[0-9A-F]{24}-", name)), default=None):
            found.append((files[last]["time"], WalEnd(timeline, segment(last) * SEGMENT)))
    return max(found)[1] if found else None


def last_commit_after(stanza: str, end: WalEnd, segments: range) -> WalEnd | None:
    """WAL that cannot be parsed may have a commit anywhere."""
    with tempfile.TemporaryDirectory() as folder:
        for name in (file_name(end.timeline, each) for each in segments):
            pgbackrest(stanza, "archive-get", "--no-archive-async", name, f"{folder}/{name}")
        where = [f"--path={folder}", f"--timeline={end.timeline}", f"--start={as_lsn(end.position)}"]
        result = execute("pg_waldump", *where, f"--end={as_lsn(segments.stop * SEGMENT)}", "--rmgr=Transaction")
    if result.returncode != 0:
        return WalEnd(end.timeline, segments.stop * SEGMENT)
    commits = re.findall(r"lsn: (\S+), prev \S+, desc: (?:COMMIT|PREPARE)", result.stdout)
    return WalEnd(end.timeline, position(commits[-1])) if commits else None
