"""Keeps the pooler of a removed host from starting (see `declared_hosts`), so that clients try their next host."""

import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TIMEOUT, INTERVAL = 0.5, 0.5  # seconds


def fetch_role(address: tuple[str, int]) -> str:
    """Empty if the node does not respond, or has no role."""
    try:
        with socket.create_connection(address, timeout=TIMEOUT) as connection:
            return connection.recv(100).decode(errors="replace").partition(" ")[0]
    except OSError:
        return ""


def fetch_roles(haproxy_config: Path) -> set[str]:
    """Empty in a single-host cluster, whose `server` lines have no role port."""
    found = re.findall(r"^ *server \S+ (\S+):\d+ port (\d+)", haproxy_config.read_text(), re.MULTILINE)
    with ThreadPoolExecutor() as pool:
        return set(pool.map(fetch_role, {(host, int(port)) for host, port in found}))


def await_declared(haproxy_config: Path) -> None:
    """If a node rejects this host, waits until a primary accepts it."""
    roles = fetch_roles(haproxy_config)
    if "undeclared" not in roles or "primary" in roles:
        return
    print("refusing clients: this host's address is not in `hosts`", flush=True)
    while "primary" not in fetch_roles(haproxy_config):
        time.sleep(INTERVAL)
