"""Copies a logical slot to this standby while the slot's CDC client is behind or disconnected.

PostgreSQL synchronizes a slot only if the standby's own slots show that it still has the slot's WAL and catalog rows. An old primary or a
new node has no slot that is old enough, so it would wait for the client to catch up, and a failover until then would lose the slot. Yet the
catalog rows exist: the slot on the primary has protected them from vacuum, and a standby is a physical copy. So this module fetches the
missing WAL, holds the standby's horizons at the slot's, and has PostgreSQL try again.
"""

import contextlib
import os
import shutil
import time
from typing import Any, NamedTuple

import horizons
import psycopg2
from local_server import connect_local
from programs import NO_TIMEOUTS, Failure
from psycopg2 import errors
from wal import SEGMENT, as_lsn
from wal_directory import WAL, local_history

DATA = os.path.dirname(WAL)
SYNC_SECONDS = 30
CHUNK = 1 << 20
# Bytes to keep free on the disk.
RESERVE = 1 << 30

# The epoch of catalog_xmin is derived from the next transaction ID.
ON_PRIMARY = """select slot_name, (restart_lsn - '0/0')::int8, next - (next - catalog_xmin::text::int8) % 4294967296
    from pg_replication_slots, lateral (select pg_snapshot_xmax(pg_current_snapshot())::text::int8) as xid(next)
    where failover and not temporary and invalidation_reason is null and confirmed_flush_lsn is not null"""
COPIED = """select slot_name, (restart_lsn - '0/0')::int8, catalog_xmin::text::int8 from pg_replication_slots
    where synced and not temporary and invalidation_reason is null"""
POSITION = """select received_tli, (pg_last_wal_replay_lsn() - '0/0')::int8 from pg_stat_wal_receiver
    where current_setting('sync_replication_slots')::bool and current_setting('hot_standby_feedback')::bool"""
# The worker's unfinished copies are dropped when it exits, and only a new copy picks up the held horizons.
END_WORKER = "select pg_terminate_backend(pid, 5000) from pg_stat_activity where backend_type = 'slotsync worker'"


class Slot(NamedTuple):
    name: str
    restart_lsn: int
    catalog_xmin: int


class SlotCopier(contextlib.ExitStack):
    """Holds one connection to this standby and one to its primary. Methods raise psycopg2.Error, OSError and Failure."""

    def __init__(self, address: dict[str, Any]) -> None:
        """`address`: connection parameters of the primary, for a role that may read its files."""
        super().__init__()
        parameters = {
            **address,
            "connect_timeout": 3,
            "tcp_user_timeout": 10_000,
            "keepalives_idle": 5,
            "options": NO_TIMEOUTS,
        }
        self.primary = self.enter_context(contextlib.closing(psycopg2.connect(**parameters)))
        self.primary.autocommit = True
        self.standby = self.enter_context(contextlib.closing(connect_local(f"-c statement_timeout={SYNC_SECONDS}s")))

    def missing(self) -> list[Slot]:
        copied = {name for name, *_ in fetch(self.standby, COPIED)}
        return [Slot(*row) for row in fetch(self.primary, ON_PRIMARY) if row[0] not in copied]

    def copy_missing(self) -> list[str]:
        """Copies the failover slots that this standby lacks, and returns their names."""
        slots = self.missing()
        if not slots:
            return []
        position = fetch(self.standby, POSITION)
        if not position:
            raise Failure(
                "slot synchronization needs streaming replication, sync_replication_slots and hot_standby_feedback"
            )
        ((timeline, replayed),) = position
        restart_lsn = min(replayed, *(each.restart_lsn for each in slots))
        files = list(map(local_history(timeline).file, range(restart_lsn // SEGMENT, replayed // SEGMENT)))
        self.download_wal(absent(files))
        for each in slots:
            # Without the snapshot, decoding may not find a consistent point before the changes that the client has yet to read.
            self.download_snapshot(each)
        with horizons.hold(replayed, restart_lsn, min(each.catalog_xmin for each in slots)):
            if lacking := absent(files):
                raise Failure(f"the WAL file {lacking[0]} is missing")
            self.synchronize()
        return [each.name for each in slots]

    def align_catalog_xmin(self) -> None:
        """Gives the copies of idle slots the primary's catalog_xmin.

        A copy starts with the standby's oldest horizon. Without the slot's snapshot, PostgreSQL keeps showing that catalog_xmin, but holds
        back vacuum only to the primary's (`update_local_synced_slot`). After a promotion, the next standby would copy the value shown,
        and vacuum would invalidate that copy."""
        copies = {(name, restart_lsn): xmin for name, restart_lsn, xmin in fetch(self.standby, COPIED)}
        for slot in map(Slot._make, fetch(self.primary, ON_PRIMARY)):
            xmin = copies.get((slot.name, slot.restart_lsn))
            if xmin not in (None, slot.catalog_xmin % 2**32) and self.download_snapshot(slot):
                self.request_sync()

    def synchronize(self) -> None:
        fetch(self.standby, END_WORKER)
        deadline = time.monotonic() + SYNC_SECONDS
        while missing := self.missing():
            if time.monotonic() > deadline:
                raise Failure(f"PostgreSQL has not synchronized {', '.join(each.name for each in missing)}")
            self.request_sync()
            time.sleep(0.2)

    def request_sync(self) -> None:
        """The next worker may take ten seconds to start. Once it runs, this call is refused."""
        with contextlib.suppress(errors.ObjectNotInPrerequisiteState):
            fetch(self.standby, "select pg_sync_replication_slots()")

    def download_snapshot(self, slot: Slot) -> bool:
        return self.download(f"pg_logical/snapshots/{as_lsn(slot.restart_lsn).replace('/', '-')}.snap")

    def download_wal(self, names: list[str]) -> None:
        if names and len(names) * SEGMENT + RESERVE > shutil.disk_usage(WAL).free:
            raise Failure(f"not enough disk space for {len(names)} WAL files")
        # Newest first: older PostgreSQL versions assume that there is no gap after the oldest file.
        for name in reversed(names):
            if not self.download(f"pg_wal/{name}"):
                raise Failure(f"the primary no longer has the WAL file {name}")
            open(f"{WAL}/archive_status/{name}.done", "a", encoding="utf-8").close()

    def download(self, path: str) -> bool:
        """Copies a file from the primary's data directory to the same path here. Returns False if the primary has no such file."""
        temporary = f"{WAL}/xlogtemp.download"  # PostgreSQL removes xlogtemp.* after a crash
        try:
            with open(temporary, "wb") as file:
                while True:
                    read = "select pg_read_binary_file(%s, %s, %s, true)"
                    ((chunk,),) = fetch(self.primary, read, (path, file.tell(), CHUNK))
                    if chunk is None:
                        return False
                    if file.write(chunk) < CHUNK:
                        break
                file.flush()
                os.fsync(file.fileno())
            os.replace(temporary, f"{DATA}/{path}")
            return True
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.remove(temporary)


def absent(names: list[str]) -> list[str]:
    return [name for name in names if not os.path.exists(f"{WAL}/{name}")]


def fetch(connection: Any, query: str, values: tuple[Any, ...] | None = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(query, values)
        return cursor.fetchall()
