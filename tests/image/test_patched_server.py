import os
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest import mock

import auto_reinit
import member_slots
import primary_shutdown
import promotion
import psutil
import shared_hooks
import slot_priority
import synchronous_standbys
import tablespaces
import waits
from files import read_text, write_text
from local_server import children, wait_for_exit
from patched_patroni import PRIMARY, PatchTest, fails_without, member
from patroni.async_executor import CriticalTask
from patroni.dcs import Status, TimelineHistory
from patroni.ha import Ha, _MemberStatus
from patroni.postgresql import Postgresql, config, postmaster, sync
from programs import run
from wal import History


class Promotion(PatchTest):
    @fails_without("Postgresql.promote", "Postgresql.start")
    def test_archived_timelines_are_skipped_and_a_failed_promotion_leaves_no_placeholder(self) -> None:
        placeholder = f"{self.server.data_dir}/pg_wal/00000005.history"
        self.stubs.callback(promotion.release, os.path.dirname(placeholder))
        self.assign(self.hooks.timeline, taken=5)
        self.stub(self.server, pg_ctl=False, ensure_major_version_is_known=False)
        self.server.promote(1, CriticalTask())
        self.assertTrue(os.path.exists(placeholder))
        self.server.start()
        self.assertFalse(os.path.exists(placeholder))

    @fails_without("Etcd3.set_history_value")
    def test_a_history_with_skipped_timelines_is_not_rewritten_every_second(self) -> None:
        self.set_cluster(history=TimelineHistory.from_node(1, '[[1,50,"reason"]]'))
        self.stub(self.server, get_primary_timeline=12, get_history=[(1, 50, "reason")])
        put = self.stub(self.dcs._client, put={})
        self.ha.update_cluster_history()
        put.assert_not_called()

    @fails_without("Postgresql.call_nowait")
    def test_the_startup_process_is_woken(self) -> None:
        startup = mock.Mock()
        self.stub(promotion, children=None).side_effect = [[(startup, "postgres: shop: startup recovering")], []]
        self.stub(self.hooks.timeline, skip_used_timelines=None)
        self.stub(self.server, pg_ctl=True)
        self.stub(threading, Thread=mock.Mock())
        self.server.promote(0, CriticalTask())
        startup.send_signal.assert_called_once_with(signal.SIGHUP)

    @fails_without("Postgresql.call_nowait")
    def test_a_new_primary_takes_over_the_archiving(self) -> None:
        thread = self.stub(threading, Thread=mock.Mock())
        self.server.call_nowait("on_role_change")
        thread.assert_called_once_with(target=self.hooks.archive.take_over, args=mock.ANY, daemon=True)


class Shutdown(PatchTest):
    @fails_without("Postgresql.stop", "Postgresql.set_state")
    def test_the_proxies_are_told_and_the_pooler_is_drained_before_the_stop(self) -> None:
        process, role = mock.Mock(children=list), self.hooks.role
        self.assign(role, seen="primary", changed=process.role)
        self.assign(primary_shutdown, drain=process.drain, connect_local=mock.Mock(), abort_crash_recovery=mock.Mock())
        self.stub(self.server, is_running=process)
        self.server.stop(checkpoint=False, before_shutdown=lambda: None)
        self.assertEqual([call[0] for call in process.mock_calls[:3]], ["role.set", "drain", "signal_stop"])

    @fails_without("Ha.demote")
    def test_a_switchover_does_not_wait_for_the_archiver(self) -> None:
        signal_archiver = self.stub(shared_hooks, signal_archiver=None)
        self.stub(self.server, stop=None).side_effect = InterruptedError()
        self.assertRaises(InterruptedError, self.ha.demote, "graceful")
        signal_archiver.assert_called_once_with(mock.ANY, signal.SIGTERM)

    def test_a_server_that_has_just_crashed_finishes_its_shutdown(self) -> None:
        data = self.stubs.enter_context(tempfile.TemporaryDirectory())
        self.assign(self.server, _data_dir=data, _version_file=f"{data}/PG_VERSION")
        self.assign(self.server, controldata=lambda: Postgresql.controldata(self.server))
        run("initdb", "--no-sync", data)
        run("pg_ctl", "start", "-D", data, "-l", f"{data}/log", "-o", f"-k {data} --listen_addresses=")
        run("psql", "-h", data, "-c", "create table public.to_redo ()")
        process = psutil.Process(int(read_text(f"{data}/postmaster.pid").split()[0]))
        self.stubs.callback(subprocess.run, ["pg_ctl", "stop", "-D", data, "-m", "immediate"], capture_output=True)
        self.stub(self.server, is_running=process)
        # Crash recovery reads this file before redo starts. As a pipe, the file holds it there.
        origins = Path(data, "pg_logical/replorigin_checkpoint")
        content = origins.read_bytes()
        origins.unlink()
        os.mkfifo(origins)
        next(each for each, title in children(process) if "checkpointer" in title).kill()

        def stop(_server: object, before_shutdown: Callable[[], None]) -> None:
            before_shutdown()
            process.send_signal(signal.SIGINT)

        with origins.open("wb") as pipe:
            primary_shutdown.drain_and_stop(stop, self.server)
            while "received fast shutdown request" not in read_text(f"{data}/log"):
                time.sleep(0.02)
            pipe.write(content)
        self.assertEqual(wait_for_exit([process], 20), [], read_text(f"{data}/log"))

    @fails_without("Ha.is_failover_possible")
    def test_the_leader_key_is_released_as_soon_as_a_standby_has_the_last_wal(self) -> None:
        answers = [{"role": "replica", "xlog": {"received_location": each}} for each in (99, 100)]
        fetch = self.stub(self.ha, is_synchronous_mode=True, get_failover_candidates=[1], fetch_nodes_statuses=None)
        fetch.side_effect = [[_MemberStatus.from_api_response(member("pg-2"), each)] for each in answers]
        self.stub(self.server, is_running=mock.Mock(children=list))
        self.stub(threading, Thread=mock.Mock())
        self.assertTrue(self.ha.is_failover_possible(cluster_lsn=100))


class Waits(PatchTest):
    """Records the sleeps of Patroni's own methods."""

    def setUp(self) -> None:
        super().setUp()
        self.stub(waits, has_primary=None).side_effect = [False, False, True]
        self.sleep = self.stub(time, sleep=None)
        self.ha = mock.MagicMock(_join_aborted=False, is_paused=lambda: False)
        self.ha.state_handler.stop = lambda *_, on_shutdown, **__: on_shutdown(2, 1)

    def slept(self) -> list[float]:
        return [call.args[0] for call in self.sleep.mock_calls]

    @fails_without("sleep in Postgresql.wait_for_startup", "postgresql.polling_loop")
    def test_a_starting_server_is_polled_often(self) -> None:
        self.stub(self.server, check_startup_state_changed=None).side_effect = [False, True]
        process = mock.Mock(is_running=mock.Mock(side_effect=[True, False]))
        self.stubs.enter_context(mock.patch("subprocess.call", return_value=2))  # pg_isready: no response
        self.server.wait_for_port_open(process, 60)
        self.server.wait_for_startup()
        self.assertEqual(self.slept(), [0.1, 0.02])

    @fails_without("postgresql.STOP_POLLING_INTERVAL")
    def test_a_stopping_server_is_polled_often(self) -> None:
        process = mock.Mock(signal_stop=lambda *_: None, is_running=mock.Mock(side_effect=[True, False]))
        self.stub(self.server, is_running=process)
        self.server._do_stop("fast", True, False, None, print, None, None)
        self.assertEqual(self.slept(), [0.02])

    @fails_without("postmaster.pg_ctl_start")
    def test_the_process_that_starts_the_server_does_not_import_patroni(self) -> None:
        context = self.stub(postmaster.multiprocessing, get_context=mock.Mock()).return_value
        context.Pipe.return_value = mock.Mock(recv=lambda: None), None
        postmaster.PostmasterProcess.start("postgres", self.server.data_dir, "postgresql.conf", [])
        self.assertNotIn("patroni", context.Process.call_args.kwargs["target"].__module__)

    @fails_without("sleep in Ha.demote.on_shutdown", "sleep in Ha.demote")
    def test_a_demotion_waits_briefly_for_the_standbys_and_then_until_there_is_a_primary(self) -> None:
        Ha.demote(self.ha, "graceful")
        self.assertEqual(self.slept(), [0.02, 0.05, 0.05])

    @fails_without("sleep in Ha.shutdown._on_shutdown")
    def test_a_shutdown_waits_briefly_for_the_standbys(self) -> None:
        self.ha.while_not_sync_standby = lambda stop: stop()
        Ha.shutdown(self.ha)
        self.assertEqual(self.slept(), [0.02])

    @fails_without("sleep in Ha.process_unhealthy_cluster")
    def test_a_standby_that_is_not_the_candidate_waits_until_there_is_a_primary(self) -> None:
        self.ha.is_healthiest_node.return_value = False
        Ha.process_unhealthy_cluster(self.ha)
        self.assertEqual(self.slept(), [0.05, 0.05])

    def test_the_quorum_state_machine_keeps_its_second_and_with_a_loop_wait_of_one_never_sleeps(self) -> None:
        for self.ha.dcs.loop_wait in (1, 10):
            transitions = [[("restart", "pg-1", 0, set())], []]
            with mock.patch("patroni.ha.QuorumStateResolver", side_effect=transitions):
                Ha._process_quorum_replication(self.ha)
            self.assertEqual(self.slept(), [] if self.ha.dcs.loop_wait == 1 else [1])


class Standbys(PatchTest):
    def follow(self, *times: float) -> None:
        self.set_cluster(leader=PRIMARY)
        self.stub(self.ha, _handle_rewind_or_reinitialize="following")
        self.assign(self.hooks.reinit, cycles=0, state="running")
        self.assign(self.hooks.divergence, due=None)
        for now in times:
            with mock.patch("time.monotonic", return_value=now):
                self.ha.follow("", "", refresh=False)

    @fails_without("Ha.follow")
    def test_one_that_does_not_stream_for_three_seconds_is_checked_for_diverged_wal(self) -> None:
        for state, is_paused, checks in (("streaming", False, 0), ("in archive recovery", False, 1), (None, True, 0)):
            self.stub(self.ha, is_paused=is_paused)
            self.stub(self.server, replication_state=state)
            check = self.stub(self.ha._rewind, trigger_check_diverged_lsn=None)
            self.follow(0, 1, 2, 3.5, 4)
            self.assertEqual(check.call_count, checks)

    def test_one_whose_next_wal_file_is_gone_is_cloned(self) -> None:
        self.stub(self.hooks.reinit, waits_at=[(1, "0/100")], is_removed=True)
        reinitialize = self.stub(self.ha, reinitialize=None)
        self.follow(*[0] * 11)
        reinitialize.assert_called_once_with()

    def test_one_that_was_rewound_beyond_the_primarys_history_cannot_become_consistent(self) -> None:
        self.assign(auto_reinit, WAL=self.server.wal_dir)
        self.stub(auto_reinit, local_history=History(4, ((1, 0x100), (2, 0x200))))
        for timeline, lsn, expected in (
            (2, "0/200", False),
            (2, "0/208", True),
            (3, "0/208", True),
            (4, "0/300", False),
        ):
            control = {"Min recovery ending loc's timeline": str(timeline), "Minimum recovery ending location": lsn}
            self.assertIs(auto_reinit.needs_abandoned_wal(control), expected, control)

    @fails_without("Postgresql.follow")
    def test_one_gets_the_primarys_tablespace_folders_before_it_starts(self) -> None:
        folder = f"{self.server.data_dir}.tablespace"
        self.stub(tablespaces, locations=[folder])
        self.stub(self.server, ensure_major_version_is_known=False)
        self.server.follow(PRIMARY)
        self.assertTrue(os.path.isdir(folder))
        os.rmdir(folder)

    @fails_without("Postgresql.remove_data_directory")
    def test_the_data_of_one_that_is_cloned_again_is_only_renamed(self) -> None:
        volume = Path(self.stubs.enter_context(tempfile.TemporaryDirectory()))
        (volume / "data/base").mkdir(parents=True)
        self.assign(self.server, _data_dir=str(volume / "data"))
        for _ in range(2):  # again after a clone that fails
            self.server.remove_data_directory()
        self.assertEqual([each.name for each in volume.glob("data.replaced-*/*")], ["base"])

    @fails_without("Rewind._archive_ready_wals")
    def test_crash_recovery_does_not_wait_for_the_archive(self) -> None:
        for name in ("{}", "archive_status/{}.ready"):
            write_text(f"{self.server.data_dir}/pg_wal/{name.format('0' * 24)}", "")
        self.stub(self.server, get_guc_value="on")
        self.stub(self.ha._rewind, read_postmaster_opts={}, single_user_mode=0)
        archive = self.stub(self.server.cancellable, call=1)
        self.ha._rewind.ensure_clean_shutdown()
        archive.assert_not_called()


class SynchronousStandbys(PatchTest):
    def written(self, *names: str, count: int | None = None, declared: Any = ("pg-1", "pg-2")) -> tuple[Any, Any]:
        self.assign(config, transform_postgresql_parameter_value=lambda _, __, value, *___: value)
        self.assign(sync, global_config=mock.Mock(is_quorum_commit_mode=True))
        self.assign(self.server.config, _server_parameters={}, _config={"custom_conf": "base.conf"})
        self.stub(synchronous_standbys, declared_nodes=None).side_effect = [declared]
        self.stub(self.server, reload=True)
        self.stub(os, replace=None)
        writer = self.stub(self.server.config, config_writer=mock.MagicMock())
        self.server.sync_handler.set_synchronous_standby_names(names, count)
        found = dict(call.args for call in writer().__enter__().write_param.mock_calls)
        return found["synchronous_standby_names"], found.get("synchronized_standby_slots")

    @fails_without("ConfigHandler.write_postgresql_conf")
    def test_subscribers_wait_for_the_standbys_that_commits_wait_for(self) -> None:
        self.assertEqual(self.written("pg-3", "pg-2", count=1), ('ANY 1 ("pg-2","pg-3")', "pg_2,pg_3"))

    @fails_without("ConfigHandler.write_postgresql_conf", "Postgresql.synchronous_standby_names")
    def test_only_declared_nodes_acknowledge_while_no_standby_is_there(self) -> None:
        self.assertEqual(self.written("*"), ('ANY 1 ("any node","pg-1","pg-2")', ""))
        self.assertEqual(self.written("*", count=2, declared=OSError()), ('ANY 2 ("any node")', ""))
        for value, expected in {'ANY 2 ("any node","pg-1")': "ANY 2 (*)", '"any node","pg-1"': "*", "a": "a"}.items():
            self.stub(self.server, _cluster_info_state_get=value)
            self.assertEqual(Postgresql.synchronous_standby_names(self.server), expected)


class Slots(PatchTest):
    @fails_without("Etcd3._build_retain_slots")
    def test_a_restarted_primary_keeps_the_slot_of_an_absent_node_while_that_is_declared(self) -> None:
        self.set_cluster(status=Status(100, None, ["pg_2", "pg_3"]))
        self.assign(self.dcs, _last_retain_slots={})
        declared = self.stub(member_slots, declared_nodes=["pg-2"])
        self.assertEqual(self.dcs._build_retain_slots(self.ha.cluster, {}), ["pg_2"])
        declared.assert_called_once_with("check")
        declared.side_effect = OSError()
        self.assertEqual(self.dcs._build_retain_slots(self.ha.cluster, {}), ["pg_2", "pg_3"])

    @fails_without("SlotsHandler.sync_replication_slots")
    def test_an_old_primary_drops_its_logical_slots_even_if_another_step_fails(self) -> None:
        self.set_cluster(leader=PRIMARY)
        self.assign(self.hooks.slot_priority, cleaned_postmaster="the previous one")
        self.stub(shared_hooks, recreate_invalid_slots=None).side_effect = OSError()
        query = self.stub(self.server.slots_handler, _query=[(0,)])
        self.server.slots_handler.sync_replication_slots(self.ha.cluster, self.patroni)
        query.assert_any_call(slot_priority.DROP_STALE)
