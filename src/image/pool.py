#!/usr/bin/python3
"""Runs PgBouncer, and between it and the nodes a proxy of its own (see `pool.lua`). Tells Prometheus who waits."""

import contextlib
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import metrics
from metrics import Metric

CONFIG = Path("/etc/postgres-cluster/pool")
PATIENCE = 10  # seconds that transactions have to end before the pool does
FILES = 20_000  # as many as its clients and servers together can have open
PORT = 8012
LOOKS_EVERY = 10  # seconds

# As PgBouncer looks up passwords.
TLS = CONFIG.parent / "tls"
PRIMARY = f"""host=127.0.0.1 user=postgres_cluster_pool dbname=postgres connect_timeout=5 options='-c search_path='
    sslmode=verify-full sslrootcert={TLS}/ca.crt sslcert={TLS}/node.pem sslkey={TLS}/node.pem"""
# What a server tells a client that logs in: as it is for all, and as it is set for roles and databases.
BEGINNINGS = """select concat_ws(' ', whose, name, setting) from (
        select '' as whose, name, setting from pg_settings
        union all select setdatabase || ' ' || setrole, split_part(config, '=', 1), config from pg_db_role_setting, unnest(setconfig) config
    ) as found where lower(name) in ('client_encoding', 'datestyle', 'default_transaction_read_only', 'intervalstyle', 'server_version',
        'standard_conforming_strings', 'timezone') order by 1"""

MEANINGS = {
    "pool_waits_seconds": "For how long the first client in line has been waiting for a connection, by database and role.",
    "pool_waiting_clients": "Clients in that line.",
}


def open_files(most: int) -> int:
    """Lets this process and its children open as many files as they may, up to `most`. Returns how many that is."""
    _, allowed = resource.getrlimit(resource.RLIMIT_NOFILE)
    files = most if allowed == resource.RLIM_INFINITY else min(most, allowed)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, allowed))
    return files


def settings(files: int, own: Path) -> Path:
    """PgBouncer's. Where there are too few files for all the clients that it would take, it takes fewer, and says so to the next one.
    Otherwise that one would wait without a word."""
    declared = CONFIG / "pgbouncer.ini"
    if files >= FILES:
        return declared
    # It goes on with the last section of the declared ones. To name that again would take all of it back.
    own.write_text(f"%include {declared}\nmax_client_conn = {files // 2}\n")
    return own


def command(text: str) -> list[dict[str, Any]]:
    """At PgBouncer's console. Raises psycopg2.Error if PgBouncer does not answer: then neither does this container."""
    import psycopg2

    with contextlib.closing(psycopg2.connect(port=6432, user="pgbouncer", connect_timeout=3)) as console:
        console.autocommit = True
        cursor = console.cursor()
        cursor.execute(text)
        names = [each.name for each in cursor.description or []]
        return [dict(zip(names, row, strict=True)) for row in cursor] if names else []


def read_beginnings() -> Any:
    """Of the primary. Raises psycopg2.Error."""
    import psycopg2

    with contextlib.closing(psycopg2.connect(PRIMARY)) as server, server.cursor() as cursor:
        cursor.execute(BEGINNINGS)
        return cursor.fetchall()


def renew(known: Any) -> Any:
    """Has PgBouncer forget what sessions began with, if that is no longer as `known`. Returns what it goes by now."""
    now = read_beginnings()
    if known is not None and now != known:
        # That would end a login to a server that is under way, and the client for whom it is would get an error.
        if any(pool["sv_login"] for pool in command("show pools")):
            return known
        command("reconnect")
    return now


def follow_beginnings() -> None:
    """PgBouncer keeps what a role's first session began with, such as its time zone, and sets that for all later clients, for ever."""
    import psycopg2

    known = None
    while True:
        with contextlib.suppress(psycopg2.Error):  # without a primary, nothing changes
            known = renew(known)
        time.sleep(1 if known is None else LOOKS_EVERY)


def queues(pools: Sequence[Mapping[str, Any]]) -> list[Metric]:
    """The server has room and little to do, and knows nothing of those who stand in line before it. 0 if nobody does."""
    return [
        Metric(name, pool[column], {"database": pool["database"], "user": pool["user"]})
        for name, column in (("pool_waits_seconds", "maxwait"), ("pool_waiting_clients", "cl_waiting"))
        for pool in pools
        if pool["cl_waiting"]
    ] or [Metric(name, 0) for name in MEANINGS]


def main() -> None:
    proxy = subprocess.Popen(["haproxy", "-W", "-f", f"{CONFIG}/haproxy.cfg"])
    pool = subprocess.Popen(["pgbouncer", settings(open_files(FILES), Path("/tmp/pgbouncer.ini"))])
    tell = lambda: metrics.render(queues(command("show pools")), MEANINGS)
    threading.Thread(target=metrics.tell, args=(PORT, tell), daemon=True).start()
    threading.Thread(target=follow_beginnings, daemon=True).start()

    def stop(_signum, _frame):
        pool.send_signal(signal.SIGINT)  # it turns new transactions away
        signal.alarm(PATIENCE)

    for each in (signal.SIGTERM, signal.SIGINT):
        signal.signal(each, stop)
    signal.signal(signal.SIGALRM, lambda *_: pool.kill())
    signal.signal(signal.SIGHUP, lambda *_: pool.send_signal(signal.SIGHUP))
    signal.signal(signal.SIGUSR2, lambda *_: proxy.send_signal(signal.SIGUSR2))
    # Neither is of any use without the other, so both end together, and Docker starts them again.
    while True:
        process, status = os.wait()
        if process in (proxy.pid, pool.pid):
            sys.exit(abs(os.waitstatus_to_exitcode(status)))


if __name__ == "__main__":
    main()
