#!/usr/bin/python3
"""Prints as JSON what each data volume below /volumes holds, to find the node with the newest data.

Only reads; no server may run on the volumes. `end` is the position where a node's WAL ends, replayed or not. For data that this project did
not create, prints only its path and PostgreSQL version; for another version than this image's, only the version.
"""

import glob
import json
import os
import re
from typing import Any

from files import read_text
from programs import execute, find, run
from wal import SEGMENT, History, as_lsn, histories, position, segment

VOLUMES = "/volumes"


# Patroni creates the first file before it starts a server. Commit e68f6ca, which had no Patroni, created the others.
OWN_MARKERS = ("data/postgresql.base.conf", "initialised", "base-backup")


def find_foreign(volume: str) -> dict[str, str] | None:
    """Finds data of the official postgres image, whose volume is the data directory, contains it, or since version 18 contains one per
    version."""
    if any(os.path.exists(f"{volume}/{mark}") for mark in OWN_MARKERS):
        return None
    found = [
        *glob.glob(f"{volume}/PG_VERSION"),
        *glob.glob(f"{volume}/data/PG_VERSION"),
        *glob.glob(f"{volume}/*/docker/PG_VERSION"),
    ]
    if not found:
        return None
    return {"foreign": os.path.relpath(os.path.dirname(found[0]), volume), "version": read_text(found[0]).strip()}


def survey(node: str) -> dict[str, Any] | None:
    """Describes a node's volume, or returns None if it has no database."""
    foreign = find_foreign(f"{VOLUMES}/{node}")
    if foreign:
        return foreign
    data = f"{VOLUMES}/{node}/data"
    try:
        os.stat(f"{data}/global/pg_control")
    except FileNotFoundError:
        return None
    except PermissionError:
        return {"denied": True}
    version = read_text(f"{data}/PG_VERSION").strip()
    if not re.search(rf" {version}\b", run("pg_controldata", "--version")):
        return {"version": version}
    control = run("pg_controldata", data)
    value = lambda name: find(rf"^{name}: +(.+)$", control)
    start, timeline = value("Latest checkpoint's REDO location"), int(value("Latest checkpoint's TimeLineID"))
    # A standby may have received more WAL than pg_control shows, even on a newer timeline.
    for each in histories(os.listdir(f"{data}/pg_wal")):
        if each > timeline:
            history = History.read(each, read_text(f"{data}/pg_wal/{each:08X}.history"))
            if history.ancestors:  # not a placeholder written by `promotion`
                timeline, start = each, as_lsn(history.ancestors[-1][1])
    return {
        "system": value("Database system identifier"),
        "timeline": timeline,
        "end": end_of_wal(f"{data}/pg_wal", timeline, start),
        "clean": value("Database cluster state").startswith("shut down"),
    }


def end_of_wal(folder: str, timeline: int, start: str) -> int:
    """The position where the WAL ends, taken from pg_waldump's error about the next record."""
    output = execute("pg_waldump", "--quiet", f"--path={folder}", f"--timeline={timeline}", f"--start={start}").stderr
    record = re.findall(r" at ([0-9A-F]+/[0-9A-F]+)", output)
    missing = re.search("[0-9A-F]{24}", output)
    if record:
        return position(record[-1])
    if missing:
        return segment(missing[0]) * SEGMENT
    return position(start)


# If all volumes are gone, /volumes does not exist either.
print(
    json.dumps({os.path.basename(path): survey(os.path.basename(path)) for path in sorted(glob.glob(f"{VOLUMES}/*"))})
)
