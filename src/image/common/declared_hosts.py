"""Recognizes a host that was removed from the cluster while it was down, and has started its old containers again.

Clients may still list that host. Its proxy must not forward them: the certificate no longer has its address, libpq
tries no further host after a mismatch, and its allow-list is outdated.
"""

from collections.abc import Collection
from ipaddress import ip_address, ip_network
from socket import AF_INET

import psutil

# What a node reports to such a host instead of its role.
UNDECLARED = "undeclared"

known_local: set[str] = set()  # proxies ask ten times a second


def is_declared(address: str, hosts: Collection[str] | None) -> bool:
    """Whether a peer belongs to the cluster, by the rule of pg_hba.conf. `hosts` is None in a single-host cluster."""
    return hosts is None or address in hosts or is_local(address)


def is_local(address: str) -> bool:
    if address not in known_local:
        own = [each for interface in psutil.net_if_addrs().values() for each in interface if each.family == AF_INET]
        if any(ip_address(address) in ip_network(f"{each.address}/{each.netmask}", strict=False) for each in own):
            known_local.add(address)
    return address in known_local
