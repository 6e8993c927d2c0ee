"""Pure functions on WAL positions, segments and timelines: numbering, gaps, and which timeline a recovery target is on."""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

SEGMENT = 16 * 1024 * 1024  # bytes per WAL segment
# The pgBackRest annotation of a backup on a timeline that no earlier backup can reach (see `timeline_conflict`).
NEW_HISTORY = "begins"
# Seconds for which an old primary may keep writing before it notices that it was replaced.
DEMOTION_DELAY = 60
# EMPTY_COMMIT writes a commit record without changing a row. By the prefix, `wal_commits` distinguishes it from commits of clients.
MESSAGE_PREFIX = "postgres-cluster"
EMPTY_COMMIT = f"select pg_logical_emit_message(true, '{MESSAGE_PREFIX}', '')"
# The slot that retains WAL until it is archived (see `archive_slot`). No node's slot can have this name.
ARCHIVE_SLOT = "_archive"
SECOND_ARCHIVE_SLOT = "_archive_second"  # the same for the second repository


def position(lsn: str) -> int:
    """Converts an LSN such as `0/3000028` to a WAL position in bytes."""
    high, low = lsn.split("/")
    return (int(high, 16) << 32) + int(low, 16)


def as_lsn(at: int) -> str:
    return f"{at >> 32:X}/{at & 0xFFFFFFFF:X}"


def segment(name: str) -> int:
    """The segment number in a WAL file name. Segment numbers continue across timelines."""
    return int(name[8:16], 16) * 256 + int(name[16:24], 16)


def file_name(timeline: int, number: int) -> str:
    return f"{timeline:08X}{number // 256:08X}{number % 256:08X}"


def is_wal_file(name: str) -> bool:
    """Whether this is the name of a WAL segment in pg_wal."""
    return re.fullmatch("[0-9A-F]{24}", name) is not None


def histories(names: Iterable[str]) -> list[int]:
    """The timelines whose history files are among `names`, in ascending order."""
    return sorted(int(name[:8], 16) for name in names if re.fullmatch(r"[0-9A-F]{8}\.history", name))


def newest_timeline(names: Iterable[str]) -> int:
    """The highest timeline with a history file among `names`. Timeline 1 has none."""
    return max(histories(names), default=1)


@dataclass(frozen=True)
class History:
    """A timeline with its history."""

    timeline: int
    # Ancestor timelines, oldest first, each with the position where it ended.
    ancestors: tuple[tuple[int, int], ...] = ()

    @staticmethod
    def read(timeline: int, text: str) -> "History":
        """Parses the timeline's history file."""
        lines = re.findall(r"^\s*(\d+)\s+([0-9A-F]+/[0-9A-F]+)", text, re.MULTILINE)
        return History(timeline, tuple((int(each), position(end)) for each, end in lines))

    def starts(self) -> list[tuple[int, int]]:
        """All timelines of this history, oldest first, each with the position where it starts."""
        timelines = [*(each for each, _ in self.ancestors), self.timeline]
        return list(zip(timelines, [0, *(end for _, end in self.ancestors)], strict=True))

    def timeline_until(self, end: int) -> int:
        """The timeline that wrote the WAL just before the position `end`."""
        return next((each for each, ended in self.ancestors if end <= ended), self.timeline)

    def file(self, number: int) -> str:
        """The file name of a segment. If a timeline begins within the segment, that timeline's file has all of it."""
        return file_name(self.timeline_until((number + 1) * SEGMENT), number)

    def first_missing(self, present: Collection[str], since: int) -> int:
        """The number of the first segment from `since` on whose file is not in `present`."""
        while self.file(since) in present:
            since += 1
        return since

    def contiguous_since(self, names: Collection[str], until: int) -> int:
        """The number of the oldest segment from which `names` has every file before the segment `until`."""
        while self.file(until - 1) in names:
            until -= 1
        return until

    def inherited_files(self, names: Iterable[str], since: int) -> list[str]:
        """The WAL and history files among `names`, from the segment `since` on, that the primaries of ancestor timelines had to archive."""
        switch_segment = self.ancestors[-1][1] // SEGMENT if self.ancestors else 0
        successors = [each for each, _ in self.ancestors[1:]] + [self.timeline]
        later = {each for each, (_, end) in zip(successors, self.ancestors, strict=False) if end // SEGMENT >= since}
        return sorted(
            name
            for name in names
            if (is_wal_file(name) and since <= segment(name) < switch_segment and name == self.file(segment(name)))
            or (name.endswith(".history") and int(name[:8], 16) in later)
        )


def describe_gap(present: Collection[int], first: int, end: int) -> str | None:
    """A message naming the segments that are missing from `first` up to but excluding `end`, or None."""
    missing = sorted(set(range(first, end)).difference(present))
    if not missing:
        return None
    names = [file_name(0, each)[8:] for each in (missing[0], missing[-1])]
    if len(missing) == 1:
        return f"1 WAL file is missing, {names[0]}"
    return f"{len(missing)} WAL files are missing, {names[0]} to {names[1]}"


def restorable_since(
    backups: Iterable[Mapping[str, Any]], valid: Collection[str], present: Collection[int]
) -> tuple[int | None, str | None]:
    """Returns the start of the point-in-time recovery window (Unix time, or None), given the labels of the valid backups and the numbers of
    the archived segments, and a description of the WAL gap that limits the window, if any."""
    since, after = None, max(present, default=0) + 1
    for backup in sorted(backups, key=lambda each: each["timestamp"]["stop"], reverse=True):
        first = segment(backup["archive"]["start"])
        missing = describe_gap(present, first, after)
        if missing:
            return since, missing
        # A differential backup is useless without its full backup.
        if {backup["label"], *(backup["reference"] or [])} <= set(valid):
            since = backup["timestamp"]["stop"]
        if NEW_HISTORY in (backup.get("annotation") or {}):
            break  # the WAL before this backup was never archived
        after = first
    return since, None


# ---- Timelines. After a promotion or a restore, the repository holds several histories.


class Commit(NamedTuple):
    """A commit or abort record: its Unix time and its WAL position."""

    at: float
    position: int


class Timeline(NamedTuple):
    # Unix time at which a primary began to write this timeline; None if only a restore wrote it.
    promoted_at: float | None
    # Ancestor timelines, each with the position where it ended.
    ancestors: Mapping[int, int]


class RecoveryPath(NamedTuple):
    timeline: int
    # Whether the WAL continues after the target, so that recovery must stop there.
    stops: bool


Timelines = Mapping[int, Timeline]


def find_time(timelines: Timelines, moment: float, last_commit: Callable[[int], Commit | None]) -> RecoveryPath:
    """Finds the timeline on which to recover to the Unix time `moment`. `last_commit` returns a timeline's last archived commit.

    A timeline may end before that time, because writes stopped, or because its last WAL was archived only on its successor. Recovery then
    uses a timeline that continues all of it.
    """
    promoted = [
        number for number, each in timelines.items() if each.promoted_at is not None and each.promoted_at <= moment
    ]
    timeline, written = max(promoted, default=min(timelines)), 0.0
    while True:
        newest = last_commit(timeline)
        written = newest.at if newest else written
        if newest and newest.at > moment:
            return RecoveryPath(timeline, True)
        following = successors(timelines, timeline, newest)
        if not following:
            if written > moment - DEMOTION_DELAY:
                return RecoveryPath(timeline, False)
            current = find_newest({number: timelines[number] for number in {*promoted, timeline}}, last_commit)
            return RecoveryPath(current, (commit := last_commit(current)) is not None and commit.at > moment)
        timeline = min(following)


def successors(timelines: Timelines, timeline: int, newest: Commit | None) -> list[int]:
    """The timelines that continue `timeline` after `newest`, its last commit."""
    end = newest.position if newest else 0
    return [number for number, each in timelines.items() if each.ancestors.get(timeline, -1) >= end]


def find_newest(timelines: Timelines, last_commit: Callable[[int], Commit | None]) -> int:
    """The cluster's current timeline. That is not the highest one if a standby was promoted by mistake while its primary kept writing."""
    highest = max(timelines)
    written = lambda number: commit.at if (commit := last_commit(number)) else 0
    later = max(written(highest), timelines[highest].promoted_at or 0) + DEMOTION_DELAY
    others = [number for number in timelines if written(number) > later]
    return max(others, key=written, default=highest)


def newest_commit(timelines: Timelines, timeline: int, last_commit: Callable[[int], Commit | None]) -> Commit | None:
    """The last commit in the history of a timeline, which may have no commit of its own yet."""
    ancestors = timelines[timeline].ancestors
    for number in (timeline, *sorted(ancestors, reverse=True)):
        commit = last_commit(number)
        if commit and (number == timeline or commit.position < ancestors[number]):
            return commit
    return None


def find_position(timelines: Timelines, wanted: int, end: Callable[[int], int]) -> int | None:
    """The newest timeline that reaches the position `wanted`; `end` returns where a timeline's WAL ends. WAL from before a restore may be
    on an older timeline."""
    reaches = lambda number: max(end(number), *timelines[number].ancestors.values(), 0) >= wanted
    return max(filter(reaches, timelines), default=None)


def target_timeline(backup: Mapping[str, Any], timeline: int) -> str:
    """The value for `recovery_target_timeline`. A number requires the history file, which may be far older than any backup, and so may have
    been deleted by a bucket's lifecycle rule. The history file of a later timeline is newer than the backup."""
    return "current" if int(backup["archive"]["start"][:8], 16) == timeline else str(timeline)


def is_on_path(timelines: Timelines, timeline: int, start_timeline: int, at: int) -> bool:
    """Whether a server at the position `at` of `start_timeline` can recover to `timeline`."""
    return start_timeline == timeline or timelines[timeline].ancestors.get(start_timeline, -1) >= at
