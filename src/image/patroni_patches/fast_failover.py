"""Replaces an unreachable primary within seconds, in quorum mode. `fast_failover_rule` defines when that is safe.

Patroni waits 20 s for the lease to expire, since the primary may still be running. The sentinel detects a dead node at once, but not a
frozen or partitioned one. Here each standby probes the primary, stops streaming from it after `silence` seconds without a response, and
records that in etcd. Once enough standbys have, one of them revokes the primary's lease, and Patroni holds an election.
"""

import json
import logging
import socket
import threading
import time
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlparse

import fast_failover_rule as rule
from etcd_gateway import encode
from leader_keys import Keys, LeaderKeys, write_sync
from patching import IncompatiblePatroni, add_endpoint, expect, wrap
from patroni.api import RestApiHandler
from patroni.dcs import Leader
from patroni.exceptions import DCSError
from role_endpoint import fetch_role
from upstream import Upstream

PROBE_INTERVAL = 0.25  # seconds
QUICK_PROBE_TIMEOUT = 0.02
ELECTION_INTERVAL, ELECTION_SECONDS = 0.05, 5  # the loop runs faster for as long as an election should take
# Each standby must leave by itself. Without the others, the next primary would have fewer standbys.
WAIT_FOR_OTHERS = 0.5

logger = logging.getLogger(__name__)


class Heartbeat:
    """Probes the primary's role endpoint. A frozen node's kernel accepts connections, but only a running process responds to them."""

    def __init__(self, silence: float) -> None:
        self.silence = silence
        self.url = ""
        self.address: str | None = None  # the IP address that responded last
        self.probed_at = 0.0
        # A count, not the time since the last response: a node that was frozen itself would consider all others unreachable.
        self.unanswered = 0

    def probe(self, name: str, url: str) -> None:
        now = time.monotonic()
        if url != self.url:
            self.url, self.address, self.unanswered = url, None, 0
        elif now - self.probed_at < PROBE_INTERVAL:
            return
        self.probed_at = now
        if not self.unanswered and self.quick_probe(name):
            return
        self.unanswered += 1
        # Responses may be late on a busy machine, so each probe waits in its own thread.
        threading.Thread(target=self.slow_probe, args=(name, url), daemon=True).start()

    def quick_probe(self, name: str) -> bool:
        """The usual case: a thread and a DNS lookup would cost more than the probe."""
        try:
            return self.address is not None and fetch_role(self.url, QUICK_PROBE_TIMEOUT, self.address)[1:] == [name]
        except OSError:
            return False

    def slow_probe(self, name: str, url: str) -> None:
        try:
            address = socket.gethostbyname(urlparse(url).hostname or "")
            output = fetch_role(url, self.silence, address)  # closing the connection without a role is a response too
        except OSError:
            return
        is_another = len(output) > 1 and output[1] != name  # another node has the address now
        if url == self.url and not is_another:
            self.address, self.unanswered = address, 0

    def is_silent(self) -> bool:
        return self.unanswered * PROBE_INTERVAL > self.silence


class FastFailover:
    def __init__(self, patroni: Any) -> None:
        self.patroni, self.ha, self.dcs = patroni, patroni.ha, patroni.dcs
        self.name = patroni.postgresql.name
        self.keys = LeaderKeys(lambda: patroni.config["etcd3"]["hosts"], self.dcs.leader_path, self.dcs.sync_path)
        self.upstream = Upstream()
        self.heartbeat = Heartbeat(patroni.config["succession"]["silence"])
        self.left = ""  # the name of the primary that is being replaced
        self.since = 0.0

    # ---- The standby's loop

    def run(self) -> None:
        last_error = ""
        while True:
            time.sleep(ELECTION_INTERVAL if time.monotonic() - self.since < ELECTION_SECONDS else PROBE_INTERVAL)
            try:
                self.step()
                last_error = ""
            except Exception as error:  # from etcd or the local server; the next step tries again
                if last_error != str(error):
                    last_error = str(error)
                    logger.info("fast failover: %s: %s", type(error).__name__, error)

    def step(self) -> None:
        leader = self.ha.cluster and self.ha.cluster.leader
        if not leader or not leader.version:  # there is no leader, or Patroni is in failsafe mode
            return
        name, term = leader.name, int(leader.version)
        if name == self.name:
            self.left = ""
            self.upstream.become_primary(term)
            return
        if name:
            self.heartbeat.probe(name, leader.member.api_url)
        if not name or not self.upstream.may_follow(term):
            self.decide(self.keys.read())
            return
        self.left = ""
        if self.heartbeat.is_silent() and self.ha.sync_mode_is_active() and not self.ha.is_paused():
            if self.is_enabled() and self.has_lost_stream(leader):
                self.leave(name, term)

    def is_enabled(self) -> bool:
        """The stack key `fastFailover`, which a reload can change. It only keeps this standby from leaving. The probes
        and the patches stay: this standby may have left before the reload, and another may not have reloaded yet."""
        return self.patroni.config["succession"].get("enabled", True)

    def has_lost_stream(self, leader: Any) -> bool:
        """Whether this standby was following the primary, and no longer receives from it. WAL traffic shows that the primary is alive,
        however late it responds. A standby that is not on its timeline yet, as just after a failover, could not take over."""
        receives = """select exists (select from pg_stat_wal_receiver where status = 'streaming' and sender_host = %s
            and last_msg_receipt_time > now() - %s * interval '1 s')"""
        server, timeline = self.patroni.postgresql, self.ha.cluster.timeline
        if server.query(receives, leader.conn_kwargs()["host"], self.heartbeat.silence, retry=False) != [(False,)]:
            return False
        return (server.replica_cached_timeline(timeline) or 0) >= timeline

    def leave(self, name: str, term: int) -> None:
        seen = self.keys.read()  # raises if this node is the one that is partitioned
        if not seen.leader or seen.leader.term != term:
            return
        logger.warning(
            "fast failover: no response from the primary %s for %s s, disconnecting from it",
            name,
            self.heartbeat.silence,
        )
        self.left, self.since = name, time.monotonic()
        self.upstream.leave(term)
        self.ha._failsafe.set_is_active(0)  # withdraws this node's consent to failsafe mode
        self.decide(seen)

    def decide(self, seen: Keys) -> None:
        """Writes the next change for a primary that this node has left, or may have left before it restarted."""
        leader = seen.leader
        if not leader:
            return
        if not leader.name:
            self.keys.revoke(seen.lease)
        elif self.upstream.may_follow(leader.term) or self.upstream.stop_receivers():
            return
        elif not seen.sync:
            self.rejoin_primary(leader)
        else:
            returns = not self.heartbeat.is_silent() or self.ha.is_paused()
            waits = time.monotonic() - self.since < WAIT_FOR_OTHERS
            change = rule.next_change(leader, seen.sync, self.name, returns, waits)
            if not change or not self.keys.write(change, seen):
                return
            if returns:
                self.rejoin_primary(leader)
            elif not change.leader.name:
                self.keys.revoke(seen.lease)
                others = " and ".join(sorted(change.sync.standbys))
                logger.warning(
                    "fast failover: %s is fenced, since %s left it; starting an election", leader.name, others
                )

    def rejoin_primary(self, leader: rule.Leader) -> None:
        if self.left:
            logger.warning("fast failover: the primary %s responds again, reconnecting to it", leader.name)
        self.left = ""
        self.upstream.rejoin(leader.name, leader.term)

    # ---- The patches

    def apply(self) -> None:
        ha = self.ha
        wrap(self.patroni.postgresql.config, "build_recovery_params", self.trust_only_the_primary)
        wrap(self.dcs._client, "call_rpc", self.compare_sync)
        wrap(ha, "update_failsafe", self.refuse_failsafe)
        expect(ha._failsafe, "set_is_active")
        add_endpoint(RestApiHandler, "succession", self.check_etcd)
        threading.Thread(target=self.run, daemon=True).start()

    def check_etcd(self) -> dict[str, str | None]:
        """`GET /succession`, for `verify`. Fast failover depends on its own etcd connection, whose failure Patroni would not report."""
        try:
            self.keys.check_new_connection()
        except OSError as error:
            return {"etcd_fault": str(error)}
        return {"etcd_fault": None}

    def trust_only_the_primary(self, build: Callable[[Any], Any], member: Any) -> Any:
        parameters = build(member)
        if isinstance(member, Leader) and parameters.get("primary_conninfo"):
            if member.version:  # None in failsafe mode
                self.upstream.follow(member.name, int(member.version))
            parameters["primary_conninfo"]["sslrootcert"] = self.upstream.file(member.name)
        return parameters

    def compare_sync(self, call: Callable[..., Any], method: str, fields: dict[str, Any], retry: Any = None) -> Any:
        """Makes taking the leader key conditional on the /sync with which the votes were counted, and rewrites /sync in the same
        transaction, which voids the votes of all other candidates."""
        sync = self.ha.cluster.sync
        if method == "/kv/txn" and not sync.is_empty:
            value = write_sync(rule.Sync(sync.leader, frozenset(sync.voters), sync.quorum))
            add_sync_condition(fields, self.keys, str(sync.version), value)
        return call(method, fields, retry)

    def was_replaced(self) -> bool:
        """Whether this node is a fenced primary, which must not be elected."""
        if not self.patroni.postgresql.is_primary() or self.ha.is_paused():
            return False
        try:
            sync = self.keys.read().sync
        except OSError as error:
            raise DCSError(str(error)) from error  # the error that Patroni handles
        return sync is not None and rule.was_replaced(sync, self.name)

    def refuse_failsafe(self, update: Callable[[dict[str, Any]], Any], data: dict[str, Any]) -> Any:
        """In failsafe mode, a primary without etcd continues if all other nodes agree. A node that has left it must not agree."""
        return update(data) if self.upstream.trusts(data["name"]) else "does not follow this leader"


def add_sync_condition(transaction: dict[str, Any], keys: LeaderKeys, revision: str, value: dict[str, Any]) -> None:
    """Adds the condition wherever a transaction writes the leader key, unless it requires that this node holds the key
    already. Raises IncompatiblePatroni for a write that no condition can guard."""
    for branch in ("success", "failure"):
        for request in list(transaction.get(branch, [])):
            if not request.keys() <= {"request_put", "request_txn", "request_range", "request_delete_range"}:
                raise IncompatiblePatroni(f"unknown request in an etcd transaction: {', '.join(request)}")
            if "request_txn" in request:
                add_sync_condition(request["request_txn"], keys, revision, value)
            put = request.get("request_put", {})
            if put.get("key") != keys.leader:
                continue
            if branch == "failure":
                raise IncompatiblePatroni("an etcd transaction writes the leader key if its conditions fail")
            compare = transaction.setdefault("compare", [])
            holds_key = {"key": keys.leader, "target": "VALUE", "value": put["value"]}
            is_repeated = any(each["key"] == keys.sync for each in compare)  # Patroni retries with the same objects
            if holds_key not in compare and not is_repeated:
                compare.append({"key": keys.sync, "target": "MOD", "mod_revision": revision})
                transaction["success"].append({"request_put": {"key": keys.sync, "value": encode(json.dumps(value))}})


def check_sync_condition(patroni: Any) -> None:
    """For the image build, whose etcd is its own: takes the leader key as Patroni does, with an outdated /sync and then
    with the current one. Raises IncompatiblePatroni unless only the second succeeds."""
    dcs, results = patroni.dcs, []
    dcs.get_cluster()
    for sync in [dcs.write_sync_state(leader, ["standby"], 0) for leader in ("previous", "current")]:
        patroni.ha.cluster = SimpleNamespace(sync=sync)
        results.append(bool(dcs.attempt_to_acquire_leader()))
    if results != [False, True]:
        raise IncompatiblePatroni("taking the leader key does not depend on /sync")
