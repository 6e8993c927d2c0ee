"""Which node is on which site, in a cluster with two sites. `up` renders the file, and may add or remove it at any time."""

import contextlib
import json
import socket
from typing import NamedTuple

from files import read_text

FILE = "/etc/postgres-cluster/sites.json"


class Node(NamedTuple):
    site: str
    host: str
    port: int
    api: str


class Topology(NamedTuple):
    """As seen from this node. Empty with a single site."""

    local: dict[str, Node] = {}
    remote: dict[str, Node] = {}
    remote_addresses: frozenset[str] = frozenset()
    is_first_site: bool = True
    fencing: float | None = None  # seconds
    client_addresses: frozenset[str] = frozenset()


last = ("", Topology())


def topology() -> Topology:
    global last
    text = read_text(FILE, absent="{}")
    if text != last[0]:
        with contextlib.suppress(ValueError):  # `up` is writing the file
            last = text, parse(json.loads(text), socket.gethostname())
    return last[1]


def parse(config: dict, own_name: str) -> Topology:
    if not config:
        return Topology()
    nodes = {name: Node(**each) for name, each in config["nodes"].items()}
    if own_name not in nodes:  # `up` is about to remove this node
        return last[1]
    site = nodes[own_name].site
    return Topology(
        {name: each for name, each in nodes.items() if each.site == site},
        {name: each for name, each in nodes.items() if each.site != site},
        frozenset(address for address, each in config["hosts"].items() if each != site),
        config["first"] == site,
        config.get("fencing"),
        frozenset(config.get("clients", ())),
    )
