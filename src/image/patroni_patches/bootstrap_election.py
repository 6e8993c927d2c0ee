"""Chooses the primary when etcd has no record of the cluster, because it is new or has lost its data.

Patroni would take the first node to arrive: it would run initdb although other nodes have data, or promote a node that was down for days.
Here each declared node first reports its data, and the node with the most WAL is elected:

- No database is created while any node has data, or has not reported.
- No standby is promoted until enough nodes have reported that one of them has every acknowledged commit.
- A running primary stays: its lease, which etcd has lost, kept all others from promoting. So a standby that still streams from a primary is
  not promoted, however late that primary responds.

After a power failure that etcd survives, the previous primary restarts before a standby may take over, if only it can have the last
commits. In quorum mode standbys have them too, and are faster.
"""

import json
import logging
import os
import time
from collections.abc import Callable
from typing import Any

from files import read_text
from outdated_data import OutdatedData
from patroni import global_config
from patroni.dcs import Cluster
from site_topology import topology

MEMBERS = "/etc/postgres-cluster/members.json"
# How long to wait even for a node that is not required: all may be starting at once, and the previous primary may have extra WAL.
GRACE_SECONDS = 10
logger = logging.getLogger(__name__)


def declared_nodes(scope: str) -> list[str]:
    """The declared nodes of a Patroni cluster on this site; empty if the whole cluster is being removed."""
    remote = topology().remote
    return [name for name in json.loads(read_text(MEMBERS)).get(scope, []) if name not in remote]


def has_history(cluster: Cluster) -> bool:
    """Whether etcd has a record of this cluster. The first primary writes it, and it is never deleted."""
    return cluster.status.last_lsn > 0


class BootstrapElection:
    def __init__(self, patroni: Any) -> None:
        self.patroni = patroni
        self.data = OutdatedData(patroni)
        self.ha = patroni.ha
        self.name = patroni.postgresql.name
        self.was_leader = False
        self.has_run = False
        self.missing: list[str] = []
        self.since: float | None = None

    def load_cluster(self, load: Callable[[], None]) -> None:
        was_leader = self.ha.is_leader()
        load()
        self.data.update()
        self.data.release_leader_key(load)
        self.was_leader = was_leader
        if has_history(self.ha.cluster):
            self.missing, self.since = [], None

    def is_elected(self, is_healthiest: Callable[[], bool]) -> bool:
        has_won = is_healthiest() if self.is_patronis_decision() else self.has_most_wal()
        return has_won and self.data.may_lead()

    def is_by_quorum(self) -> bool:
        """Whether the votes of an election would now prove that the winner has every acknowledged commit."""
        return self.ha.sync_mode_is_active() if self.is_patronis_decision() else global_config.is_quorum_commit_mode

    def is_failover_allowed(self) -> bool:
        return self.has_run or self.ha.is_synchronous_mode()

    def touch_member(self, touch: Callable[[dict[str, Any]], bool], data: dict[str, Any]) -> bool:
        """Publishes whether this node has data, and which nodes it waits for. `patronictl list` shows the latter as a tag."""
        self.has_run = self.has_run or data["state"] == "running"
        if data.get("replication_state") == "streaming":
            self.data.ignore_archive()  # the primary has compared its own data
        waits = {"waits_for": ", ".join(self.missing)} if self.missing else {}
        tags = {**data.get("tags", {}), **waits}
        server = self.patroni.postgresql
        # Patroni takes a directory that it may not enter for an empty one.
        has_data = not os.access(os.path.dirname(server.data_dir), os.X_OK) or not server.data_directory_empty()
        return touch({**data, "has_data": has_data, **({"tags": tags} if tags else {})})

    def is_patronis_decision(self) -> bool:
        """Whether Patroni's own election applies: it has the history that it needs, or an operator has intervened."""
        cluster = self.ha.cluster
        if self.ha.is_standby_cluster():  # its leader is not promoted
            return True
        return has_history(cluster) or self.was_leader or self.ha.is_paused() or bool(cluster.failover)

    def reason_to_delay_initdb(self) -> str | None:
        """None if this node may bootstrap. A database is created only if no node has one, and by the first declared node."""
        cluster = self.ha.cluster
        if cluster.initialize is not None or not cluster.is_unlocked():
            return None
        names = declared_nodes(self.patroni.config["scope"])
        reported = {member.name: member.data.get("has_data") for member in cluster.members}
        with_data = [name for name in names if reported.get(name)]
        self.missing = with_data or [name for name in names if name not in reported]
        if not self.missing and self.name != names[0]:
            self.missing = names[:1]
        return f"waits for {', '.join(self.missing)}" if self.missing else None

    def has_most_wal(self) -> bool:
        if self.patroni.postgresql.replication_state() == "streaming":
            return False
        names = declared_nodes(self.patroni.config["scope"])
        members = {member.name: member for member in self.ha.cluster.members if member.name in names}
        with_data = [member for name, member in members.items() if name != self.name and member.data.get("has_data")]
        extents = {self.name: self.wal_extent()}
        for status in self.ha.fetch_nodes_statuses(with_data):
            if status.reachable and status.timeline:
                extents[status.member.name] = (status.timeline, status.in_recovery is False, status.wal_position)
        empty = [name for name, member in members.items() if not member.data.get("has_data")]
        missing = [name for name in names if name not in extents and name not in empty]
        # A node without data may have acknowledged commits before its clone began, so it stands in for no other node.
        too_many = len(missing) + len(empty) > self.tolerated_missing()
        self.missing = missing if missing and (too_many or self.is_in_grace_period()) else []
        if self.missing:
            logger.info(
                "bootstrap election: etcd has no leader, waiting for %s, which may have newer data", ", ".join(missing)
            )
            return False
        return extents[self.name] == max(extents.values())

    def is_in_grace_period(self) -> bool:
        self.since = self.since or time.monotonic()
        return time.monotonic() < self.since + GRACE_SECONDS

    def wal_extent(self) -> tuple[int, bool, int]:
        """A sort key for how much WAL this server has. On the same timeline, no standby is ahead of a primary."""
        server = self.patroni.postgresql
        primary = server.is_primary()
        timeline = server.get_primary_timeline() if primary else server.replica_cached_timeline(None)
        return timeline or 0, primary, server.last_operation()

    def tolerated_missing(self) -> int:
        """How many nodes may be missing. In strict quorum mode, an acknowledged commit is on at least two nodes."""
        return global_config.min_synchronous_nodes if global_config.is_quorum_commit_mode else 0
