"""Pure functions on the periods of time that a repository can restore."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from wal import segment

# Two Unix times, both included. They are equal for a monthly backup.
Period = tuple[float, float]


def restorable_periods(backups: Sequence[Mapping[str, Any]], archived: Mapping[str, float]) -> list[Period]:
    """From the end of each backup to the next gap in the WAL. `archived`: the time of each WAL file, by name."""
    periods: list[Period] = []
    chain = range(0)  # the segments without a gap that the last period has
    for backup in backups:
        start, stop, ended = backup["archive"]["start"], backup["archive"]["stop"], backup["timestamp"]["stop"]
        if segment(start) in chain and segment(stop) in chain:
            periods[-1] = (periods[-1][0], max(periods[-1][1], ended))
            continue
        times = {segment(name): at for name, at in sorted(archived.items()) if name[:8] >= start[:8]}
        end = segment(start)
        while end in times:
            end += 1
        if end > segment(stop):
            chain = range(segment(start), end)
            periods.append((ended, max(ended, *(times[each] for each in chain))))
    return merge(periods)


def merge(periods: Iterable[Period]) -> list[Period]:
    """In order, and without overlaps."""
    merged: list[Period] = []
    for start, end in sorted(periods):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        else:
            merged.append((start, end))
    return merged


def subtract(periods: Iterable[Period], covered: Iterable[Period]) -> list[Period]:
    """The parts of `periods` that are outside of `covered`."""
    rest = list(periods)
    for first, last in covered:
        before = [(start, min(end, first)) for start, end in rest if start < first]
        after = [(max(start, last), end) for start, end in rest if end > last]
        rest = before + after
    return merge(rest)
