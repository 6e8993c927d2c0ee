"""Runs the patched Patroni as a node of a scenario.

The patches expect a container for each node, with fixed paths and ports. Here all nodes share one, so each gets its own. The modules are
imported late because they copy each other's constants.
"""

import os
import socket
import sys
from collections.abc import Iterator
from http.client import HTTPConnection
from pathlib import Path
from types import SimpleNamespace
from typing import Any

# A node's role port follows its REST API's port, which on 127.0.0.1 is the REST API of the next node.
ROLE_ADDRESS = "127.0.0.2"


def override(name: str, value: Any) -> None:
    """Raises AttributeError if the image no longer has this name."""
    from unittest.mock import patch

    patch(name, value).start()


def use_own_paths(name: str, data: str, port: str) -> None:
    home = f"/tmp/{name}"
    for folder in (home, os.path.dirname(data)):
        os.makedirs(folder, exist_ok=True)
    os.environ.update(PGHOST="/tmp", PGPORT=port)
    override("wal_directory.WAL", f"{data}/pg_wal")
    override("wal_directory.local_history.__defaults__", (f"{data}/pg_wal",))
    override("node_metrics.HOME", home)
    override("upstream.Upstream.__init__.__defaults__", (f"{home}/upstream",))
    for module in ("hang_watchdog", "horizons"):
        override(f"{module}.SOCKET", f"/tmp/.s.PGSQL.{port}")


def use_own_role_port(port: int) -> None:
    sockets = SimpleNamespace(
        create_server=lambda _, backlog: socket.create_server((ROLE_ADDRESS, port), backlog=backlog),
        create_connection=lambda to, timeout: socket.create_connection((ROLE_ADDRESS, to[1]), timeout),
    )
    override("role_endpoint.socket", sockets)


def spare_other_wal_receivers(data: str) -> None:
    import psutil

    def own_processes() -> Iterator[psutil.Process]:
        return (each for each in psutil.process_iter(["cwd"]) if each.info["cwd"] == data)

    override("upstream.psutil", SimpleNamespace(process_iter=own_processes, NoSuchProcess=psutil.NoSuchProcess))


def main(config_file: str) -> None:
    import yaml
    from urllib3 import Timeout

    sys.path.append("/usr/local/lib/postgres-cluster")
    config = yaml.safe_load(Path(config_file).read_text())
    server = config["postgresql"]
    use_own_paths(Path(config_file).stem, server["data_dir"], server["listen"].split(":")[1])
    use_own_role_port(int(config["restapi"]["listen"].split(":")[1]) + 1)
    spare_other_wal_receivers(server["data_dir"])
    # The scenarios' etcd has no TLS, and their primary cluster sends no reports to the standby cluster.
    override("leader_keys.HTTPSConnection", lambda host, timeout, context: HTTPConnection(host, timeout=timeout))
    override("site_link.SiteLink.has_clone_source", lambda _: True)
    # Five times as long, like the scenarios' timeouts: an asynchronous election passes over a node whose TLS handshake is late.
    override("election.Timeout", lambda connect, read: Timeout(connect=5 * connect, read=read))
    if os.environ["PATCHES"] == "without slot_priority":
        override("slot_priority.SlotPriority.rank", lambda _self, _rank: None)

    import patches
    from node import start_server

    # Not `run_patroni`: it reads the configuration twice, and the first read removes the PATRONI_* variables.
    patches.apply(start_server)
    patches.program.main()


if __name__ == "__main__":
    main(sys.argv[1])
