"""Wrappers for how Patroni sets synchronous_standby_names, applied by `patches`.

While commits must wait and no standby is connected, Patroni writes `*`. PostgreSQL matches that to any WAL reader, so a CDC client would
acknowledge commits that no other node has. The server therefore gets the declared nodes instead, while Patroni still sees its `*`.
"""

import contextlib
import re
from collections.abc import Callable
from typing import Any

from bootstrap_election import declared_nodes
from patroni.dcs import slot_name_from_member_name
from patroni.postgresql.sync import parse_sync_standby_names

SETTING = "synchronous_standby_names"
# The first entry of a list that replaces `*`. No node can have this name.
MARK = '"any node"'


def write_standby_names(write: Callable[..., None], self: Any, configuration: Any = None) -> None:
    """Wraps `write_postgresql_conf`. Also makes logical WAL senders wait for the synchronous standbys, which Patroni
    would promote. A subscriber that is ahead of the next primary would skip as much of that primary's changes."""
    configuration = (configuration or self._server_parameters).copy()
    value, slots = configuration.get(SETTING) or "", []
    if "*" in value:
        names = [MARK]
        # Without the members file, Patroni still names each standby just after it connects.
        with contextlib.suppress(OSError, ValueError):
            names += [f'"{node}"' for node in declared_nodes(self._postgresql.scope)]
        # In quorum mode without members yet, Patroni writes `ANY None (*)`, which PostgreSQL rejects.
        configuration[SETTING] = value.replace("ANY None", "ANY 1").replace("*", ",".join(names))
    else:
        slots = sorted(map(slot_name_from_member_name, parse_sync_standby_names(value).members))
    configuration["synchronized_standby_slots"] = ",".join(slots)
    write(self, configuration)


def collapse_star(query: Callable[[Any], str], self: Any) -> str:
    """Wraps `Postgresql.synchronous_standby_names`, which reads the setting from the server."""
    return re.sub(f"{MARK}[^)]*", "*", query(self))
