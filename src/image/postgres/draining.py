"""Drains the pooler's connections from a primary that is about to stop.

The primary stops reporting its role, so the pooler disconnects (see `pool.lua`): each server connection closes when its transaction ends,
and the next transaction waits for the new primary. Long transactions get some time before that, while clients are still served.

As a program, `draining.py SECONDS` waits up to SECONDS for long transactions to end, and prints those that remain.
"""

import contextlib
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

import psycopg2
from files import read_text
from local_server import children, connect_local
from site_topology import topology

# Seconds. A node that shuts down does not renew its lease, which lasts 20 s.
TIMEOUT, LONG_TRANSACTION = 5, 0.5
# Seconds after the role is withdrawn in which a connection may still arrive from a proxy that has just seen `primary`.
LATE_CONNECT = 0.15
LATE_CONNECT_ACROSS_SITES = 0.35

# Only the pooler logs in with a certificate as other roles than these.
POOLED = """select coalesce(extract(epoch from clock_timestamp() - xact_start), 0),
        format('pid %s of %s%s, since %s s: %s', pid, usename, ' (' || nullif(application_name, '') || ')',
            extract(epoch from clock_timestamp() - xact_start)::int, left(regexp_replace(query, '\\s+', ' ', 'g'), 60)), usename
    from pg_stat_activity join pg_stat_ssl using (pid)
    where backend_type = 'client backend' and client_dn in ('/CN=node', '/CN=client-pooler')
        and usename <> all ('{replicator,rewind,subscriber,backup}')"""

# The roles in session mode, or `*` for all. Their clients keep their server connections, so waiting for those would be in vain.
SESSION_ROLES = "/etc/postgres-cluster/pool/session-roles"

# The pooler's role for password lookups. The pooler would keep such a connection open for a third of a second.
AUTH_USER = "postgres_cluster_pool"
END_AUTH_SESSIONS = (
    f"select pg_terminate_backend(pid) from pg_stat_activity where usename = '{AUTH_USER}' and state = 'idle'"
)

# Set while a stopping primary still accepts new transactions (see `role_endpoint`).
still_primary = threading.Event()


def pooled_sessions(cursor: Any, minimum: float = 0) -> list[str]:
    """Describes the pooler's sessions in transaction mode whose transaction is at least `minimum` seconds old; all by default."""
    cursor.execute(POOLED)
    kept = set(read_text(SESSION_ROLES, absent="").split())
    return [session for age, session, role in cursor.fetchall() if age >= minimum and not kept & {role, "*"}]


def logging_in(server: Any) -> list[str]:
    """The process titles of connections that are not in pg_stat_activity yet."""
    return [title for _, title in children(server) if title.endswith((") startup", ") authentication"))]


def wait_until_empty(
    seconds: float, find: Callable[[], list[str]], minimum: float = 0, pause: float = 0.05
) -> list[str]:
    """Polls `find` until it returns nothing, for at least `minimum` and at most `seconds`. Returns the last result."""
    started = time.monotonic()
    while True:
        found, waited = find(), time.monotonic() - started
        if waited >= (seconds if found else minimum):
            return found
        time.sleep(pause)


def write_checkpoint(cursor: Any) -> None:
    """Flushes dirty buffers now, rather than during the shutdown while clients wait. Even a checkpoint that times out makes progress."""
    cursor.execute(f"set statement_timeout = '{TIMEOUT}s'")
    with contextlib.suppress(psycopg2.Error):
        cursor.execute("checkpoint")
    cursor.execute("reset statement_timeout")


def drain(cursor: Any, server: Any) -> None:
    started = time.monotonic()
    write_checkpoint(cursor)
    wait_until_empty(TIMEOUT - (time.monotonic() - started), lambda: pooled_sessions(cursor, LONG_TRANSACTION))
    still_primary.clear()

    def remaining() -> list[str]:
        found = pooled_sessions(cursor) or logging_in(server)
        if found and all(f" of {AUTH_USER}" in each for each in found):
            cursor.execute(END_AUTH_SESSIONS)
        return found

    if wait_until_empty(TIMEOUT, remaining, LATE_CONNECT_ACROSS_SITES if topology().remote else LATE_CONNECT, 0.02):
        for session in pooled_sessions(cursor, 0.001):
            print(f"pool: the shutdown aborts an open transaction: {session}", flush=True)
    cursor.connection.close()


if __name__ == "__main__":
    session = connect_local().cursor()
    print("\n".join(wait_until_empty(float(sys.argv[1]), lambda: pooled_sessions(session, LONG_TRANSACTION))))
