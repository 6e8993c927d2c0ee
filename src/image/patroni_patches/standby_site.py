"""Adapts Patroni's standby cluster: every node of the standby site streams from the primary itself, through a slot of its own.

Patroni would cascade through the standby leader. PostgreSQL cannot synchronize logical slots on a cascading standby, so CDC clients would
lose their slots if such a node were promoted.
"""

from collections.abc import Callable
from typing import Any

from patching import expect, wrap
from patroni.dcs import Cluster, RemoteMember, slot_name_from_member_name
from site_link import SiteLink
from site_topology import topology


def with_sender_timeout(format_dsn: Callable[[Any], str], parameters: Any) -> str:
    """A primary cannot shut down while a WAL sender has data for a broken link. By default that would take a minute."""
    is_remote_stream = "application_name" in parameters and parameters.get("host") in topology().remote_addresses
    return format_dsn(parameters) + (" options=--wal_sender_timeout=10s" if is_remote_stream else "")


class StandbySite:
    def __init__(self, link: SiteLink) -> None:
        self.link, self.ha, self.server = link, link.ha, link.server

    def apply(self) -> None:
        ha = self.ha
        expect(self.link.patroni.config, "_cache_needs_saving")
        wrap(ha, "get_remote_member", self.primary)
        wrap(
            ha,
            "_get_node_to_follow",
            lambda get, cluster: ha.get_remote_member() if ha.is_standby_cluster() else get(cluster),
        )
        wrap(ha, "reinitialize", self.reinitialize)
        wrap(self.server.config, "format_dsn", with_sender_timeout)
        wrap(Cluster, "get_replication_slots", self.slots)

    def primary(self, get: Callable[..., Any], member: Any = None) -> RemoteMember:
        data = {**get().data, "no_replication_slot": False, "primary_slot_name": self.server.name}
        data["conn_kwargs"] = {**data.get("conn_kwargs", {}), "dbname": self.server.database}
        return RemoteMember("the primary site", data)

    def slots(
        self, get: Callable[..., dict[str, Any]], cluster: Any, *arguments: Any, **options: Any
    ) -> dict[str, Any]:
        """The primary has a slot for each node of the other site, and the standbys of its own site keep copies for a failover."""
        if self.ha.is_standby_cluster():
            return {}
        is_primary = self.server.role in ("primary", "promoted")
        remote = {
            slot: {"type": "physical", "lsn": cluster.slots.get(slot, 0), "expected_active": is_primary}
            for slot in map(slot_name_from_member_name, topology().remote)
        }
        return get(cluster, *arguments, **options) | remote

    def clone_or_wait(self) -> str | None:
        """For a node without data. A database is created only on the first site, and only if the other site has none."""
        sites, cluster = topology(), self.ha.cluster
        if self.ha.is_standby_cluster():
            if not self.link.has_clone_source():
                return "waiting for the primary site"
            return self.reinitialize(lambda: None) or "cloning from the primary site"
        if sites.remote and cluster.is_unlocked() and cluster.initialize is None:
            if not (sites.is_first_site and any(each.is_empty for each in self.link.replies.values())):
                return "waiting for the other site, which may have data"
        return None

    def reinitialize(self, reinitialize: Callable[..., str | None], *arguments: Any, **options: Any) -> str | None:
        """Patroni would refuse to clone the standby leader, or any node of a site without one."""
        if not self.ha.is_standby_cluster():
            return reinitialize(*arguments, **options)
        if not self.link.has_clone_source():
            return "the primary site does not answer, and this node's data may be all that is left"

        def clone() -> Any:
            self.server.stop("immediate")
            return self.ha.clone(self.ha.get_remote_member(), "from the primary site")

        return self.ha._async_executor.try_run_async("reinitialize", clone)

    def keep_role_on_disk(self) -> None:
        """A clone or a rewind has copied the primary site's patroni.dynamic.json, from which Patroni would refill an empty etcd."""
        if self.ha.is_standby_cluster():
            self.link.patroni.config._cache_needs_saving = True
