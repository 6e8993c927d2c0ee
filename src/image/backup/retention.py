"""Expires backups and WAL if `backups.monthly` is set, for which pgBackRest has no retention rule. Otherwise pgBackRest does."""

import json
import time
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from pgbackrest import pgbackrest
from repository import MONTHLY, is_monthly, restore_test_of
from schedule import DAY, read_schedule

Backup = Mapping[str, Any]


class Expiry(NamedTuple):
    # Full backups that stay, with only the WAL that makes them consistent.
    monthly: list[Backup]
    expired: list[Backup]
    # How many of the newest full backups keep all their WAL; 0 while the backups do not reach back as far as `days`.
    with_wal: int


def month_of(at: float) -> int:
    moment = time.gmtime(at)
    return 12 * moment.tm_year + moment.tm_mon


def is_month_kept(at: float, months: int, now: float) -> bool:
    """The current month does not count, since it is incomplete."""
    return months > 0 and month_of(at) >= month_of(now) - months


def plan_expiry(backups: Sequence[Backup], days: int, months: int, now: float) -> Expiry:
    """`backups`: oldest first. Of each month, the first full backup that has passed its restore test is kept, or else the first."""
    stop = lambda backup: backup["timestamp"]["stop"]
    full = [each for each in backups if each["type"] == "full"]
    regular = [each for each in full if not is_monthly(each)]
    old_enough = [each for each in regular if stop(each) < now - days * DAY]
    if not old_enough and len(regular) in (0, len(full)):
        return Expiry([], [], 0)
    first = old_enough[-1] if old_enough else regular[0]
    by_month: dict[int, Backup] = {}
    for each in sorted(full, key=lambda backup: (not is_monthly(backup), not restore_test_of(backup))):
        by_month.setdefault(month_of(stop(each)), each)
    older = backups[: backups.index(first)]
    monthly = [each for each in older if each in by_month.values() and is_month_kept(stop(each), months, now)]
    return Expiry(monthly, [each for each in older if each not in monthly], len(full) - full.index(first))


def expire_monthly(stanza: str) -> None:
    """Can be repeated after an interruption. A backup is marked as monthly before it loses its later WAL."""
    schedule = read_schedule()
    if not schedule.get("monthly"):
        return
    # With the backups of earlier databases of this name, which `raw_info` leaves out.
    (found,) = json.loads(pgbackrest(stanza, "info", "--output=json"), strict=False)
    expiry = plan_expiry(found["backup"], schedule["days"], schedule["monthly"], time.time())
    for each in reversed(expiry.expired):
        pgbackrest(stanza, "expire", f"--set={each['label']}")
    for each in expiry.monthly:
        if not is_monthly(each):
            pgbackrest(stanza, "annotate", f"--set={each['label']}", f"--annotation={MONTHLY}=y")
    if expiry.with_wal:
        pgbackrest(stanza, "expire", f"--repo1-retention-archive={expiry.with_wal}")
