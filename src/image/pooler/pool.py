#!/usr/bin/python3
"""The pooler container: runs PgBouncer, and an HAProxy between it and the nodes (see `pool.lua`). Serves metrics on waiting clients.

The optional argument names its folder of configuration files: `pool`, or `pool-ro` for the pooler of the standbys.
"""

import os
import resource
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from access_rules import write_access_rules
from metrics import Metric, render, serve_metrics
from reconnect import open_console, run_command, watch_session_defaults
from removed_host import await_declared

CONFIG = Path("/etc/postgres-cluster")
SHUTDOWN_TIMEOUT = 10  # seconds that open transactions get at shutdown
MAX_FILES = 20_000  # enough for all client and server connections
PORT = 8012

HELP = {
    "pool_waits_seconds": "Seconds that the oldest waiting client has waited for a server connection, by database and role.",
    "pool_waiting_clients": "Clients waiting for a server connection, by database and role.",
}


def raise_file_limit(wanted: int) -> int:
    """Raises the open file limit of this process and its children to `wanted`, or to the hard limit if that is lower. Returns the new
    limit."""
    _, allowed = resource.getrlimit(resource.RLIMIT_NOFILE)
    files = wanted if allowed == resource.RLIM_INFINITY else min(wanted, allowed)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, allowed))
    return files


def config_path(files: int, own: Path, name: str = "pool") -> Path:
    """The PgBouncer configuration to use. With a low file limit, writes one to `own` with a lower `max_client_conn`, so that surplus
    clients get an error instead of hanging."""
    declared = CONFIG / name / "pgbouncer.ini"
    if files >= MAX_FILES:
        return declared
    # The setting continues the last section of the included file. Naming that section again would reset it.
    own.write_text(f"%include {declared}\nmax_client_conn = {files // 2}\n")
    return own


def queue_metrics(pools: Sequence[Mapping[str, Any]]) -> list[Metric]:
    """Metrics on the clients that wait in PgBouncer, which PostgreSQL cannot see. Zeros if no client waits."""
    return [
        Metric(name, pool[column], {"database": pool["database"], "user": pool["user"]})
        for name, column in (("pool_waits_seconds", "maxwait"), ("pool_waiting_clients", "cl_waiting"))
        for pool in pools
        if pool["cl_waiting"]
    ] or [Metric(name, 0) for name in HELP]


def render_metrics() -> str:
    with open_console() as console:
        return render(queue_metrics(run_command(console, "show pools")), HELP)


def main(name: str = "pool") -> None:
    # Until PgBouncer runs, there is nothing to reload or to shut down.
    for each in (signal.SIGHUP, signal.SIGUSR2):
        signal.signal(each, lambda *_: None)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    await_declared(CONFIG / name / "haproxy.cfg")
    write_access_rules()
    proxy = subprocess.Popen(["haproxy", "-W", "-f", f"{CONFIG}/{name}/haproxy.cfg"])
    config = config_path(raise_file_limit(MAX_FILES), Path("/tmp/pgbouncer.ini"), name)
    pool = subprocess.Popen(["pgbouncer", config], env={**os.environ, "LD_PRELOAD": os.environ["SNI_LIBRARY"]})
    threading.Thread(target=serve_metrics, args=(PORT, render_metrics), daemon=True).start()
    threading.Thread(target=watch_session_defaults, daemon=True).start()

    def stop(_signum: int, _frame: object) -> None:
        pool.send_signal(signal.SIGINT)  # safe shutdown: PgBouncer rejects new transactions
        signal.alarm(SHUTDOWN_TIMEOUT)

    def reload(_signum: int, _frame: object) -> None:
        write_access_rules()
        pool.send_signal(signal.SIGHUP)

    for each in (signal.SIGTERM, signal.SIGINT):
        signal.signal(each, stop)
    signal.signal(signal.SIGALRM, lambda *_: pool.kill())
    signal.signal(signal.SIGHUP, reload)
    signal.signal(signal.SIGUSR2, lambda *_: proxy.send_signal(signal.SIGUSR2))
    # Neither process is useful without the other, so both exit together, and Docker restarts the container.
    while True:
        process, status = os.wait()
        if process in (proxy.pid, pool.pid):
            sys.exit(abs(os.waitstatus_to_exitcode(status)))


if __name__ == "__main__":
    main(*sys.argv[1:])
