"""The replication slot that keeps unarchived WAL on every node, up to `max_slot_wal_keep_size`.

The backup container advances the slot (`wal_retention`). A new primary archives its WAL from the slot's position on (`archive_takeover`).
"""

import contextlib
import os
from typing import Any, NamedTuple

import psycopg2
from psycopg2 import extras
from wal import ARCHIVE_SLOT, SEGMENT, as_lsn, position
from wal_directory import WAL, local_history


def ensure_archive_slot(cursor: Any, slot: str = ARCHIVE_SLOT) -> bool:
    """Creates the slot if it is missing, or if it was invalidated and so retains nothing. Returns whether it was created."""
    cursor.execute(f"""select pg_drop_replication_slot(slot_name) from pg_replication_slots
        where slot_name = '{slot}' and wal_status = 'lost'""")
    cursor.execute(f"""select pg_create_physical_replication_slot('{slot}', true)
        where not exists (select from pg_replication_slots where slot_name = '{slot}')""")
    return cursor.rowcount > 0


class SlotMissing(Exception):
    """Another process has dropped the slot."""


class SlotState(NamedTuple):
    """A server's role, its slot's position, its timeline and the end of its WAL. Positions are in bytes."""

    is_primary: bool
    restart_lsn: int
    timeline: int
    end: int


def read_slot_state(cursor: Any, slot: str = ARCHIVE_SLOT) -> SlotState:
    cursor.execute(f"""select not pg_is_in_recovery(), restart_lsn,
        case when pg_is_in_recovery() then (select timeline_id from pg_control_checkpoint())
            else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end,
        case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end
        from pg_replication_slots where slot_name = '{slot}'""")
    if not cursor.rowcount:
        raise SlotMissing(f"there is no slot {slot}")
    ((is_primary, restart_lsn, timeline, end),) = cursor.fetchall()
    return SlotState(is_primary, position(restart_lsn), timeline, position(end))


def retain_all_wal(state: SlotState) -> None:
    """Moves a new slot back to the oldest WAL on this node. After a clone or a rewind, only the backup container knows what is archived."""
    oldest = local_history(state.timeline).contiguous_since(os.listdir(WAL), state.end // SEGMENT)
    # A slot starts at the last checkpoint, but moves to any position that its client reports.
    options = {"user": "postgres", "connection_factory": extras.PhysicalReplicationConnection}
    with contextlib.closing(psycopg2.connect(**options)) as reader, reader.cursor() as stream:
        stream.start_replication(slot_name=ARCHIVE_SLOT, start_lsn=as_lsn(state.end))
        stream.send_feedback(flush_lsn=oldest * SEGMENT, force=True)
