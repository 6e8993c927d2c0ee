"""Keeps the physical replication slots of the cluster's nodes usable."""

import contextlib
import logging
import os
import time
from collections.abc import Callable, Mapping
from typing import Any

from bootstrap_election import declared_nodes
from patroni.dcs import slot_name_from_member_name

logger = logging.getLogger(__name__)


def retain_declared_slots(build: Callable[..., Any], self: Any, cluster: Any, slots: Any) -> list[str] | None:
    """Wraps `_build_retain_slots`, which lists the nodes whose slots are kept for `member_slots_ttl`."""
    # Patroni loads that list only when it takes the leader key. A primary that restarts before its lease expires
    # still has the key, and would drop the slots of all absent nodes.
    if not self._last_retain_slots:
        self._last_retain_slots = dict.fromkeys(cluster.status.retain_slots, time.time())
    kept = build(self, cluster, slots) or []
    # A node that is no longer declared will not return. An exception here would make the primary demote itself.
    with contextlib.suppress(OSError, ValueError):
        names = [slot_name_from_member_name(name) for name in declared_nodes(os.path.basename(self._base_path))]
        kept = [name for name in kept if name in names]
    return kept or None


INVALID = """select slot_name from pg_replication_slots
    where not pg_is_in_recovery() and slot_type = 'physical' and invalidation_reason is not null and slot_name = any(%s)"""
# In one statement, since the standby reconnects at once. If the WAL sender does not exit, the next HA cycle tries again.
RECREATE = """do $$ declare slot name := %s; begin
    for _ in 1..40 loop
        exit when (select pg_terminate_backend(active_pid) from pg_replication_slots where slot_name = slot) is null;
        perform pg_sleep(0.005);
    end loop;
    perform pg_drop_replication_slot(slot);
    perform pg_create_physical_replication_slot(slot, true);
end $$"""


def recreate_invalid_slots(server: Any, cluster: Any, other_site: Mapping[str, Any]) -> None:
    """Recreates the invalidated slot of a running standby, which may have caught up just in time. Such a slot never retains WAL again, and
    subscribers and CDC clients wait for it forever. The slot of an absent node is left alone: a new one would only retain more WAL."""
    if server.role == "primary" and server.state == "running":
        running = [each.name for each in cluster.members if each.state == "running"]
        running += [name for name, report in other_site.items() if report.position]
        for (slot,) in server.slots_handler._query(INVALID, [slot_name_from_member_name(name) for name in running]):
            server.slots_handler._query(RECREATE, slot)
            logger.warning("recreated the replication slot %s, which was invalidated", slot)
