#!/usr/bin/python3
"""Closes each of PgBouncer's server connections when its transaction ends: on request, and when the session defaults change."""

import contextlib
import os
import sys
import time
from typing import Any

import psycopg2

TIMEOUT = 5  # seconds to wait for server logins to finish
POLL_SECONDS = 10  # seconds

# Connects the same way as PgBouncer's password lookup.
TLS = "/etc/postgres-cluster/tls"
LOGIN = f"{TLS}/login.pem" if os.path.exists(f"{TLS}/login.pem") else f"{TLS}/node.pem"
PRIMARY = f"""host=127.0.0.1 user=postgres_cluster_pool dbname=postgres connect_timeout=5 options='-c search_path='
    sslmode=verify-full sslrootcert={TLS}/ca.crt sslcert={LOGIN} sslkey={LOGIN}"""
# The parameters that a server reports at login: the server-wide values, and those set for roles and databases.
SESSION_DEFAULTS = """select concat_ws(' ', whose, name, setting) from (
        select '' as whose, name, setting from pg_settings
        union all select setdatabase || ' ' || setrole, split_part(config, '=', 1), config from pg_db_role_setting, unnest(setconfig) config
    ) as found where lower(name) in ('client_encoding', 'datestyle', 'default_transaction_read_only', 'intervalstyle', 'server_version',
        'standard_conforming_strings', 'timezone') order by 1"""


def open_console() -> Any:
    """Connects to PgBouncer's admin console. Raises psycopg2.Error if PgBouncer is down, in which case this container is too."""
    console = psycopg2.connect(port=6432, user="pgbouncer", connect_timeout=3)
    console.autocommit = True
    return contextlib.closing(console)


def run_command(console: Any, text: str) -> list[dict[str, Any]]:
    cursor = console.cursor()
    cursor.execute(text)
    names = [each.name for each in cursor.description or []]
    return [dict(zip(names, row, strict=True)) for row in cursor] if names else []


def reconnect() -> bool:
    """Runs RECONNECT once no server login is in progress, and returns False on timeout. RECONNECT aborts such a login, which PgBouncer
    counts as failed: it then rejects all clients of that role until the next login succeeds."""
    deadline = time.monotonic() + TIMEOUT
    with open_console() as console:
        try:
            # Otherwise a busy pool would start another login between the check and the command. Connections in use are not affected.
            run_command(console, "set default_pool_size = 1")
            while any(pool["sv_login"] for pool in run_command(console, "show pools")):
                if time.monotonic() > deadline:
                    return False
                time.sleep(0.02)
            run_command(console, "reconnect")
        finally:
            run_command(console, "reload")
    return True


def read_session_defaults() -> Any:
    """Reads the session defaults from the primary. Raises psycopg2.Error."""
    with contextlib.closing(psycopg2.connect(PRIMARY)) as server, server.cursor() as cursor:
        cursor.execute(SESSION_DEFAULTS)
        return cursor.fetchall()


def reconnect_if_changed(known: Any) -> Any:
    """Reconnects if the session defaults differ from `known`. Returns the defaults that PgBouncer now uses."""
    current = read_session_defaults()
    return current if known in (None, current) or reconnect() else known


def watch_session_defaults() -> None:
    """PgBouncer caches the parameters of a role's first session, such as the time zone, and would set them for later clients forever."""
    known = None
    while True:
        with contextlib.suppress(psycopg2.Error):  # without a primary, nothing changes
            known = reconnect_if_changed(known)
        time.sleep(1 if known is None else POLL_SECONDS)


if __name__ == "__main__":
    if not reconnect():
        sys.exit(
            f"Nothing was changed: the pool has been waiting {TIMEOUT} s for a server login, and its clients would get errors."
            " Try again when `status` reports healthy. Each connection is closed within two minutes anyway."
        )
    print("Each server connection of the pool is closed when its transaction ends.")
