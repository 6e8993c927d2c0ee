"""Applies all patches to Patroni. docs/reference/patroni-patches.md lists each one with its purpose and its test."""

import contextlib
import logging
import os
import socket
import threading
from collections.abc import Callable
from typing import Any

import certificate
from archive_takeover import ArchiveTakeover
from auto_reinit import AutoReinit
from bootstrap_election import BootstrapElection
from disconnected_standbys import DisconnectedStandbys
from divergence import PrimaryConfigKeeper, can_rewind, recheck_divergence, record_forced_failover
from election import (
    ignore_ineligible_node_ahead,
    no_vote_while_replaying,
    report_replaying,
    resolve_restarted_members,
    verify_node_name,
    with_connect_timeout,
)
from etcd_client import nearest_first, retry_failed_renewal, set_tcp_nodelay, with_short_timeout
from fast_failover import start_fast_failover
from hang_watchdog import HangWatchdog
from local_server import SESSION_OPTIONS, UNTRACKED
from member_slots import drop_slots_of_removed_nodes, keep_slots_of_absent_nodes, recreate_invalid_slots
from metrics_endpoint import MetricsEndpoint
from monotonic_clock import clock
from patching import expect, replace, wrap
from patroni import __main__ as program
from patroni import api, dcs, ha, postgresql, psycopg, utils
from patroni.api import RestApiHandler, RestApiServer
from patroni.dcs import Cluster, etcd, etcd3
from patroni.dcs.etcd import AbstractEtcdClientWithFailover as EtcdClient
from patroni.dcs.etcd3 import Etcd3
from patroni.postgresql import Postgresql, postmaster
from patroni.postgresql.config import ConfigHandler
from patroni.postgresql.rewind import Rewind
from patroni.postgresql.sync import SyncHandler
from patroni.request import PatroniRequest
from primary_shutdown import close_api_on_shutdown, drain_before_stop, release_leader_key_early
from programs import Failure
from promotion import UnusedTimeline, speed_up_promotion
from recovery_conflicts import RecoveryConflicts
from role_endpoint import RoleMonitor, serve_role
from site_link import SiteLink
from site_promotion import SitePromotion
from slot_priority import SlotPriority
from slot_sync import SlotSync
from standby_site import StandbySite
from switchover import Switchover
from synchronous_standbys import collapse_star, default_quorum_size, expand_star, set_synchronized_slots
from tablespaces import links, locations
from waits import shorten_demotion, shorten_etcd_retries, shorten_polling


class DropRepeats(logging.Filter):
    """Drops a log record that repeats the previous one. Patroni logs every second that nothing has changed."""

    last = None

    def filter(self, record: logging.LogRecord) -> bool:
        previous, self.last = self.last, record.getMessage()
        return self.last != previous


def with_session_options(connect: Callable[..., Any], *arguments: Any, options: str = "", **others: Any) -> Any:
    untracked = UNTRACKED if others.get("user") == "postgres" else ""
    return connect(*arguments, options=f"{SESSION_OPTIONS} {untracked} {options}", **others)


def accept_with_current_certificate(server: Any) -> tuple[Any, Any]:
    """Patroni reloads a certificate only if nothing else in its configuration has changed with it, and a CA only with a new certificate.
    Once the old certificate expired, the REST API would be unreachable, and no node could be elected."""
    connection, address = socket.socket.accept(server.socket)
    context = certificate.server_context()
    return context.wrap_socket(connection, server_side=True, do_handshake_on_connect=False), address


def create_tablespace_folders(
    follow: Callable[..., Any], self: Any, member: Any, *arguments: Any, **options: Any
) -> Any:
    """Creates the primary's tablespace directories before a standby starts: it would crash when it replays `create tablespace` without
    them. If the primary does not respond, the standby starts anyway, since it may have them all."""
    primary = self.config.primary_conninfo_params(member)
    if primary and not self.is_running():
        # A missing directory that had data is not recreated: an empty one would hide the loss.
        known = map(os.readlink, links(self.data_dir))
        with contextlib.suppress(Failure, OSError):  # PostgreSQL reports a missing directory
            for folder in {*locations(self.config.format_dsn(primary))} - {*known}:
                os.makedirs(folder, mode=0o700, exist_ok=True)
    return follow(self, member, *arguments, **options)


def apply(start_server: Callable[..., None]) -> None:
    """Patches Patroni's modules and classes. The patches that need the Patroni object follow when it starts to run."""
    for each in ("patroni.ha", "patroni.__main__"):
        logging.getLogger(each).addFilter(DropRepeats())
    replace(postmaster, "pg_ctl_start", start_server)
    wrap(EtcdClient, "_get_machines_list", nearest_first)
    wrap(EtcdClient, "_prepare_common_parameters", with_short_timeout)
    for each in (program, api, dcs, etcd, etcd3, ha, postgresql, utils):
        replace(each, "time", clock)
    shorten_etcd_retries()
    shorten_polling()
    expect(etcd3.Etcd3Client, "_handle_server_response")
    wrap(EtcdClient, "_do_http_request", retry_failed_renewal)
    wrap(Etcd3, "set_socket_options", set_tcp_nodelay)
    wrap(SyncHandler, "set_synchronous_standby_names", default_quorum_size)
    wrap(PatroniRequest, "request", with_connect_timeout)
    replace(RestApiServer, "get_request", accept_with_current_certificate)
    wrap(ConfigHandler, "write_postgresql_conf", expand_star)  # innermost: the next wrapper must see the `*`
    wrap(Postgresql, "synchronous_standby_names", collapse_star)
    wrap(ConfigHandler, "write_postgresql_conf", set_synchronized_slots)
    wrap(psycopg, "connect", with_session_options)
    replace(Rewind, "can_rewind", property(can_rewind))
    # A rewind or a crash recovery would first wait for each queued file to be archived; `archive_takeover` queues them later.
    replace(Rewind, "_archive_ready_wals", lambda _: None)
    wrap(ha.Ha, "fetch_node_status", verify_node_name)
    wrap(ha.Ha, "load_cluster_from_dcs", resolve_restarted_members())
    wrap(RestApiHandler, "get_postgresql_status", report_replaying)
    wrap(ha.Ha, "fetch_node_status", no_vote_while_replaying)
    wrap(ha.Ha, "fetch_node_status", ignore_ineligible_node_ahead)
    wrap(ha.Ha, "manual_failover_process_no_leader", record_forced_failover)
    wrap(ha.Ha, "follow", recheck_divergence())
    wrap(Postgresql, "follow", create_tablespace_folders)
    wrap(Postgresql, "_wait_promote", speed_up_promotion)
    wrap(program.Patroni, "run", patch_instance_and_run)


def patch_instance_and_run(run: Callable[[Any], None], patroni: Any) -> None:
    shorten_demotion(patroni)
    expect_internals(patroni)
    # Where a function is wrapped twice, the later wrapper is the outer one. A fenced primary must not be elected, whatever the bootstrap
    # election decides, so fast failover comes after it. So does the early release of the leader key, which polls that election's rule too.
    BootstrapElection(patroni).apply()
    release_leader_key_early(patroni)
    Switchover(patroni.ha).apply()
    close_api_on_shutdown(patroni)
    ArchiveTakeover(patroni.postgresql).apply()
    UnusedTimeline(patroni).apply()
    drain_before_stop(patroni)
    PrimaryConfigKeeper(patroni).apply()
    drop_slots_of_removed_nodes(patroni)
    SlotSync(patroni).apply(RestApiHandler)
    SlotPriority(patroni).apply()
    DisconnectedStandbys(patroni.postgresql).apply()
    RecoveryConflicts(patroni).apply(RestApiHandler)
    keep_slots_of_absent_nodes(patroni.dcs)
    recreate_invalid_slots(patroni.postgresql)
    AutoReinit(patroni).apply()
    threading.Thread(target=HangWatchdog(patroni).watch, daemon=True).start()
    start_fast_failover(patroni)
    link = SiteLink(patroni)
    StandbySite(link).apply()
    SitePromotion(link).apply()
    MetricsEndpoint(patroni, link).apply()
    role = RoleMonitor(patroni, link)
    role.start()
    threading.Thread(target=serve_role, args=(role,), daemon=True).start()
    run(patroni)


def expect_internals(patroni: Any) -> None:
    """Checks the attributes that patches use without replacing them. A change to one would otherwise show only during an incident."""
    expect(patroni.ha, "_leader_expiry", "sync_mode_is_active", "set_is_leader", "is_failsafe_mode", "check_timeline")
    expect(patroni.dcs, "failsafe", "client_path")
    expect(patroni.dcs._client, "range", "put")
    expect(patroni.ha._rewind, "_postgresql", "trigger_check_diverged_lsn")
    expect(Cluster.empty().status, "last_lsn", "slots")
    expect(patroni.request, "_pool")
    expect(patroni.dcs._client._dns_resolver, "resolve_async")
    server = patroni.postgresql
    expect(server, "replica_cached_timeline", "replication_state", "last_operation", "get_primary_timeline")
    expect(server.config, "_postgresql_conf_mtime", "_server_parameters", "primary_conninfo_params", "format_dsn")
    expect(server.config, "_passfile_mtime", "_postgresql")
    expect(server, "scope")
