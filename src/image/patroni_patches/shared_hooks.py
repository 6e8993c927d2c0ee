"""The functions of Patroni that several modules take part in. Each has one wrapper, which shows the order."""

import logging
import signal
import threading
from collections.abc import Callable
from typing import Any

from archive_takeover import ArchiveTakeover
from auto_reinit import AutoReinit
from bootstrap_election import BootstrapElection
from divergence import DivergenceCheck, record_forced_failover
from election import Votes
from fast_failover import FastFailover
from local_server import signal_archiver
from lossless_promotions import LosslessPromotions
from member_slots import recreate_invalid_slots
from patching import wrap
from patroni.ha import _MemberStatus
from primary_shutdown import await_successor
from promotion import UnusedTimeline, wake_startup_process
from recovery_conflicts import RecoveryConflicts
from role_endpoint import RoleMonitor
from site_link import SiteLink
from site_promotion import SitePromotion
from slot_priority import SlotPriority
from slot_sync import SlotSync
from standby_sessions import without_clients
from standby_site import StandbySite
from switchover import Switchover
from tablespaces import create_missing_folders
from wal_directory import WAL, copy_partial_segments

logger = logging.getLogger(__name__)


class SharedHooks:
    def __init__(self, patroni: Any, link: SiteLink) -> None:
        self.ha, self.server, self.link = patroni.ha, patroni.postgresql, link
        self.votes = Votes(self.ha)
        self.election = BootstrapElection(patroni)
        self.fast_failover = FastFailover(patroni)
        self.switchover = Switchover(self.ha)
        self.timeline = UnusedTimeline(patroni)
        self.archive = ArchiveTakeover(self.server)
        self.conflicts = RecoveryConflicts(patroni)
        self.divergence = DivergenceCheck(self.ha)
        self.promotions = LosslessPromotions(patroni)
        self.reinit = AutoReinit(patroni)
        self.slot_sync = SlotSync(patroni)
        self.slot_priority = SlotPriority(patroni)
        self.standby_site = StandbySite(link)
        self.site_promotion = SitePromotion(link)
        self.role = RoleMonitor(patroni, link)

    def apply(self) -> None:
        wrap(self.ha, "load_cluster_from_dcs", self.load_cluster)
        wrap(self.ha, "bootstrap", self.bootstrap)
        wrap(self.ha, "fetch_node_status", self.fetch_vote)
        wrap(self.ha, "is_healthiest_node", self.is_elected)
        wrap(self.ha, "manual_failover_process_no_leader", self.is_elected_on_request)
        wrap(self.ha, "is_failover_possible", self.is_failover_possible)
        wrap(self.ha, "demote", self.demote)
        wrap(self.ha, "follow", self.follow)
        wrap(self.server, "follow", self.configure_standby)
        wrap(self.server, "promote", self.promote)
        wrap(self.server, "call_nowait", self.run_callback)
        wrap(self.server.slots_handler, "sync_replication_slots", self.sync_slots)

    def load_cluster(self, load: Callable[[], None]) -> None:
        """Patroni loads the cluster every second, and at once when the leader changes."""
        try:
            self.election.load_cluster(load)
        finally:
            self.conflicts.cycle_began.set()
        self.votes.resolve_restarted_members()
        self.role.wake_if_outdated()

    def bootstrap(self, bootstrap: Callable[[], str]) -> str:
        return self.standby_site.clone_or_wait() or self.election.reason_to_delay_initdb() or bootstrap()

    def fetch_vote(self, fetch: Callable[[Any], Any], member: Any) -> Any:
        """The election does not wait for a response from the primary that is being replaced."""
        if member.name != self.fast_failover.left and self.votes.counts(status := fetch(member)):
            return status
        return _MemberStatus.unknown(member)

    def is_elected(self, is_healthiest: Callable[[], bool]) -> bool:
        has_won = not self.fast_failover.was_replaced() and self.election.is_elected(is_healthiest)
        self.promotions.note_election(has_won and self.election.is_by_quorum())
        return has_won

    def is_elected_on_request(self, is_elected: Callable[[], bool | None]) -> bool | None:
        return self.switchover.require_votes(is_elected) and record_forced_failover(self.ha)

    def is_failover_possible(self, is_possible: Callable[..., bool], *, cluster_lsn: int = 0, **options: Any) -> bool:
        """With `cluster_lsn`, the caller is a primary that has written its last WAL and is still running."""
        ask = lambda: self.election.is_failover_allowed() and is_possible(cluster_lsn=cluster_lsn, **options)
        if cluster_lsn:
            return await_successor(self.server, ask)
        return ask() and self.switchover.await_candidate(is_possible)

    def demote(self, demote: Callable[[str], Any], mode: str) -> Any:
        if mode == "graceful":
            # Archiving the last file would take a quarter of a second of CPU time while clients wait. The archiver
            # now idles until the server stops; if that takes over a minute, a new one starts.
            signal_archiver(self.server.is_running(), signal.SIGTERM)
        return demote(mode)

    def follow(self, follow: Callable[..., str], *arguments: Any, **options: Any) -> str:
        self.promotions.is_pending = False  # another node has taken the leader key first
        if message := self.reinit.start_if_needed():
            return message
        self.divergence.request_if_stalled()
        return follow(*arguments, **options)

    def configure_standby(self, follow: Callable[..., Any], member: Any, *arguments: Any, **options: Any) -> Any:
        self.standby_site.keep_role_on_disk()
        self.election.data.compare_new_clone()
        primary = self.server.config.primary_conninfo_params(member)
        if primary and not self.server.is_running():
            create_missing_folders(self.server.data_dir, self.server.config.format_dsn(primary))
        return follow(member, *arguments, **options)

    def promote(self, promote: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        self.site_promotion.before_promotion()
        self.timeline.skip_used_timelines()
        self.role.wake_if_outdated()
        with without_clients(self.server.is_running()):
            promoted = promote(*arguments, **options)
        self.link.due.set()
        if promoted:
            threading.Thread(target=copy_partial_segments, args=(WAL,), daemon=True).start()
        return promoted

    def run_callback(self, call: Callable[[str], None], event: str) -> None:
        call(event)
        self.archive.on_event(event)
        if event == "on_role_change" and self.server.role == "promoted":  # just after `pg_ctl promote`
            wake_startup_process(self.server.is_running())

    def sync_slots(self, sync: Callable[[Any, Any], Any], cluster: Any, tags: Any) -> Any:
        """Runs every second. Errors, as from a stopping server, are only logged: Patroni would demote the primary."""
        for task, step in {
            "record the promotion": self.promotions.record_if_promoted,
            "recreate invalid slots": lambda: recreate_invalid_slots(self.server, cluster, self.link.replies),
            "count synchronized slots": lambda: self.slot_priority.update(cluster),
            "check slot synchronization": self.slot_sync.start_if_needed,
            "drop the archive slot": lambda: self.archive.drop_unused_slot(cluster),
        }.items():
            try:
                step()
            except Exception as error:
                logger.warning("cannot %s: %s", task, error)
        return sync(cluster, tags)
