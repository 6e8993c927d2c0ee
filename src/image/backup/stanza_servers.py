"""Connects from the backup container to the PostgreSQL servers of a stanza."""

import contextlib
import glob
import re
import socket
from typing import Any

import psycopg2
import yaml
from files import read_text
from programs import NO_TIMEOUTS, Failure
from wal import ARCHIVE_SLOT, SECOND_ARCHIVE_SLOT

CONFIG = "/etc/postgres-cluster"
# Whether this container has the second repository, and the slot that retains WAL for this container.
IS_SECOND = socket.gethostname() in ("backup-second", "backup-other-second")
SLOT = SECOND_ARCHIVE_SLOT if IS_SECOND else ARCHIVE_SLOT


class Unreachable(Failure):
    """No server responds, or not yet."""


def addresses(stanza: str) -> list[dict[str, str]]:
    """Host and port of each server of the stanza, from the nodes' configuration files."""
    found = []
    for path in sorted(glob.glob(f"{CONFIG}/*/node.yml")):
        server = yaml.safe_load(read_text(path))["postgresql"]
        if server["clone"]["stanza"] == stanza:
            host, port = server["connect_address"].rsplit(":", 1)
            found.append({"host": host, "port": port})
    return found


def connect(stanza: str, database: str, **overrides: str) -> Any:
    """Connects to the stanza's primary, unless `overrides` name another server. Raises Unreachable or Failure."""
    certificate, servers = f"{CONFIG}/tls/node.pem", addresses(stanza)
    options: dict[str, Any] = {
        **{key: ",".join(each[key] for each in servers) for key in ("host", "port")},
        "dbname": database,
        "user": "backup",
        "client_encoding": "UTF8",
        "target_session_attrs": "read-write",
        "connect_timeout": "10",
        "sslmode": "verify-full",
        "sslrootcert": f"{CONFIG}/tls/ca.crt",
        "sslcert": certificate,
        "sslkey": certificate,
        "options": f"{NO_TIMEOUTS} -c default_transaction_isolation=repeatable\\ read -c default_transaction_read_only=off -c lock_timeout=5s -c statement_timeout=300s -c search_path=",
    }
    try:
        return psycopg2.connect(**{**options, **overrides})
    except psycopg2.OperationalError as error:
        # In a new cluster, servers are still starting or have no roles yet. Any other FATAL error is permanent.
        refused = re.search(r"FATAL: +((?! |the database system is|role ).+)", str(error))
        if refused:
            raise Failure(refused[1]) from error
        raise Unreachable(f"unable to find primary: {error}".strip()) from error


def query_column(stanza: str, query: str, **overrides: str) -> list[Any]:
    with contextlib.closing(connect(stanza, "postgres", **overrides)) as connection:
        return first_column(connection, query)


def archive_timeout(stanza: str) -> str:
    """The pgBackRest option for how long to wait for archiving, and for a standby: a minute, and three seconds for each GB. A backlog of
    some minutes must not fail a backup that has taken hours."""
    (size,) = query_column(stanza, "select pg_tablespace_size('pg_default')")
    return f"--archive-timeout={min(60 + 3 * size // 10**9, 1500)}"  # below pgBackRest's db-timeout


def first_column(connection: Any, query: str) -> list[Any]:
    """Runs a query and returns its first column."""
    with connection.cursor() as cursor:
        cursor.execute(query)
        return [row[0] for row in cursor.fetchall()]


def start_times(stanza: str) -> dict[str, str]:
    """The postmaster start time of each server that responds, by host."""
    found = {}
    for address in addresses(stanza):
        with contextlib.suppress(Failure):
            overrides = {**address, "target_session_attrs": "any", "connect_timeout": "3"}
            (found[address["host"]],) = query_column(stanza, "select pg_postmaster_start_time()::text", **overrides)
    return found


def require_server(stanza: str) -> None:
    """Raises Unreachable if no server responds. pgBackRest would need a second per node to find that out."""
    try:
        connect(stanza, "postgres").close()
    except Unreachable as failure:
        if "FATAL:  role" not in str(failure):  # that server responds, but has no roles yet
            raise


def has_other_database(found: dict[str, Any]) -> bool:
    """Whether the stanza belongs to another system identifier. `stanza-create` checks that too, but only while no node is archiving."""
    (identifier,) = query_column(found["name"], "select system_identifier from pg_control_system()")
    return bool(found["db"][-1]["system-id"] != identifier)
