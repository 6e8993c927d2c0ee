"""Exchanges reports with the nodes of the other site over Patroni's REST API, and changes this site's state as `site_rule` decides.

The leader of the primary site sends its report to every node of the other site, and each replies with its own.
"""

import contextlib
import http.client
import json
import logging
import threading
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import certificate
import site_rule as rule
from drained_hosts import drained_containers
from patroni import psycopg
from patroni.exceptions import PatroniException
from site_lag import SiteLag
from site_rule import Knowledge, Report
from site_topology import Node, topology

INTERVAL, TIMEOUT = 2, 3  # seconds
# After so many seconds without contact, the link counts as broken.
MAX_SILENCE = 10
POSITION = """select not pg_is_in_recovery(),
    case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end - '0/0'"""
SENDER = "select (select sender_host from pg_stat_wal_receiver) where pg_is_in_recovery()"

logger = logging.getLogger(__name__)


def post_report(node: Node, report: Report) -> Report | None:
    """None if the node's host is reachable, but the node is down or has no state to report. Raises OSError otherwise."""
    connection = http.client.HTTPSConnection(node.api, timeout=TIMEOUT, context=certificate.client_context())
    with contextlib.closing(connection), contextlib.suppress(ConnectionError, http.client.HTTPException):
        connection.request("POST", "/site", json.dumps(report._asdict()))
        response = connection.getresponse()
        return parse_report(json.load(response)) if response.status == 200 else None
    return None


def parse_report(fields: Mapping[str, Any]) -> Report:
    """Ignores the fields that a later release adds."""
    return Report(**{name: value for name, value in fields.items() if name in Report._fields})


class SiteLink:
    def __init__(self, patroni: Any) -> None:
        self.patroni, self.ha, self.dcs, self.server = patroni, patroni.ha, patroni.dcs, patroni.postgresql
        self.known = Knowledge()
        self.replies: dict[str, Report] = {}  # of the last exchange
        self.reached_at = float("-inf")  # when an exchange last reached a host of the other site
        self.heard_at = time.monotonic()  # when the leader of the primary site last reported to this node
        self.followed_at = float("-inf")  # when a primary that this site follows last reported to this node
        self.primary_position = 0
        self.lag = SiteLag()
        self.lock, self.known_lock = threading.RLock(), threading.Lock()
        self.due = threading.Event()

    # ---- This site's state

    def config_of(self, cluster: Any) -> Mapping[str, Any]:
        return cluster and cluster.config and cluster.config.data or self.patroni.config.dynamic_configuration

    def state(self) -> Mapping[str, Any]:
        return self.config_of(self.ha.cluster).get("site", rule.INITIAL)

    def report(self, cluster: Any) -> Report:
        config, name = self.config_of(cluster), self.server.name
        is_primary, position = False, 0
        if self.server.state == "running":
            with contextlib.suppress(psycopg.Error, PatroniException):
                ((is_primary, position),) = self.server.query(POSITION, retry=False)
        has_data = {each.name: each.data.get("has_data") for each in cluster.members}
        is_leader = cluster.leader_name == name
        return Report(
            name,
            **config.get("site", rule.INITIAL),
            is_standby="standby_cluster" in config,
            is_leader=is_leader,
            is_writable=is_primary and is_leader and "standby_cluster" not in config,
            is_empty=all(has_data.get(each) is False for each in {name, *has_data, *topology().local}),
            system=cluster.initialize or None,
            position=int(position or 0),
        )

    def write_state(self, cluster: Any, site: Mapping[str, Any], upstream: str | None = None) -> bool:
        """Makes this site primary, or a standby of the node `upstream`. Returns False if `cluster` is outdated."""
        before = self.config_of(cluster)
        config = {**{key: value for key, value in before.items() if key != "standby_cluster"}, "site": site}
        if upstream:
            node = topology().remote[upstream]
            config["standby_cluster"] = {"host": node.host, "port": node.port, "create_replica_methods": ["clone"]}
        if config == before:
            return True
        if not self.dcs.set_config_value(json.dumps(config), cluster.config and cluster.config.version):
            return False
        logger.warning("site: %s, %s", f"standby of {upstream}" if upstream else "primary", json.dumps(site))
        self.ha.wakeup()
        return True

    def promote(self, cluster: Any, site: Mapping[str, Any]) -> bool:
        """Makes this site primary, with this node as its leader. In a standby site, any node may take the leader key: none writes."""
        if not (self.dcs.take_leader() and self.write_state(cluster, site)):
            return False
        self.note(**rule.AFTER_PROMOTION)
        self.reached_at = time.monotonic()
        self.ha.wakeup()
        return True

    def note(self, **facts: Any) -> None:
        with self.known_lock:
            highest_term = max(self.known.highest_term, facts.pop("highest_term", 0))
            self.known = self.known._replace(highest_term=highest_term, **facts)

    def may_write(self) -> bool:
        sites = topology()
        return not sites.remote or rule.may_write(self.state(), self.known, sites.fencing, time.monotonic())

    def silence(self) -> float:
        return time.monotonic() - self.heard_at

    def is_broken(self) -> bool:
        """For a node of the standby site."""
        return self.silence() > MAX_SILENCE

    def has_clone_source(self) -> bool:
        """For a node of the standby site. A link that is not broken proves too little: the node may just have started."""
        return time.monotonic() - self.followed_at < MAX_SILENCE

    def is_upstream_current(self, cursor: Any) -> bool:
        """False for a standby whose leader waits for the other site's confirmation, and may have been replaced long ago."""
        sites = topology()
        if not sites.remote or self.known.has_seen_primary:
            return True
        cursor.execute(SENDER)
        return all(host in sites.remote_addresses for (host,) in cursor.fetchall())

    def is_visible_to(self, address: str) -> bool:
        """Whether a primary may show its role to a proxy. When a link returns, the other site's proxies must not find a second primary."""
        if address not in topology().remote_addresses:
            return True
        # Client hosts outlive their site's nodes, when those are drained, or given up by a forced failover.
        has_lost_its_nodes = address in topology().client_addresses and (
            self.state().get("alone") or drained_containers().issuperset(topology().remote)
        )
        return (has_lost_its_nodes or time.monotonic() - self.reached_at < MAX_SILENCE) and self.may_write()

    # ---- The exchange

    def receive(self, other: Report) -> Report:
        """Acts on a report or a reply, and returns this node's report. Raises DCSError rather than return an outdated one."""
        with self.lock:
            cluster = self.dcs.get_cluster()
            own = self.report(cluster)
            if other.node not in topology().remote:
                self.ha.wakeup()  # a node of this site announces its promotion
                return own
            if own.system == other.system:
                self.note(highest_term=other.term)
            if other.is_leader and not other.is_standby and other.term >= own.term:
                self.heard_at, self.primary_position = time.monotonic(), other.position
            match rule.decide(own, other):
                case "follow":
                    self.followed_at = time.monotonic()
                    is_written = self.write_state(cluster, {"term": other.term}, other.node)
                    if is_written and cluster.initialize is None:
                        self.dcs.initialize(sysid=other.system)
                case "promote":
                    self.promote(cluster, {"term": other.term})
                case "pair":
                    self.write_state(cluster, {"term": own.term})
            return own

    def reply_to(self, other: Report) -> Report:
        """Asks etcd itself for the lease, because Patroni's cache outlives a partition. Raises without a quorum."""
        own = self.receive(other)
        member = self.dcs._client.range(self.dcs.member_path, serializable=False)
        return own._replace(has_lease=bool(member.get("kvs")))

    def exchange_with(self, node: Node, own: Report) -> Report | None:
        started = time.monotonic()
        other = post_report(node, own)
        if other and other.node in topology().remote:
            if not own.is_standby and rule.confirms(own, other):
                was_waiting = not self.may_write()
                self.note(confirmed_at=started)
                if was_waiting:
                    self.ha.wakeup()
            if other.term > own.term and other.system == own.system:
                self.note(highest_term=other.term)  # even if etcd is down
            if rule.decide(own, other):
                self.receive(other)
        return other

    def exchange(self, nodes: Mapping[str, Node], own: Report) -> dict[str, Report | None]:
        """The result for each node whose host is reachable."""
        with ThreadPoolExecutor() as pool:
            results = {name: pool.submit(self.exchange_with, node, own) for name, node in nodes.items()}
        return {name: each.result() for name, each in results.items() if not isinstance(each.exception(), OSError)}

    def step(self) -> None:
        cluster, remote = self.ha.cluster, topology().remote
        if not remote or self.server.role != "primary":
            self.lag = SiteLag()
        if not remote or not cluster:
            return
        if self.ha.is_standby_cluster():
            is_sender = "handover" in self.state()
        else:
            is_sender = self.ha.is_leader() or cluster.is_unlocked() and self.server.data_directory_empty()
        if is_sender:
            own = self.report(cluster)
            results = self.exchange(remote, own)
            self.replies = {name: each for name, each in results.items() if each}
            self.note(has_asked=True)
            if results:
                self.reached_at = time.monotonic()
            if own.is_writable:
                # A node that awaits its rewind may report a position beyond the primary's.
                replayed = [min(each.position, own.position) for each in self.replies.values() if each.is_standby]
                self.lag.update(own.position, replayed, time.monotonic())

    def run(self) -> None:
        while True:
            self.due.wait(INTERVAL)
            self.due.clear()
            try:
                self.step()
            except Exception as error:  # usually from etcd; the next step tries again
                logger.warning("site: %s: %s", type(error).__name__, error)
