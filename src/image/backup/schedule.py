"""Reads the schedule, and decides when a backup is due."""

import datetime
import json
import os
import socket
from collections.abc import Mapping, Sequence
from typing import Any

from files import read_text
from repository import restore_test_of

FOLDER = "/etc/postgres-cluster/backup"
DAY = 86400
WEEKDAYS = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"]


def read_schedule() -> dict[str, Any]:
    """This container's stanzas and schedule. During an upgrade, each PostgreSQL version has its own backup container."""
    own = f"{FOLDER}/schedule-{socket.gethostname()}.json"
    return json.loads(read_text(own if os.path.exists(own) else f"{FOLDER}/schedule.json"))


def last_scheduled(schedule: str, now: float) -> float:
    """The Unix time of the latest occurrence of `sunday 02:00` or `02:00`, in UTC."""
    *weekday, clock = schedule.split()
    hour, minute = map(int, clock.split(":"))
    day = datetime.datetime.fromtimestamp(now, datetime.UTC).replace(hour=hour, minute=minute, second=0)
    while day.timestamp() > now or (weekday and WEEKDAYS[day.weekday()] != weekday[0]):
        day -= datetime.timedelta(days=1)
    return day.timestamp()


def is_test_due(backups: Sequence[Mapping[str, Any]], schedule: Mapping[str, Any], now: float) -> bool:
    """Whether the newest backup needs a restore test."""
    if "proof" in backups[-1].get("annotation", {}):
        return False
    if "test" not in schedule:
        return True
    for backup in reversed(backups):
        if result := restore_test_of(backup):
            return result["at"] < last_scheduled(schedule["test"], now)
        if backup.get("annotation", {}).get("test") == "failed":
            break
    return True


def due_backup(
    backups: Sequence[Mapping[str, Any]],
    schedule: Mapping[str, Any],
    now: float,
    failures: int = 0,
    chain_broken: bool = False,
) -> str | None:
    """Returns `full`, `diff` or None. A missed backup is made up for; one dated in the future (by a wrong clock) is ignored. If the newest
    backup keeps failing its restore test, a full one is due, at most once a day. If it cannot be recovered to the present, or a later
    attempt has failed, a differential one is due at once."""
    started = [(each["type"], each["timestamp"]["start"]) for each in backups if each["timestamp"]["start"] <= now + 60]

    def newest(*types: str) -> float:
        return max((start for type, start in started if type in types), default=0)

    if newest("full") == 0 or newest("full") < last_scheduled(schedule["full"], now):
        return "full"
    is_tested = not is_test_due(backups, schedule, now)
    if failures > 1 and not is_tested and newest("full") < now - DAY:
        return "full"
    if chain_broken or (failures > 0 and is_tested):
        return "diff"
    return "diff" if newest("full", "diff", "incr") < last_scheduled(schedule["differential"], now) else None
