"""Maintains the archive slot (see `archive_slot`) on this node, and has a new primary archive the WAL that the old one did not."""

import contextlib
import os
import signal
import threading
import time
from typing import Any

import psycopg2
from archive_slot import SlotMissing, ensure_archive_slot, read_slot_state, retain_all_wal
from local_server import connect_local, signal_archiver
from wal import ARCHIVE_SLOT, SECOND_ARCHIVE_SLOT, SEGMENT
from wal_directory import mark_inherited_ready

DROP = "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = any(%s) and not active"


class ArchiveTakeover:
    """Runs after each start and role change, in a thread. A Patroni callback script would take a tenth of a second of CPU time to start,
    just when clients wait for the new primary. A role change that is still being handled is abandoned when the next one arrives."""

    timeout = 300  # seconds for a promotion to complete

    def __init__(self, server: Any) -> None:
        self.server = server
        self.changes = 0
        self.unused_slots: list[str] = []

    def drop_unused_slot(self, cluster: Any) -> None:
        """Drops the slot of a repository that is not declared, since nothing advances it. Patroni would drop only slots that existed when
        it last listed them."""
        if cluster.config:
            used = {each.get("name") for each in cluster.config.data.get("ignore_slots", [])}
            self.unused_slots = [each for each in (ARCHIVE_SLOT, SECOND_ARCHIVE_SLOT) if each not in used]
        present = [each for each in self.unused_slots if os.path.exists(f"{self.server.data_dir}/pg_replslot/{each}")]
        if present and self.server.state == "running":
            self.server.slots_handler._query(DROP, present)

    def on_event(self, event: str) -> None:
        if event in ("on_start", "on_role_change") and not self.server.bootstrapping:
            self.changes += 1
            threading.Thread(target=self.take_over, args=(self.changes,), daemon=True).start()

    def take_over(self, change: int) -> None:
        """Creates the slot, and on a primary queues the inherited WAL: PostgreSQL treats WAL that a standby has received as archived."""
        is_primary = self.server.role in ("primary", "promoted")
        try:
            server = self.await_server(is_primary, change)
            if not server:
                return
            with contextlib.closing(server), server.cursor() as cursor:
                if ARCHIVE_SLOT in self.unused_slots:
                    return
                if ensure_archive_slot(cursor):
                    retain_all_wal(read_slot_state(cursor))
                if is_primary:
                    state = read_slot_state(cursor)
                    mark_inherited_ready(state.timeline, state.restart_lsn // SEGMENT)
                    # The archiver checks for queued files on any signal, and otherwise once a minute.
                    signal_archiver(self.server.is_running(), signal.SIGHUP)
        except (psycopg2.Error, OSError, SlotMissing) as error:
            # Without backups, the HA loop may have found out only now that the slot is unused, and have dropped it.
            if ARCHIVE_SLOT not in self.unused_slots:
                print(
                    f"cannot set up the archive slot, so this node may not retain unarchived WAL: {error}", flush=True
                )

    def await_server(self, is_primary: bool, change: int) -> Any:
        """Returns a connection once the server has its new role, which Patroni announces early. None if the role has changed again."""
        deadline, reason = time.monotonic() + self.timeout, "the server is still in recovery"
        while True:
            time.sleep(1)  # leaves the processor to the clients of a new primary
            if change != self.changes:
                return None
            try:
                server = connect_local()
                with server.cursor() as cursor:
                    cursor.execute("select pg_is_in_recovery()")
                    if not is_primary or cursor.fetchone() == (False,):
                        return server
                server.close()
            except psycopg2.OperationalError as error:
                reason = str(error).strip()
            if time.monotonic() > deadline:
                raise psycopg2.OperationalError(reason)
