"""Remembers what the repository could restore, to notice backups and WAL that vanish other than by the retention (ADR 0107).

The record is in etcd, which outlasts the repository and its host, and in this container, which outlasts etcd's data.
"""

import contextlib
import fcntl
import json
import time
from collections.abc import Mapping
from typing import Any

from attempts import open_lock, read_state, write_state
from etcd_gateway import call_any, decode, encode
from periods import Period, subtract
from retention import is_month_kept
from schedule import DAY, read_schedule
from stanza_servers import IS_SECOND

# The keys `location`, `at`, `periods` and `points` of the last scan; `lost`, the periods that have vanished; and
# `intact_at`, the time of the last scan that missed nothing.
Record = Mapping[str, Any]


def next_record(record: Record, scan: Mapping[str, Any], retention: Mapping[str, Any], now: float) -> Record:
    """A loss ends when its files return. A declared move of the repository is no loss."""
    if scan["at"] < record.get("at", 0) <= now:  # a later scan has finished first
        return record
    if record.get("location") != scan["location"]:
        record = {}
    oldest = now - retention["days"] * DAY
    expected: list[Period] = [
        *record.get("lost", []),
        *((max(start, oldest), end) for start, end in record.get("periods", []) if end >= oldest),
        *((at, at) for at in record.get("points", []) if is_month_kept(at, retention.get("monthly", 0), now)),
    ]
    lost = subtract([(start, end) for start, end in expected], [*scan["periods"], *((at, at) for at in scan["points"])])
    seen = {key: scan[key] for key in ("location", "at", "periods", "points")}
    return {**seen, "lost": lost, "intact_at": record["intact_at"] if lost else scan["at"]}


def etcd_key(stanza: str) -> str:
    return encode(f"/backups/{'second' if IS_SECOND else 'first'}/{stanza}")


def local_record(stanza: str) -> Record:
    return read_state(f"{stanza}.window")


def read_record(stanza: str) -> Record | None:
    """The newer of the two copies. None if it is unknown whether there is a record."""
    local = local_record(stanza)
    try:
        found = call_any(read_schedule()["etcd"], "kv/range", {"key": etcd_key(stanza)}).get("kvs", [])
    except OSError:
        return local or None
    return max([local, *(json.loads(decode(each["value"])) for each in found)], key=lambda each: each.get("at", 0))


def write_record(stanza: str, record: Record) -> None:
    write_state(f"{stanza}.window", **record)
    with contextlib.suppress(OSError):  # the next scan writes it again
        call_any(read_schedule()["etcd"], "kv/put", {"key": etcd_key(stanza), "value": encode(json.dumps(record))})


def update_record(stanza: str, scan: Mapping[str, Any]) -> None:
    with open_lock(f"{stanza}.window") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (record := read_record(stanza)) is not None:
            write_record(stanza, next_record(record, scan, read_schedule(), time.time()))


def clear_record(stanza: str) -> None:
    """Accepts whatever is lost. The next scan starts a new record."""
    with open_lock(f"{stanza}.window") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        write_record(stanza, {"at": time.time()})
