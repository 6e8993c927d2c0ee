"""Prefers, in an election, the standby that has copies of the logical slots of subscribers and CDC clients.

An old primary or a new node has no copies until `slot_sync` has made them, and promoting it would lose the slots. Among nodes with the same
WAL, Patroni elects the one with the highest `failover_priority`, which is set here from the number of copies.
"""

import time
from typing import Any

# Seconds without a leader after which a node stops yielding: the preferred node may respond, yet be unable to take over.
YIELD_SECONDS = 5
TOP_RANK = 10_000

COPIES = """select count(*) from pg_replication_slots
    where synced and not temporary and invalidation_reason is null"""

# A demoted primary keeps its own slots, which prevent it from synchronizing those of the new primary (patroni#3493).
DROP_STALE = """select case when not active then pg_drop_replication_slot(slot_name) end from pg_replication_slots
    where pg_is_in_recovery() and slot_type = 'logical' and failover and not synced"""


class SlotPriority:
    def __init__(self, patroni: Any) -> None:
        self.patroni = patroni
        self.server = patroni.postgresql
        self.leader_seen_at = time.monotonic()
        # The postmaster known to have no stale slots. Only a primary gets any, and it becomes a standby only by a restart.
        self.cleaned_postmaster = None

    def update(self, cluster: Any) -> None:
        leader = cluster.leader and cluster.leader.name
        config = cluster.config.data if cluster.config else {}
        if "standby_cluster" in config and "handover" not in config.get("site", {}):
            leader = "the primary site"
        if leader:
            self.leader_seen_at = time.monotonic()
        if leader == self.server.name:
            self.rank(0)
        elif self.server.state == "running":
            self.count_copies(leader)

    def count_copies(self, leader: str | None) -> None:
        query, process = self.server.slots_handler._query, self.server._postmaster_proc
        # A restarting primary is briefly a standby too, but then no other node holds the leader key.
        if leader and process is not self.cleaned_postmaster:
            self.cleaned_postmaster = None if query(DROP_STALE) else process
        self.rank(TOP_RANK if time.monotonic() - self.leader_seen_at > YIELD_SECONDS else query(COPIES)[0][0])

    def rank(self, rank: int) -> None:
        """Sets the `failover_priority` tag. Without the tag, a node has priority 1."""
        if rank:
            self.patroni.tags["failover_priority"] = 1 + rank
        else:
            self.patroni.tags.pop("failover_priority", None)
