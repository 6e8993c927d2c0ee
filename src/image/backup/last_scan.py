"""Keeps the last scan of the repository, so that `status` need not list every file, for as long as it is current."""

import time
from typing import Any

from attempts import read_state, write_state
from pgbackrest import repository_location
from recovery_window import PrimaryState, scan_repository

# Seconds by which the next scan may be late before the last one no longer counts.
GRACE = 120


def record_scan(stanza: str, primary: PrimaryState | None) -> dict[str, Any]:
    """Scans the repository, and stores and returns the result."""
    started, location = time.monotonic(), repository_location()
    scan = scan_repository(stanza, primary)
    seconds = time.monotonic() - started
    due = started + 30 + 20 * seconds  # a large repository is scanned less often
    write_state(f"{stanza}.look", **scan, location=location, due=due, expires=due + 2 * seconds + GRACE)
    return scan


def read_scan(stanza: str) -> dict[str, Any]:
    """Empty if there is no scan, if it is too old, or if it is of another repository."""
    scan = read_state(f"{stanza}.look")
    return scan if time.monotonic() < scan.get("expires", 0) and scan["location"] == repository_location() else {}


def is_scan_due(stanza: str, primary: PrimaryState | None) -> bool:
    """A scan without a primary could not tell whether WAL is missing at the end of the archive."""
    scan = read_scan(stanza)
    return not scan or time.monotonic() > scan["due"] or (primary is not None and not scan["lead"])
