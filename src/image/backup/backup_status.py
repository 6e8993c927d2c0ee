"""Describes the backups of all stanzas, for `backup list` and for Prometheus."""

import os
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from attempts import read_state
from direct_access import require_reachable
from last_scan import read_scan, scan_location
from metrics import DISK_HELP, Metric, disk_metrics, render
from past_versions import describe_absence
from programs import Failure
from recovery_window import PrimaryState, archived_at, newest_wal, scan_repository
from repository import has_large_archive, info, newest_label, restore_test_of
from schedule import last_scheduled, read_schedule
from timeline_conflict import TIMELINE_CONFLICT, describe_conflict, format_minute, read_conflict
from wal_copy import describe_copy
from wal_retention import advance_archive_slots
from window_record import local_record, next_record, read_record


def last_primary_state(stanza: str) -> PrimaryState | None:
    """The primary's state at the last scan of the repository."""
    primary = read_scan(stanza).get("lead")
    return PrimaryState(*primary) if primary else None


def current_scan(stanza: str, stanza_info: dict[str, Any]) -> dict[str, Any]:
    scan = read_scan(stanza)
    if has_large_archive(stanza_info):
        return scan or {"scanning": True}  # only the backup service lists such an archive
    # A scan from before the newest backup is out of date, and files that were missing may have arrived since.
    if scan.get("newest", "") != newest_label(stanza_info) or scan.get("missing"):
        # WAL that is about to be archived must not count as missing, even if this container has just started.
        return scan | scan_location(stanza, last_primary_state(stanza) or advance_archive_slots(stanza))
    return scan


def describe_all() -> dict[str, Any]:
    """By stanza: pgBackRest's info, the state of the last attempt, and the last scan. `status` reads this format."""
    found = {}
    for stanza in read_schedule()["stanzas"]:
        found[stanza] = read_state(stanza) | describe_copy(stanza)
        record = local_record(stanza) or read_record(stanza)
        try:
            require_reachable(stanza)
            stanza_info = info(stanza)
            newest = newest_wal(stanza_info, last_primary_state(stanza))
            found[stanza] |= stanza_info | {"newest_wal": newest, "newest_at": archived_at(stanza_info, newest)}
            found[stanza] |= (scan := current_scan(stanza, stanza_info))
            if record and "periods" in scan:
                record = next_record(record, scan, read_schedule(), time.time())
            if conflict := read_conflict(stanza):
                # Reported even if no attempt has hit the conflict yet, as when this container or its files are new.
                found[stanza] |= {"fault": describe_conflict(conflict), "code": TIMELINE_CONFLICT, "failures": 3}
        except Failure as failure:
            found[stanza] |= {"fault": str(failure), "code": failure.code, "failures": 3}
        found[stanza]["record"] = record
    return found


def describe_stored(stanzas: Sequence[str]) -> dict[str, Any]:
    """Like `describe_all`, from the repository alone, and only for the stanzas that have backups."""
    require_reachable(stanzas[0])
    found = {each: info(each) for each in stanzas}
    found = {name: each | scan_repository(name) for name, each in found.items() if each["backup"] or each["monthly"]}
    if not found and (absence := describe_absence(stanzas[0])):
        raise Failure(absence)
    return found


HELP = {
    "backup_timestamp_seconds": "Time at which the last backup finished.",
    "backup_late_seconds": "Seconds for which a backup has been overdue.",
    "backup_proven_timestamp_seconds": "Time of the last successful restore test.",
    "backup_unproven_seconds": "Seconds since the last successful restore test, or since the first backup if there was none.",
    "backup_failures": "Failed attempts since the last successful one.",
    "backup_bytes": "Size of the backups in the repository, without WAL.",
    "backup_damage": "Missing or damaged files in the repository.",
    "backup_lost": "1 for each period whose backups or WAL have vanished from the repository, until the loss is accepted.",
    "archive_gap": "1 while missing WAL keeps every backup from being recovered to the present.",
    "archive_waiting_seconds": "For the second repository: seconds since it last had all completed WAL files.",
    **DISK_HELP,
}


def render_backup_metrics(found: Mapping[str, Any], schedule: Mapping[str, Any], folder: str, now: float) -> str:
    """`found` is the result of `describe_all`; `folder` is the repository's path."""
    disk = disk_metrics(folder) if os.path.exists(folder) else ()
    return render(
        [*(each for stanza in found for each in stanza_metrics(stanza, found[stanza], schedule, now)), *disk], HELP
    )


def render_standby_metrics() -> str:
    """While the main container reports on the repository: only whether the standby could write there."""
    failures = {each: read_state(each).get("failures", 0) for each in read_schedule()["stanzas"]}
    return render([Metric("backup_failures", count, {"stanza": each}) for each, count in failures.items()], HELP)


def stanza_metrics(stanza: str, found: Mapping[str, Any], schedule: Mapping[str, Any], now: float) -> Iterator[Metric]:
    backups = found.get("backup", [])
    labels = {"stanza": stanza}
    tested = [restore_test_of(each)["at"] for each in backups if restore_test_of(each)]
    started = max((each["timestamp"]["start"] for each in backups), default=0)
    due = max(last_scheduled(schedule[kind], now) for kind in ("full", "differential"))
    # A backup is listed only once it has finished.
    longest = max((each["timestamp"]["stop"] - each["timestamp"]["start"] for each in backups), default=0)
    yield Metric("backup_timestamp_seconds", max((each["timestamp"]["stop"] for each in backups), default=0), labels)
    yield Metric("backup_late_seconds", max(0, now - due - longest) if backups and started < due else 0, labels)
    yield Metric("backup_proven_timestamp_seconds", max(tested, default=0), labels)
    since = max(tested, default=min((each["timestamp"]["stop"] for each in backups), default=now))
    yield Metric("backup_unproven_seconds", max(0, now - since), labels)
    yield Metric("backup_failures", found.get("failures", 0), labels)
    stored = [*backups, *found.get("monthly", [])]
    yield Metric("backup_bytes", sum(each["info"]["repository"]["delta"] for each in stored), labels)
    # Not from `found`, which may be minutes old.
    for start, end in local_record(stanza).get("lost", []):
        yield Metric("backup_lost", 1, {**labels, "since": format_minute(start), "until": format_minute(end)})
    if "copy" in found:
        yield Metric("archive_waiting_seconds", found["copy"]["lag"], labels)
    if found.get("scanning"):
        return  # not known yet
    yield Metric("backup_damage", len(found.get("missing") or []), labels)
    has_gap = bool(found.get("missing")) and found.get("since") is None
    since = format_minute(found["periods"][-1][1]) if found.get("periods") else "the first backup"
    yield Metric("archive_gap", int(has_gap), {**labels, "since": since} if has_gap else labels)
