"""Keeps a site from writing while the other site may be primary, and moves the primary role between the sites on an operator's request."""

import contextlib
import logging
import os
import signal
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

from local_server import signal_archiver, wait_for_exit
from patching import add_endpoint, expect, wrap
from patroni import psycopg
from patroni.api import RestApiHandler
from patroni.exceptions import PatroniException
from primary_shutdown import CONFIRM_TIMEOUT
from promotion import SKIPPED_TIMELINES, reserve
from site_link import SiteLink, parse_report
from site_rule import Report
from site_topology import topology
from wal import newest_timeline, position

HANDOVER = "switchover to the other site"
# Seconds after which a switchover is cancelled: without a reply of the other site, and in all. PostgreSQL pads its last WAL file at
# shutdown, so a slow link has up to 16 MB left to carry.
REPLY_TIMEOUT, HANDOVER_TIMEOUT = 5, 30

logger = logging.getLogger(__name__)


class SitePromotion:
    def __init__(self, link: SiteLink) -> None:
        self.link, self.ha, self.dcs, self.server = link, link.ha, link.dcs, link.server
        self.is_forced = False
        self.was_standby = False
        self.handover_error: str | None = None

    def apply(self) -> None:
        expect(self.dcs, "member_path")
        wrap(self.ha, "_run_cycle", self.run_cycle)
        wrap(self.ha, "enforce_primary_role", self.promote_if_allowed)
        add_endpoint(RestApiHandler, "site", self.status)
        add_endpoint(RestApiHandler, "site", lambda body: self.link.reply_to(parse_report(body))._asdict(), "POST")
        add_endpoint(RestApiHandler, "handover", self.start_handover, "POST")
        add_endpoint(RestApiHandler, "takeover", self.take_over, "POST")
        threading.Thread(target=self.link.run, daemon=True).start()

    def status(self) -> dict[str, Any]:
        """`GET /site`, for `status`, `switchover` and `failover`."""
        own = self.link.report(self.dcs.get_cluster())
        return {
            **own._asdict(),
            "highest_term": self.link.known.highest_term,
            "may_write": self.link.may_write(),
            "silence": self.link.silence(),
            "fencing": topology().fencing,
            "is_handing_over": self.ha._async_executor.scheduled_action == HANDOVER,
            "handover_error": self.handover_error,
        }

    # ---- Permission to write

    def run_cycle(self, run: Callable[[], str]) -> str:
        message, is_standby = run(), self.ha.is_standby_cluster()
        if is_standby and not self.was_standby:
            self.link.note(has_asked=False, has_seen_primary=False, confirmed_at=None)
        self.was_standby, cluster = is_standby, self.ha.cluster
        if is_standby:
            if cluster and not cluster.sync.is_empty:  # from when this site was primary
                self.dcs.delete_sync_state(version=cluster.sync.version)
        elif self.server.state == "running" and not self.ha._async_executor.busy:
            if self.server.role == "primary" and not self.link.may_write():
                self.ha.demote("immediate-nolock")
                return "site: stopped writing, because the other site has been promoted or does not answer"
            if self.server.role == "primary" or self.streams_from_primary(cluster):
                self.link.note(has_seen_primary=True)
        return message

    def streams_from_primary(self, cluster: Any) -> bool:
        """The leader's key alone may be left over from before a power failure."""
        leader = cluster and cluster.leader and cluster.leader.data or {}
        if self.link.known.has_seen_primary or (leader.get("role"), leader.get("state")) != ("primary", "running"):
            return False
        with contextlib.suppress(psycopg.Error, PatroniException):
            return self.server.replication_state() == "streaming"
        return False

    def promote_if_allowed(self, enforce: Callable[..., str], *arguments: Any) -> str:
        if self.server.is_primary() or self.link.may_write():
            return enforce(*arguments)
        self.link.due.set()
        return "site: not promoting until the other site confirms that it has not been promoted"

    def before_promotion(self) -> None:
        sites = topology()
        if self.is_forced:
            self.is_forced = False
            # The other site may be running, and use the next timelines for failovers of its own.
            folder = f"{self.server.data_dir}/pg_wal"
            reserve(folder, newest_timeline(os.listdir(folder)) + SKIPPED_TIMELINES * (1 + sites.is_first_site))
        if standbys := {name: each for name, each in sites.local.items() if name != self.server.name}:
            threading.Thread(target=self.link.exchange, args=(standbys, Report(self.server.name)), daemon=True).start()

    # ---- Forced failover

    def take_over(self, _body: Mapping[str, Any]) -> dict[str, Any]:
        """`POST /takeover`: makes this site primary without the other's consent. Of two forced failovers, the later one wins."""
        with self.link.lock:
            cluster = self.dcs.get_cluster()
            own = self.link.report(cluster)
            if own.is_writable or not own.position or not (own.is_standby or own.is_leader):
                return {"error": f"{own.node} is not a running standby that can take the leader key"}
            if own.is_standby and self.link.silence() < (topology().fencing or 0):
                return {"error": f"the primary site has reported to {own.node} again"}
            term = max(own.term + 1, self.link.known.highest_term + 1, int(time.time()))
            self.is_forced = True
            if self.link.promote(cluster, {"term": term, "alone": True}):
                return {}
            self.is_forced = False
            return {"error": "etcd did not accept the change"}

    # ---- Switchover

    def start_handover(self, body: Mapping[str, Any]) -> dict[str, Any]:
        """`POST /handover`. The node does all steps by itself, so that the command may be killed."""
        own, to = self.link.report(self.dcs.get_cluster()), body["to"]
        if not own.is_writable or to not in topology().remote:
            return {"error": f"{own.node} is not the primary, or {to} is not on the other site"}
        other = self.ask(to)
        if not other or not other.is_standby or other.term != own.term:
            return {"error": f"{to} does not answer as a standby of {own.node}"}
        self.handover_error = None
        busy = self.ha._async_executor.try_run_async(HANDOVER, self.hand_over, args=(to,))
        return {"error": busy} if busy else {}

    def ask(self, name: str) -> Report | None:
        return self.link.exchange({name: topology().remote[name]}, self.link.report(self.dcs.get_cluster())).get(name)

    def hand_over(self, to: str) -> bool:
        """Stops the server cleanly. The HA loop then restarts it: as a standby, or as the primary if this site has not given up its role."""
        postmaster, errors = self.server.is_running(), []

        def release(*_positions: Any) -> None:
            if not errors:
                errors.append(self.release_role(to))
                # The shutdown checkpoint is written. Only the archiver, or a WAL sender with a broken link, may still be running.
                if postmaster and wait_for_exit([postmaster], CONFIRM_TIMEOUT):
                    postmaster.signal_stop("immediate")

        signal_archiver(postmaster, signal.SIGTERM)
        # With `before_shutdown`, `primary_shutdown` drains the pooler.
        self.server.stop("fast", checkpoint=False, before_shutdown=lambda: None, on_shutdown=release)
        release()  # Patroni does not call it if the server has exited too quickly
        self.server.set_role("demoted")
        (self.handover_error,) = errors
        if self.handover_error:
            logger.warning("site: the switchover is cancelled: %s", self.handover_error)
        self.server.follow(None)
        return True

    def release_role(self, to: str) -> str | None:
        """Makes this site a standby once `to` has replayed the shutdown checkpoint. Returns the reason if this site stays primary."""
        control = self.server.controldata()
        if control.get("Database cluster state") != "shut down":
            return f"{self.server.name} did not shut down cleanly"
        lsn = position(control["Latest checkpoint location"])
        started = replied = time.monotonic()
        while not (other := self.ask(to)) or other.position <= lsn:
            now = time.monotonic()
            replied = now if other else replied
            if now > min(replied + REPLY_TIMEOUT, started + HANDOVER_TIMEOUT):
                return f"{to} did not confirm the last WAL within {now - started:.0f} s"
            time.sleep(0.02)
        with self.link.lock:
            cluster = self.dcs.get_cluster()
            own = self.link.report(cluster)
            site = {"term": own.term + 1, "handover": {"to": to, "lsn": lsn}}
            if not (own.is_leader and self.ha.is_leader() and self.link.write_state(cluster, site, to)):
                return f"{own.node} could not record the switchover in etcd"
        self.ask(to)  # if this report is lost, `site_link` repeats it
        return None
