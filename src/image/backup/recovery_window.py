"""Determines to which times the repository can restore, and what is missing or damaged there."""

import re
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from periods import restorable_periods
from pgbackrest import background_processes, reading_processes, s3_key
from programs import Failure, execute_cancellable
from repository import archive_entries, archive_entries_since, info, is_archived, newest_label, read_history, wal_files
from wal import position, restorable_since, segment


class PrimaryState(NamedTuple):
    """The primary's timeline, and the number of the first segment that it has yet to archive."""

    timeline: int
    first_retained: int


def scan_repository(stanza: str, primary: PrimaryState | None = None) -> dict[str, Any]:
    """Finds the start of the recovery window and any missing files, from listings alone. WAL that the primary retains counts as present."""
    started, stanza_info = time.time(), info(stanza)
    archived, backups = wal_files(stanza_info), stanza_info["backup"]
    files = set(map(segment, archived))
    if primary and backups and archived and (history := read_history(stanza_info, primary.timeline)).ancestors:
        # A file of another timeline does not lead from a backup to the present.
        names = {name[:24] for name in archived}
        stops = [each["archive"]["stop"] for each in backups]
        first = next((name for name in stops if history.file(segment(name)) == name), stops[-1])
        needed = range(segment(first) + 1, primary.first_retained)
        files -= {each for each in needed if history.file(each) not in names}
    # A gap shows only before a later file, so one is added where the archive must end at the earliest.
    if primary:
        files |= {primary.first_retained, *range(primary.first_retained, max(files, default=0))}
    if backups and (end := segment(backups[-1]["archive"]["stop"])) > max(files, default=0):
        files.add(end + 1)
    since, missing = restorable_since(backups, {each["label"] for each in backups}, files)
    gone = [f"the backup {label} has been removed" for label in stanza_info.get("gone", [])]
    missed = [*gone, *([missing] if missing else [])]
    return {
        "at": started,
        "since": since,
        "missing": missed,
        "lead": primary,
        "newest": newest_label(stanza_info),
        "periods": restorable_periods(backups, archived),
        # The times of the monthly backups that have their WAL.
        "points": [start for each in stanza_info["monthly"] for start, _ in restorable_periods([each], archived)],
    }


def is_chain_broken(stanza_info: dict[str, Any], primary: PrimaryState | None) -> bool:
    """Whether the newest backup cannot be recovered to the present: the cluster was restored to an earlier point, or WAL is missing because
    the repository was unreachable for too long."""
    last, newest = stanza_info["backup"][-1]["archive"]["stop"], newest_wal(stanza_info, primary)
    if newest is None:
        return True
    return (
        (primary is not None and not backup_reaches(stanza_info, primary.timeline))
        or segment(newest) < segment(last)
        or lacks_wal(stanza_info, last)
    )


def backup_reaches(stanza_info: dict[str, Any], timeline: int) -> bool:
    """Whether the newest backup is in the history of `timeline`. True if that history is not archived yet."""
    backup = stanza_info["backup"][-1]
    backup_timeline, history = int(backup["archive"]["stop"][:8], 16), read_history(stanza_info, timeline)
    return (
        backup_timeline == timeline
        or not history.ancestors
        or history.timeline_until(position(backup["lsn"]["stop"])) == backup_timeline
    )


def newest_wal(stanza_info: dict[str, Any], primary: PrimaryState | None) -> str | None:
    """The name of the last archived WAL file, if any. pgBackRest reports that of the highest timeline, which is unused if a standby was
    promoted by hand."""
    highest = stanza_info["archive"][-1]["max"] if stanza_info["archive"] else None
    if highest is None or primary is None or int(highest[:8], 16) <= primary.timeline:
        return highest
    folders = [
        each for each in archive_entries(stanza_info) if each.startswith(f"{primary.timeline:08X}") and "." not in each
    ]
    files = [name[:24] for name in archive_entries(stanza_info, max(folders)) if is_archived(name)] if folders else []
    return max([highest, *files], key=segment)


def archived_at(stanza_info: dict[str, Any], name: str | None) -> int | None:
    """The Unix time at which a WAL file was archived."""
    if name is None:
        return None
    return max(
        (entry["time"] for each, entry in archive_entries(stanza_info, name[:16]).items() if each.startswith(name)),
        default=None,
    )


def lacks_wal(stanza_info: dict[str, Any], after: str, until: str | None = None) -> bool:
    """Whether segments are missing between two WAL files. `until` defaults to the last file that is a minute old, since files are archived
    in parallel."""
    files = archive_entries_since(stanza_info, segment(after))
    # After a restore, an earlier timeline may have far higher segment numbers.
    present = {segment(name): entry["time"] for name, entry in files.items() if is_archived(name) and name >= after[:8]}
    end = segment(until) if until else max((each for each, at in present.items() if at < time.time() - 60), default=0)
    return not set(range(segment(after), end)) <= present.keys()


def verify_repository(
    stanza: str, last_segment: int, check_cancelled: Callable[[], None]
) -> tuple[int | None, list[str]]:
    """Runs `pgbackrest verify`, which reads every file. Returns the start of the recovery window, or None, and what is damaged or missing.

    WAL arrives out of order, and this result is stored for days. So gaps after `last_segment` are left to `scan_repository`.
    """
    options = [
        "--output=text",
        "--verbose",
        "--log-level-stderr=info",
        f"--process-max={max(2, reading_processes(background_processes()))}",
    ]
    result = execute_cancellable(check_cancelled, "pgbackrest", "verify", f"--stanza={stanza}", *options)
    if result.returncode != 0:
        raise Failure("pgbackrest verify: " + "\n".join(result.stderr.splitlines()[-8:]))
    damage = re.findall(r"^INFO: (?!verify command|stanza:)(.+)", result.stderr, re.MULTILINE)
    raise_if_unread(damage)
    valid = re.findall(r"backup: (\S+), status: valid", result.stdout)
    stanza_info = info(stanza)
    backups, files = stanza_info["backup"], wal_files(stanza_info)
    intact = {segment(name) for name in files if not any(name in line for line in damage)}
    present = set(map(segment, files))
    pending = set(range(last_segment + 1, max(present, default=0))) - present
    since, _ = restorable_since(backups, valid, intact | pending)
    _, missing = restorable_since(backups, valid, present | pending)  # damaged files are in `damage` already
    return since, [*damage, *([missing] if missing else [])]


def raise_if_unread(damage: list[str]) -> None:
    """Raises Failure if pgBackRest calls a file invalid only because the bucket did not return it: the state of that file is unknown. Only
    two error codes are about a file's content: 29 (decompression) and 95 (decryption)."""
    for each in damage:
        if re.match(r"invalid result \S+: \[(?!(29|95)\])", each) and s3_key():
            raise Failure(f"the bucket did not return a file, so the file could not be verified: {each}", "bucket")
