"""Copies the primary's completed WAL files to the second repository, independently of `archive_command` (ADR 0099)."""

import contextlib
import functools
import io
import os
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from attempts import read_state, write_state
from direct_access import require_reachable
from pgbackrest import background_processes, push_file
from programs import Failure
from psycopg2 import extensions
from repository import raw_info
from stanza_servers import SLOT, connect, first_column
from timeline_conflict import Conflict, read_conflict, write_conflict
from wal import SEGMENT, History, position
from wal_retention import first_missing

COPY_HEADER, COPY_TRAILER = 25, 2  # the bytes around a single value in COPY's binary format
QUERY_TIMEOUT, FETCH_TIMEOUT = 20, 240  # seconds


class TimedCursor(extensions.cursor):
    """Closes the connection if a statement takes too long. A frozen server applies no timeout, and its kernel still acknowledges packets."""

    @contextlib.contextmanager
    def deadline(self, seconds: float) -> Iterator[None]:
        with socket.socket(fileno=os.dup(self.connection.fileno())) as duplicate:
            timer = threading.Timer(seconds, duplicate.shutdown, [socket.SHUT_RDWR])
            timer.start()
            try:
                yield
            finally:
                timer.cancel()

    def execute(self, *arguments: Any) -> None:
        with self.deadline(QUERY_TIMEOUT):
            super().execute(*arguments)

    def copy_expert(self, *arguments: Any) -> None:
        with self.deadline(FETCH_TIMEOUT):
            super().copy_expert(*arguments)


def connect_reader(stanza: str, **address: str) -> Any:
    """The role `rewind` may read the files of the data directory."""
    options = {"user": "rewind", "application_name": "second repository", "tcp_user_timeout": "10000"}
    connection = connect(stanza, "postgres", **options, **address)
    connection.autocommit, connection.cursor_factory = True, TimedCursor
    return connection


def fetch(connection: Any, name: str) -> bytes:
    """A file of pg_wal, without the zeros at its end."""
    output = io.BytesIO()
    query = rf"copy (select rtrim(pg_read_binary_file('pg_wal/{name}'), E'\\000')) to stdout (format binary)"
    connection.cursor().copy_expert(query, output)
    return output.getvalue()[COPY_HEADER:-COPY_TRAILER]


def copy_file(stanza: str, primary: Any, timeline: int, name: str) -> None:
    """`primary`: a connection to the server that has the file."""
    with contextlib.closing(connect_reader(stanza, host=primary.info.host, port=str(primary.info.port))) as connection:
        content = fetch(connection, name)
    try:
        push_file(stanza, name, content if name.endswith(".history") else content.ljust(SEGMENT, b"\0"))
    except Failure as failure:
        if "[045]" not in str(failure):  # a different file of the same name
            raise
        if int(name[:8], 16) == timeline:  # see `can_skip` for earlier timelines
            write_conflict(stanza, read_conflict(stanza) or Conflict(timeline, int(time.time())))
            raise


class WalCopy:
    def __init__(self, stanza: str) -> None:
        self.stanza = stanza
        self.connection: Any = None
        self.history, self.next = History(0), 0
        self.caught_up_at = time.monotonic()
        write_state(f"{stanza}.copy", at=self.caught_up_at)

    def run(self) -> None:
        """Copies what is complete by now, and records how far behind the repository is."""
        started, fault = time.monotonic(), None
        try:
            self.copy_completed()
            self.caught_up_at = started
        except Exception as error:  # every error must be recorded, and the work repeated
            fault = str(error).strip()
            if self.connection:
                self.connection.close()
            self.connection = None
            if fault != read_state(f"{self.stanza}.copy").get("fault"):
                print(f"{self.stanza}: cannot copy WAL: {fault}", flush=True)
        write_state(f"{self.stanza}.copy", at=self.caught_up_at, fault=fault)

    def copy_completed(self) -> None:
        if self.connection is None:
            self.connection = connect_reader(self.stanza)
            self.find_start()
        end = self.current_segment()
        if self.next >= end:
            return
        require_reachable(self.stanza)
        copy = functools.partial(copy_file, self.stanza, self.connection, self.history.timeline)
        with ThreadPoolExecutor(max(2, background_processes())) as pool:
            for _ in pool.map(copy, map(self.history.file, range(self.next, end))):
                self.next += 1

    def current_segment(self) -> int:
        return position(first_column(self.connection, "select pg_current_wal_flush_lsn()")[0]) // SEGMENT

    def find_start(self) -> None:
        """A primary keeps its timeline for as long as a connection to it lasts."""
        require_reachable(self.stanza)
        (name,) = first_column(self.connection, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)")
        timeline, found = int(name, 16), raw_info(self.stanza)
        self.history = History(timeline)
        if timeline > 1:
            self.history = History.read(timeline, fetch(self.connection, f"{name}.history").decode(errors="replace"))
            copy_file(self.stanza, self.connection, timeline, f"{name}.history")
        current = self.current_segment()
        names = set(first_column(self.connection, "select pg_ls_dir('pg_wal', true, false)"))
        since = self.history.contiguous_since(names, current)
        if not found["backup"]:  # the first backup needs nothing from before the slot
            slot = first_column(
                self.connection,
                f"select restart_lsn from pg_replication_slots where slot_name = '{SLOT}' and restart_lsn is not null",
            )
            since = max(since, position(slot[0]) // SEGMENT) if slot else current
        self.next = min(first_missing(found, timeline, since), current)


def describe_copy(stanza: str) -> dict[str, Any]:
    """For `backup list`. Empty for the first repository."""
    state = read_state(f"{stanza}.copy")
    return {"copy": {"lag": time.monotonic() - state["at"], "fault": state.get("fault")}} if state else {}
