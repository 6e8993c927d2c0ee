"""Asks another server for its WAL and its history, through the replication protocol."""

import contextlib
import select
from typing import Any, NamedTuple

import psycopg2
from programs import Failure, run
from psycopg2 import extras
from wal import History, position

UNDEFINED_FILE = "58P01"


class SystemState(NamedTuple):
    identifier: str
    history: History
    flushed: int


def replication_command(server: str, command: str) -> list[str]:
    """Returns the fields of the command's result. `server` is a connection string."""
    output = run("psql", "-XAt", f"{server} replication=true", "-c", command, timeout=10)
    # Only the content of a history file has users' text, the names of restore points. It is the last field.
    return output.rstrip("\n").split("|", 1 if command.startswith("TIMELINE_HISTORY") else -1)


def identify_system(server: str) -> SystemState:
    identifier, timeline, flushed, _database = replication_command(server, "IDENTIFY_SYSTEM")
    text = replication_command(server, f"TIMELINE_HISTORY {timeline}")[1] if int(timeline) > 1 else ""
    return SystemState(identifier, History.read(int(timeline), text), position(flushed))


def read_wal(timeline: int, start: int, timeout: float, **server: Any) -> bytes | None:
    """The first bytes that the server sends from that position on, or None if it has removed that WAL. Raises Failure
    for any other error, and if nothing arrives within `timeout` seconds. `server`: arguments of `psycopg2.connect`."""
    parameters = {**server, "connect_timeout": 3, "connection_factory": extras.PhysicalReplicationConnection}
    try:
        with contextlib.closing(psycopg2.connect(**parameters)) as connection:
            stream = connection.cursor()
            stream.start_replication(start_lsn=start, timeline=timeline)
            while not (message := stream.read_message()):
                if not select.select([stream], [], [], timeout)[0]:
                    raise Failure(f"no WAL arrived within {timeout} s")
            return message.payload
    except psycopg2.Error as error:
        if error.pgcode == UNDEFINED_FILE:
            return None
        raise Failure(str(error).strip()) from error
