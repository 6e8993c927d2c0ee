"""Every patch site, with what its patch assumes of Patroni: a function, and words that its code has in this order.

The function is the patched one, or the caller that gives the patch its meaning. `check_patches` fails the image build
if an assumption is false, or if the applied patches are not exactly these.
"""

ASSUMPTIONS = {
    "Patroni.run": "daemon:abstract_main: cls run shutdown",
    # Elections
    "Ha.load_cluster_from_dcs": "ha:Ha._run_cycle: load_cluster_from_dcs touch_member bootstrap recover",
    "Ha.bootstrap": "ha:Ha.bootstrap: is_unlocked initialize create_new",
    "Ha.recover": "ha:Ha.recover: update_lock _handle_crash_recovery follow",
    "Ha.fetch_node_status": "ha:Ha.fetch_nodes_statuses: fetch_node_status",
    "Ha.is_healthiest_node": "ha:Ha.process_unhealthy_cluster: is_healthiest_node acquire_lock",
    "Ha.manual_failover_process_no_leader": "ha:Ha.is_healthiest_node: manual_failover_process_no_leader",
    "Ha.process_unhealthy_cluster": "ha:Ha._run_cycle: is_unlocked process_unhealthy_cluster",
    "Ha.update_failsafe": "ha:Ha.update_failsafe: return Running _failsafe update",
    "Etcd3.touch_member": "ha:Ha.touch_member: state replication_state dcs touch_member",
    "PatroniEtcd3Client.call_rpc": "dcs.etcd3:Etcd3._do_attempt_to_acquire_leader: _client put leader_path",
    "ConfigHandler.build_recovery_params": "postgresql:Postgresql.follow: build_recovery_params reload",
    "SyncHandler.current_state": "ha:Ha._process_quorum_replication: current_state QuorumStateResolver active",
    "RestApiHandler.get_postgresql_status": "api:RestApiHandler.do_GET_patroni: get_postgresql_status",
    "PatroniRequest.request": "ha:Ha.fetch_node_status: request timeout retries 0 _MemberStatus unknown",
    # Promotion
    "Postgresql.promote": "ha:Ha.enforce_primary_role: try_run_async state_handler promote",
    "Postgresql.call_nowait": "postgresql:Postgresql.promote: pg_ctl set_role call_nowait _wait_promote",
    "Postgresql.start": "postgresql:Postgresql.follow: is_running start",
    "Etcd3.set_history_value": "ha:Ha.update_cluster_history: get_history set_history_value dumps",
    # Stopping and restarting a primary
    "Ha.demote": "ha:Ha.demote: graceful stop set_synchronous_standby_names follow",
    "Ha.is_failover_possible": "ha:Ha.demote: on_shutdown is_failover_possible cluster_lsn",
    "Postgresql.stop": "postgresql:Postgresql._do_stop: set_state before_shutdown signal_stop on_shutdown",
    "RestApiServer.shutdown": "__main__:Patroni._shutdown: api shutdown ha shutdown",
    "sleep in Ha.demote.on_shutdown": "ha:Ha.demote: on_shutdown sleep is_failover_possible",
    "sleep in Ha.shutdown._on_shutdown": "ha:Ha.shutdown: _on_shutdown sleep is_failover_possible",
    "sleep in Ha.demote": "ha:Ha.demote: release_leader_key_voluntarily sleep _get_node_to_follow",
    "sleep in Ha.process_unhealthy_cluster": "ha:Ha.process_unhealthy_cluster: else failover sleep follow",
    "sleep in Postgresql.wait_for_startup": "postgresql:Postgresql.wait_for_startup: time_in_state sleep",
    "postgresql.STOP_POLLING_INTERVAL": "postgresql:Postgresql._do_stop: sleep STOP_POLLING_INTERVAL",
    "postgresql.polling_loop": "postgresql:Postgresql.wait_for_port_open: polling_loop pg_isready",
    "postmaster.pg_ctl_start": "postgresql.postmaster:PostmasterProcess.start: spawn pg_ctl_start recv",
    # Standbys
    "Ha.follow": "ha:Ha.follow: _handle_rewind_or_reinitialize check_recovery_conf",
    "Postgresql.follow": "ha:Ha.recover: state_handler follow node_to_follow",
    "Postgresql.remove_data_directory": "postgresql.bootstrap:Bootstrap.create_replica: remove_data_directory cancellable call",
    "Rewind._archive_ready_wals": "postgresql.rewind:Rewind.ensure_clean_shutdown: _archive_ready_wals",
    # Synchronous replication and slots
    "ConfigHandler.write_postgresql_conf": "postgresql.config:ConfigHandler.set_synchronous_standby_names: _server_parameters write_postgresql_conf",
    "Postgresql.synchronous_standby_names": "postgresql.sync:SyncHandler._handle_synchronous_standby_names_change: _postgresql synchronous_standby_names",
    "SlotsHandler.sync_replication_slots": "ha:Ha._sync_replication_slots: sync_replication_slots cluster",
    "Etcd3._build_retain_slots": "dcs:AbstractDCS._build_retain_slots: time _last_retain_slots",
    # etcd and connections
    "Etcd3Client._do_http_request": "dcs.etcd3:Etcd3Client._do_http_request: except socket timeout",
    "Etcd3Client._get_machines_list": "dcs.etcd3:Etcd3Client._refresh_machines_cache: _get_machines_list",
    "Etcd3Client._prepare_common_parameters": "dcs.etcd3:Etcd3Client.api_execute: _prepare_common_parameters",
    "Etcd3.set_socket_options": "dcs.etcd3:Etcd3.get_etcd_client: set_socket_options connect",
    "RestApiServer.get_request": "api:RestApiServer.process_request_thread: do_handshake",
    "psycopg.connect": "postgresql.connection:NamedConnection.get: psycopg connect",
    # The clock
    "__main__.time": "__main__:Patroni.schedule_next_run: time time watch",
    "ha.time": "ha:Ha.set_is_leader: _leader_expiry time time ttl",
    "utils.time": "utils:Retry.__call__: _cur_stoptime time time",
    "etcd.time": "dcs.etcd3:Etcd3Client.api_execute: stoptime time time",
    "etcd3.time": "dcs.etcd3:Etcd3._do_refresh_lease: _last_lease_refresh time time",
    # Two sites
    "Config.save_cache": "config:Config.save_cache: _cache_needs_saving json dynamic_configuration _cache_file",
    "Ha.get_remote_member": "ha:Ha.get_remote_member: no_replication_slot conn_kwargs RemoteMember",
    "Ha._get_node_to_follow": "ha:Ha.follow: _get_node_to_follow RemoteMember has_lock",
    "Ha.reinitialize": "ha:Ha.reinitialize: is_unlocked has_lock _do_reinitialize",
    "Ha.enforce_primary_role": "ha:Ha.process_healthy_cluster: update_lock enforce_primary_role",
    "Ha._run_cycle": "ha:Ha.run_cycle: _async_executor _run_cycle",
    "Cluster.get_replication_slots": "postgresql.slots:SlotsHandler.sync_replication_slots: get_replication_slots",
    "ConfigHandler.format_dsn": "postgresql.config:ConfigHandler._write_recovery_params: format_dsn",
    # Monitoring
    "Postgresql.set_state": "postgresql:Postgresql._do_stop: set_state signal_stop",
    "RestApiHandler.do_GET_metrics": "api:RestApiHandler.do_GET_metrics: write_response 200",
}
