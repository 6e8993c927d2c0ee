"""Writes PgBouncer's HBA file for the stack key `allow`. PgBouncer has no `samenet`, and only the container knows its subnet."""

import ipaddress
import socket
from pathlib import Path

import psutil
from files import read_text

ALLOW_LIST = "/etc/postgres-cluster/allow.list"
HBA_FILE = Path("/tmp/pgbouncer_hba.conf")


def local_networks() -> list[str]:
    """The Docker networks of this container."""
    return [
        str(ipaddress.ip_interface(f"{each.address}/{each.netmask}").network)
        for interface, addresses in psutil.net_if_addrs().items()
        for each in addresses
        if interface != "lo" and each.family == socket.AF_INET
    ]


def write_access_rules() -> None:
    """Also without a list: PgBouncer may reload a configuration that names the file before this container is told of the change."""
    networks = [*read_text(ALLOW_LIST, absent="all").split(), *local_networks()]
    rules = [f"hostssl all all {each} scram-sha-256\n" for each in networks]
    draft = HBA_FILE.with_suffix(".new")
    draft.write_text("".join([*rules, "host all all all reject\n"]))
    draft.replace(HBA_FILE)
