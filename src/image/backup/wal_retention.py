"""Advances the archive slot on each node (see `archive_slot`) as WAL arrives in the repository."""

import contextlib
import functools
from collections.abc import Iterator
from typing import Any

import psycopg2
from archive_slot import SlotMissing, ensure_archive_slot, read_slot_state
from pgbackrest import push_file
from programs import Failure
from psycopg2 import errors, extras
from recovery_window import PrimaryState
from repository import archive_entries, archive_entries_since, raw_info, read_history
from stanza_servers import IS_SECOND, SLOT, Unreachable, addresses, connect, query_column
from wal import SEGMENT, as_lsn, is_wal_file, segment


def advance_archive_slots(stanza: str) -> PrimaryState | None:
    """Has the slot on each reachable node retain exactly the unarchived WAL. Returns the primary's state, if there is one. Raises Failure."""
    primary = None
    read_info = functools.cache(lambda: raw_info(stanza))
    for address in addresses(stanza):
        with contextlib.suppress(Unreachable), replicator(stanza, address) as cursor:
            ensure_archive_slot(cursor, SLOT)
            state = read_slot_state(cursor, SLOT)
            since, current = state.restart_lsn // SEGMENT, state.end // SEGMENT
            first = min(first_missing(read_info(), state.timeline, since), current) if since < current else since
            if first > since:
                cursor.execute(f"select pg_replication_slot_advance('{SLOT}', '{as_lsn(first * SEGMENT)}')")
            if state.is_primary:
                pending = (
                    next_to_archive(stanza, state.timeline, address) if first < current and not IS_SECOND else first
                )
                primary = PrimaryState(state.timeline, max(first, pending))
                if state.timeline > 1:
                    archive_history(read_info(), state.timeline, address)
    return primary


def next_to_archive(stanza: str, timeline: int, address: dict[str, str]) -> int:
    """The segment after the last one of this timeline that the primary has archived; 0 if there is none. It sends no
    earlier one again, even if that went to another repository or was dropped."""
    # pg_stat_archiver names only the last file, which may be an old `.partial`. The role `rewind` may list folders.
    names = query_column(stanza, "select pg_ls_dir('pg_wal/archive_status', true, false)", user="rewind", **address)
    done = [name[:24] for name in names if is_wal_file(name.removesuffix(".done"))]
    return max((segment(name) + 1 for name in done if int(name[:8], 16) == timeline), default=0)


def archive_history(stanza_info: dict[str, Any], timeline: int, address: dict[str, str]) -> None:
    """Archives a timeline's history file if it is missing. A repository created after the promotion never got it, and recovery needs it."""
    stanza = stanza_info["name"]
    if not stanza_info["archive"]:
        return
    if f"{timeline:08X}.history" not in archive_entries(stanza_info):
        parameters = {**address, "user": "replicator", "connection_factory": extras.PhysicalReplicationConnection}
        with contextlib.closing(connect(stanza, "postgres", target_session_attrs="any", **parameters)) as connection:
            cursor = connection.cursor()
            cursor.execute(f"TIMELINE_HISTORY {timeline}")
            ((name, content),) = cursor.fetchall()
        push_file(stanza, name, bytes(content) if isinstance(content, memoryview) else content.encode())


def first_missing(stanza_info: dict[str, Any], timeline: int, since: int) -> int:
    """The number of the first segment from `since` on that the repository lacks for a server on `timeline`."""
    if not stanza_info["archive"]:
        return since
    history = read_history(stanza_info, timeline)
    starts = [each["archive"]["start"] for each in stanza_info["backup"]]
    # WAL that was dropped before the newest backup will never arrive.
    since = max([since, *(segment(name) for name in starts if history.file(segment(name)) == name)])
    return history.first_missing(
        {name[:24] for name in archive_entries_since(stanza_info, since) if name[24:25] == "-"}, since
    )


@contextlib.contextmanager
def replicator(stanza: str, address: dict[str, str]) -> Iterator[Any]:
    """Yields a cursor on one server, as the role that may change slots."""
    parameters = {**address, "user": "replicator", "target_session_attrs": "any", "connect_timeout": "3"}
    with contextlib.closing(connect(stanza, "postgres", **parameters)) as connection:
        connection.autocommit = True
        try:
            yield connection.cursor()
        except (errors.UndefinedObject, errors.DuplicateObject, errors.ObjectInUse, SlotMissing) as error:
            # Another process has changed the slot. After a restore, Patroni drops it until `up` has applied the current settings.
            raise Unreachable(f"the archive slot on {address['host']} has just changed: {error}".strip()) from error
        except psycopg2.Error as error:
            raise Failure(f"cannot update the archive slot on {address['host']}: {error}".strip()) from error
