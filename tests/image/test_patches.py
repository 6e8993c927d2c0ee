"""Calls Patroni's own methods wherever a mock can be their `self`, so that a change which is no longer applied fails a test."""

import json
import logging
import sys
import time
import unittest
from typing import Any
from unittest import mock

import check_patches
import divergence
import election
import etcd_client
import member_slots
import patches
import synchronous_standbys
import waits
from patroni import psycopg
from patroni.dcs import Member, etcd3
from patroni.ha import Ha
from patroni.postgresql import Postgresql, config, sync
from patroni.request import PatroniRequest
from urllib3 import HTTPResponse


def setUpModule() -> None:
    patches.apply(lambda _answer, _command, _environment: None)


class Votes(unittest.TestCase):
    member = Member(1, "pg-2", None, {"api_url": "https://pg-2.cluster.internal:8008/patroni"})

    def fetch(self, name: str = "pg-2", replays: bool = False, synchronous: bool = True, **tags: str) -> Any:
        answer = {"role": "replica", "xlog": {"received_location": 100}, "patroni": {"name": name}, "replays": replays}
        self.ha = mock.Mock(is_synchronous_mode=lambda: synchronous)
        self.ha.patroni.request.return_value.data = json.dumps({**answer, "tags": tags}).encode()
        return Ha.fetch_node_status(self.ha, self.member)

    def test_a_standby_votes_with_its_position(self) -> None:
        status = self.fetch()
        self.assertEqual((status.reachable, status.wal_position), (True, 100))

    def test_another_node_at_a_members_address_has_no_second_vote(self) -> None:
        self.assertFalse(self.fetch(name="pg-3").reachable)
        self.ha.patroni.request._pool.clear.assert_called_once_with()
        self.ha.dcs._client._dns_resolver.resolve_async.assert_called_once()

    def test_a_standby_that_still_replays_its_own_wal_has_no_vote_in_a_quorum(self) -> None:
        self.assertFalse(self.fetch(replays=True).reachable)
        self.assertTrue(self.fetch(replays=True, synchronous=False).reachable)

    def test_a_standby_that_has_lost_wal_has_no_vote_unlike_one_that_only_lags(self) -> None:
        self.assertFalse(self.fetch(outdated="position").reachable)
        self.assertTrue(self.fetch(outdated="archive").reachable)

    def test_a_server_that_cannot_be_asked_counts_as_replaying(self) -> None:
        cases = (("running", [[(False,)]], False), ("running", psycopg.Error(), True), ("stopped", [], True))
        for state, answers, expected in cases:
            with self.subTest(state=state, answers=answers):
                handler = mock.Mock(path="/patroni", query=mock.Mock(side_effect=answers))
                handler.server.patroni.postgresql.state = state
                self.assertIs(election.report_replaying(lambda *_: {}, handler)["replays"], expected)


class Time(unittest.TestCase):
    def test_patroni_can_use_all_of_the_module_time(self) -> None:
        modules = [each for name, each in sys.modules.items() if name.startswith("patroni") and hasattr(each, "time")]
        self.assertIn(etcd3, modules)
        for module in modules:
            for name in ("monotonic", "time_ns", "strftime"):
                self.assertIs(getattr(module.time, name), getattr(time, name), module)


class Addresses(unittest.TestCase):
    def test_a_members_name_is_resolved_once_for_each_of_its_leases(self) -> None:
        ha = mock.Mock(is_failsafe_mode=lambda: False)
        for lease in ("7", "7", "8", "8"):
            ha.dcs.get_cluster().members = [Member(1, "pg-2", lease, {"api_url": "https://pg-2:8008/patroni"})]
            Ha.load_cluster_from_dcs(ha)
        lookups = ha.dcs._client._dns_resolver.resolve_async.mock_calls
        self.assertEqual(lookups, [mock.call("pg-2", 8008, attempt=10)] * 2)


class NodeAhead(unittest.TestCase):
    """pg-1, at position 200, is asked in an election on timeline 2."""

    def is_counted(self, timeline: int, failsafe: list[str], own_position: int = 100, failover: Any = None) -> bool:
        answer = {"role": "replica", "timeline": timeline, "xlog": {"received_location": 200}}
        ha = mock.Mock(is_synchronous_mode=lambda: False, cluster=mock.Mock(timeline=2, failover=failover))
        ha.dcs.failsafe = dict.fromkeys(failsafe, "")
        ha.state_handler.last_operation.return_value = own_position
        ha.patroni.request.return_value.data = json.dumps(answer).encode()
        return Ha.fetch_node_status(ha, Member(1, "pg-1", None, {"api_url": "https://pg-1:8008"})).reachable

    def test_others_yield_to_a_node_that_can_be_promoted(self) -> None:
        self.assertTrue(self.is_counted(2, ["pg-1", "pg-2"]))
        self.assertTrue(self.is_counted(2, []))

    def test_a_node_that_cannot_be_promoted_holds_up_no_election(self) -> None:
        self.assertFalse(self.is_counted(1, ["pg-1", "pg-2"]))
        self.assertFalse(self.is_counted(2, ["pg-2"]))

    def test_such_a_node_still_votes_if_it_is_not_ahead_and_can_be_named_in_a_manual_failover(self) -> None:
        self.assertTrue(self.is_counted(1, ["pg-2"], own_position=200))
        self.assertTrue(self.is_counted(1, ["pg-2"], failover=mock.Mock()))


class SynchronousStandbys(unittest.TestCase):
    def written(self, names: str) -> dict[str, str]:
        handler = mock.MagicMock(_config={"custom_conf": "base.conf"})
        handler._postgresql.major_version = 170000
        with (
            mock.patch.object(config, "transform_postgresql_parameter_value", lambda _, __, value, *___: value),
            mock.patch.object(synchronous_standbys, "declared_nodes", return_value=["pg-1", "pg-2"]),
        ):
            config.ConfigHandler.write_postgresql_conf(handler, {"synchronous_standby_names": names})  # type: ignore
        return dict(call.args for call in handler.config_writer().__enter__().write_param.mock_calls)

    def test_subscribers_wait_for_the_standbys_that_commits_wait_for(self) -> None:
        self.assertEqual(self.written('ANY 1 ("pg-3","pg-2")')["synchronized_standby_slots"], "pg_2,pg_3")

    def test_only_declared_nodes_acknowledge_while_no_standby_is_there(self) -> None:
        written = self.written("ANY 1 (*)")
        self.assertEqual(written["synchronous_standby_names"], 'ANY 1 ("any node","pg-1","pg-2")')
        self.assertEqual(written["synchronized_standby_slots"], "")

    def test_a_quorum_without_members_is_one_that_a_server_accepts(self) -> None:
        handler = mock.Mock()
        handler._postgresql.config.set_synchronous_standby_names.return_value = False
        with mock.patch.object(sync, "global_config", is_quorum_commit_mode=True):
            sync.SyncHandler.set_synchronous_standby_names(handler, ["*"])
        handler._postgresql.config.set_synchronous_standby_names.assert_called_once_with("ANY 1 (*)")


class Etcd(unittest.TestCase):
    def test_the_one_on_the_nodes_own_host_comes_first(self) -> None:
        client = mock.Mock(_config={"hosts": ["own", "b"]})
        self.assertEqual(etcd_client.nearest_first(lambda _, each: each, client, ["c", "b", "own"]), ["own", "b", "c"])

    def test_one_of_several_gets_a_second_to_answer_unless_it_is_watched(self) -> None:
        def timeout(nodes: int, given: float | None) -> Any:
            return etcd_client.with_short_timeout(lambda *_: {"timeout": 8}, None, nodes, given)["timeout"]

        self.assertEqual((timeout(3, None).total, timeout(1, None), timeout(3, 30)), (1.0, 8, 8))

    def request(self, path: str, status: int, body: bytes) -> Any:
        """The first of two members gives this response, and the second renews the lease.
        The responses have no URL, as after urllib3 has retried a connection."""
        client = mock.Mock()
        client._handle_server_response = lambda response: etcd3.Etcd3Client._handle_server_response(client, response)
        responses = [(status, body), (200, b'{"result": {"TTL": "20"}}')]
        send = mock.Mock(side_effect=[HTTPResponse(data, status=code) for code, data in responses])
        return etcd3.Etcd3Client._do_http_request(client, mock.Mock(), ["one", "two"], send, "POST", path)

    def test_a_failed_lease_renewal_is_retried(self) -> None:
        for status, body in (
            (503, b'{"error":{"code":14,"message":"the connection is draining"}}'),
            (500, b'{"error":{"code":2,"message":"malformed header: missing HTTP content-type"}}'),
            (500, b'{"error":{"grpc_code":2,"http_code":500,"message":"not a primary lessor"}}'),
            (200, b'{"result":{"TTL":"20"}}\n{"error":{"code":13,"message":"server closed the stream"}}'),
        ):
            with self.subTest(body):
                self.assertEqual(self.request("/v3/lease/keepalive", status, body), {"result": {"TTL": "20"}})

    def test_an_expired_lease_and_errors_of_other_requests_are_not_retried(self) -> None:
        self.assertEqual(self.request("/v3/lease/keepalive", 200, b'{"result":{"ID":"7"}}'), {"result": {"ID": "7"}})
        with self.assertRaises(etcd3.NotFound):
            self.request("/v3/kv/put", 404, b'{"code":5,"message":"etcdserver: requested lease not found"}')

    def test_a_node_that_starts_before_it_waits_a_little_longer_each_time(self) -> None:
        client = mock.Mock(_lease=None)
        client.refresh_lease.side_effect = [*7 * [etcd3.Etcd3Error("not started")], StopIteration]
        with mock.patch("time.sleep") as sleep, self.assertRaises(StopIteration):
            etcd3.Etcd3.create_lease(client)
        self.assertEqual([call.args[0] for call in sleep.mock_calls], [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 5])


class Waits(unittest.TestCase):
    """Records the sleeps of Patroni's own methods."""

    def setUp(self) -> None:
        waits.shorten_demotion(mock.Mock())
        self.enterContext(mock.patch.object(waits, "has_primary", side_effect=[False, False, True]))
        self.sleep = self.enterContext(mock.patch("time.sleep"))
        self.ha = mock.MagicMock(_join_aborted=False, is_paused=lambda: False)
        self.ha.state_handler.stop = lambda *_, on_shutdown, **__: on_shutdown(2, 1)

    def slept(self) -> list[float]:
        return [call.args[0] for call in self.sleep.mock_calls]

    def test_a_starting_server_is_polled_every_20_ms(self) -> None:
        server = mock.Mock(cancellable=mock.Mock(is_cancelled=False))
        server.check_startup_state_changed.side_effect = [False, False, True]
        Postgresql.wait_for_startup(server)
        self.assertEqual(self.slept(), [0.02, 0.02])

    def test_a_demotion_waits_briefly_for_the_standbys_and_then_until_there_is_a_primary(self) -> None:
        Ha.demote(self.ha, "graceful")
        self.assertEqual(self.slept(), [0.02, 0.05, 0.05])

    def test_a_shutdown_waits_briefly_for_the_standbys(self) -> None:
        self.ha.while_not_sync_standby = lambda stop: stop()
        Ha.shutdown(self.ha)
        self.assertEqual(self.slept(), [0.02])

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


class Versions(unittest.TestCase):
    def test_only_the_supported_range_is_accepted(self) -> None:
        versions = ["3.3.8", "4.0.6", "4.0.7", "4.0.10", "4.1.0", "4.1.5", "4.2.0", "5.0.0"]
        self.assertEqual(list(filter(check_patches.is_supported, versions)), versions[2:6])


class Standbys(unittest.TestCase):
    def test_a_dead_node_does_not_hold_up_an_election(self) -> None:
        client = mock.Mock()
        PatroniRequest.request(client, "GET", "https://pg-1:8008/patroni", timeout=2)
        timeout = client._pool.request.call_args.kwargs["timeout"]
        self.assertEqual((timeout.connect_timeout, timeout.read_timeout), (0.2, 2))

    def test_a_busy_one_has_patronis_timeout_for_a_failsafe_request(self) -> None:
        client = mock.Mock()
        PatroniRequest.request(client, "post", "https://pg-2:8008/failsafe", {}, timeout=2, retries=1)
        self.assertEqual(client._pool.request.call_args.kwargs["timeout"], 2)

    def test_one_that_does_not_stream_for_three_seconds_is_checked_for_diverged_wal(self) -> None:
        for state, is_paused, checks in (("streaming", False, 0), ("in archive recovery", False, 1), (None, True, 0)):
            with self.subTest(state=state, is_paused=is_paused):
                follow, ha = divergence.recheck_divergence(), mock.Mock()
                ha.is_paused.return_value = is_paused
                ha.state_handler.replication_state.return_value = state
                for now in (0, 1, 2, 3.5, 4):
                    with mock.patch("time.monotonic", return_value=now):
                        follow(lambda _: None, ha)
                self.assertEqual(ha._rewind.trigger_check_diverged_lsn.call_count, checks)

    def test_the_slot_of_an_absent_node_is_kept_only_while_it_is_declared(self) -> None:
        patroni = mock.MagicMock()
        patroni.dcs._build_retain_slots = lambda _cluster, _slots: ["pg_2", "pg_3"]
        member_slots.drop_slots_of_removed_nodes(patroni)
        for declared_nodes, kept in (([["pg-1", "pg-2"]], ["pg_2"]), (ValueError("half a file"), ["pg_2", "pg_3"])):
            with (
                self.subTest(declared_nodes=declared_nodes),
                mock.patch.object(member_slots, "declared_nodes", side_effect=declared_nodes),
            ):
                self.assertEqual(patroni.dcs._build_retain_slots(None, None), kept)

    def test_a_primary_that_never_lost_its_lease_keeps_the_slots_of_absent_nodes(self) -> None:
        dcs = mock.Mock(_last_retain_slots={})
        dcs._build_retain_slots = lambda _cluster, _slots: sorted(dcs._last_retain_slots)
        member_slots.keep_slots_of_absent_nodes(dcs)
        cluster = mock.Mock(status=mock.Mock(retain_slots=["pg_1", "pg_2"]))
        self.assertEqual(dcs._build_retain_slots(cluster, {}), ["pg_1", "pg_2"])
        del dcs._last_retain_slots["pg_2"]  # its week is over
        self.assertEqual(dcs._build_retain_slots(cluster, {}), ["pg_1"])


class Log(unittest.TestCase):
    def test_a_message_that_is_repeated_is_logged_once(self) -> None:
        with self.assertLogs("patroni.ha") as log:
            for message in ("no action", "no action", "promoted", "no action"):
                logging.getLogger("patroni.ha").info(message)
        self.assertEqual([record.message for record in log.records], ["no action", "promoted", "no action"])
