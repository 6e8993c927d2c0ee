"""Keeps the last scan of the repository, so that `status` need not list every file, for as long as it is current."""

import time
from typing import Any

from attempts import read_state, write_state
from direct_access import read_protection
from pgbackrest import repository_location
from recovery_window import PrimaryState, scan_repository
from window_record import update_record

# Seconds by which the next scan may be late before the last one no longer counts.
GRACE = 120


def location() -> str:
    """Differs for each bucket, folder and host that a stack may declare."""
    return " ".join([repository_location(), read_state("place").get("folder", ""), read_state("host").get("host", "")])


def scan_location(stanza: str, primary: PrimaryState | None) -> dict[str, Any]:
    """The scan has no location if the configuration has chosen another repository meanwhile."""
    before = location()
    return scan_repository(stanza, primary) | {"location": before if location() == before else None}


def record_scan(stanza: str, primary: PrimaryState | None) -> dict[str, Any]:
    """Scans the repository, and stores and returns the result."""
    started = time.monotonic()
    scan = scan_location(stanza, primary)
    seconds = time.monotonic() - started
    due = started + 30 + 20 * seconds  # a large repository is scanned less often
    write_state(f"{stanza}.look", **scan, protection=read_protection(), due=due, expires=due + 2 * seconds + GRACE)
    update_record(stanza, scan)
    return scan


def read_scan(stanza: str) -> dict[str, Any]:
    """Empty if there is no scan, if it is too old, or if it is of another repository."""
    scan = read_state(f"{stanza}.look")
    return scan if time.monotonic() < scan.get("expires", 0) and scan["location"] == location() else {}


def is_scan_due(stanza: str, primary: PrimaryState | None) -> bool:
    """A scan without a primary could not tell whether WAL is missing at the end of the archive."""
    scan = read_scan(stanza)
    return not scan or time.monotonic() > scan["due"] or (primary is not None and not scan["lead"])
