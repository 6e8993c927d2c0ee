"""Applies all patches to Patroni. docs/reference/patroni-patches.md lists each one with its purpose and its test."""

import json
import logging
import socket
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

import certificate
from atomic_config import write_atomically
from data_directory import rename_for_removal
from disconnected_standbys import DisconnectedStandbys
from etcd_client import await_etcd, nearest_first, retry_failed_renewal, set_tcp_nodelay, with_short_timeout
from election import report_replaying, with_connect_timeout
from hang_watchdog import HangWatchdog
from local_server import SESSION_OPTIONS, UNTRACKED
from member_slots import retain_declared_slots
from metrics_endpoint import MetricsEndpoint
from monitoring_query import HEARTBEAT, HeartbeatCursor
from monotonic_clock import clock
from patching import add_endpoint, expect, replace, wrap
from patroni import __main__ as program
from patroni import ha, psycopg, utils
from patroni.api import RestApiHandler, RestApiServer
from patroni.config import Config
from patroni.dcs import Cluster, etcd, etcd3
from patroni.dcs.etcd3 import Etcd3, Etcd3Client
from patroni.postgresql import Postgresql, postmaster
from patroni.postgresql.config import ConfigHandler
from patroni.postgresql.rewind import Rewind
from patroni.request import PatroniRequest
from primary_shutdown import close_api, drain_and_stop
from files import write_text
from role_endpoint import serve_role
from shared_hooks import SharedHooks
from site_link import SiteLink
from synchronous_standbys import collapse_star, write_standby_names
from thread_watchdog import ThreadWatchdog
from waits import shorten_demotion, shorten_polling


class DropRepeats(logging.Filter):
    """Drops a log record that repeats the previous one. Patroni logs every second that nothing has changed."""

    last = None

    def filter(self, record: logging.LogRecord) -> bool:
        previous, self.last = self.last, record.getMessage()
        return self.last != previous


def with_session_options(connect: Callable[..., Any], *arguments: Any, options: str = "", **others: Any) -> Any:
    untracked = UNTRACKED if others.get("user") == "postgres" else ""
    if others.get("application_name") == HEARTBEAT:
        others["cursor_factory"] = HeartbeatCursor
    return connect(*arguments, options=f"{SESSION_OPTIONS} {untracked} {options}", **others)


def write_configuration(write: Callable[..., None], self: Any, configuration: Any = None) -> None:
    write_standby_names(partial(write_atomically, write), self, configuration)
    # Until a server accepts connections, Patroni before 4.0.8 compares only the recovery settings that it has written. A standby that
    # was started without a leader, and needs WAL to become consistent, would never be pointed to one.
    if self._current_recovery_params:
        value, needs_restart = {}, False
        self._current_recovery_params.setdefault("primary_conninfo", [value, needs_restart])


def accept_with_current_certificate(server: Any) -> tuple[Any, Any]:
    """Patroni reloads a certificate only if nothing else in its configuration has changed with it, and a CA only with a new certificate.
    Once the old certificate expired, the REST API would be unreachable, and no node could be elected."""
    connection, address = socket.socket.accept(server.socket)
    context = certificate.server_context()
    return context.wrap_socket(connection, server_side=True, do_handshake_on_connect=False), address


def save_dynamic_configuration(config: Any) -> None:
    """Patroni does not sync this file. After the loss of etcd, it alone has the site's role and the quorum settings."""
    if config._cache_needs_saving:
        try:
            write_text(config._cache_file, json.dumps(config.dynamic_configuration))
            config._cache_needs_saving = False
        except OSError as error:  # the next cycle tries again
            logging.getLogger(__name__).error("cannot save the dynamic configuration: %s", error)


def run_patroni(config: str, start_server: Callable[..., None]) -> None:
    apply(start_server)
    await_etcd(Config(config)["etcd3"])
    program.main()


def apply(start_server: Callable[..., None]) -> None:
    """Patches Patroni's modules and classes. The patches that need the Patroni object follow when it starts to run."""
    for each in ("patroni.ha", "patroni.__main__"):
        logging.getLogger(each).addFilter(DropRepeats())
    for each in (program, etcd, etcd3, ha, utils):
        replace(each, "time", clock)
    shorten_polling()
    replace(postmaster, "pg_ctl_start", start_server)
    wrap(Etcd3Client, "_get_machines_list", nearest_first)
    wrap(Etcd3Client, "_prepare_common_parameters", with_short_timeout)
    wrap(Etcd3Client, "_do_http_request", retry_failed_renewal)
    wrap(Etcd3, "set_socket_options", set_tcp_nodelay)
    wrap(Etcd3, "_build_retain_slots", retain_declared_slots)
    wrap(PatroniRequest, "request", with_connect_timeout)
    replace(RestApiServer, "get_request", accept_with_current_certificate)
    wrap(RestApiServer, "shutdown", close_api)
    wrap(RestApiHandler, "get_postgresql_status", report_replaying)
    wrap(ConfigHandler, "write_postgresql_conf", write_configuration)
    wrap(Postgresql, "synchronous_standby_names", collapse_star)
    wrap(Postgresql, "stop", drain_and_stop)
    replace(Postgresql, "remove_data_directory", rename_for_removal)
    replace(Config, "save_cache", save_dynamic_configuration)
    wrap(psycopg, "connect", with_session_options)
    # A rewind or a crash recovery would first wait for each queued file to be archived; `archive_takeover` queues them later.
    replace(Rewind, "_archive_ready_wals", lambda _: None)
    wrap(program.Patroni, "run", patch_instance_and_run)


def patch_instance_and_run(run: Callable[[Any], None], patroni: Any) -> None:
    expect_internals(patroni)
    shorten_demotion(patroni)
    link, server = SiteLink(patroni), patroni.postgresql
    hooks = SharedHooks(patroni, link)
    for each in (hooks, hooks.fast_failover, hooks.timeline, hooks.standby_site, hooks.site_promotion):
        each.apply()
    MetricsEndpoint(patroni, link).apply()
    wrap(patroni.dcs, "touch_member", hooks.election.touch_member)
    wrap(patroni.ha, "recover", hooks.election.data.recover)
    wrap(patroni.ha, "process_unhealthy_cluster", hooks.switchover.cancel_if_stalled)
    wrap(server, "set_state", hooks.role.set_and_wake)
    wrap(server.sync_handler, "current_state", DisconnectedStandbys(server).keep_votes)
    add_endpoint(RestApiHandler, "lossless_promotions", hooks.promotions.read)
    add_endpoint(RestApiHandler, "missing_slots", hooks.slot_sync.missing)
    # For a switchover, whose candidate catches up while the primary still accepts writes.
    add_endpoint(RestApiHandler, "unblock", hooks.conflicts.terminate_blockers, "POST")
    watchdogs = HangWatchdog(patroni).watch, ThreadWatchdog(patroni).watch
    for loop in (*watchdogs, hooks.conflicts.watch, hooks.role.watch, partial(serve_role, hooks.role)):
        threading.Thread(target=loop, daemon=True).start()
    run(patroni)


def expect_internals(patroni: Any) -> None:
    """Checks the attributes that patches use without replacing them. A change to one would otherwise show only during an incident."""
    expect(patroni.ha, "_leader_expiry", "sync_mode_is_active", "set_is_leader", "is_failsafe_mode", "check_timeline")
    expect(patroni.ha, "_crash_recovery_started", "release_leader_key_voluntarily", "update_lock", "has_lock")
    expect(patroni.ha, "quorum_commit_mode_is_active", "fetch_nodes_statuses")
    expect(patroni, "tags", "failover_priority")
    expect(patroni.dcs, "failsafe", "client_path", "manual_failover", "_last_retain_slots", "_base_path")
    expect(patroni.dcs._client, "range", "put", "_handle_server_response")
    expect(patroni.ha._rewind, "trigger_check_diverged_lsn")
    expect(Cluster.empty().status, "last_lsn", "slots")
    expect(patroni.request, "_pool")
    expect(patroni.dcs._client._dns_resolver, "resolve_async")
    server = patroni.postgresql
    expect(server, "replica_cached_timeline", "replication_state", "last_operation", "get_primary_timeline")
    expect(server.config, "_postgresql_conf_mtime", "_server_parameters", "primary_conninfo_params", "format_dsn")
    expect(server.config, "rewind_credentials", "_postgresql", "config_writer", "_current_recovery_params")
    expect(server.slots_handler, "_query")
    expect(server, "scope", "pg_stat_replication", "_postmaster_proc", "wal_dir")
