import json
import time
from functools import partial
from typing import Any
from unittest import mock

import bootstrap_election
import election
from fast_failover import check_sync_condition
from fast_failover_rule import Sync
from files import read_text
from patched_patroni import PRIMARY, PatchTest, fails_without, member
from patching import IncompatiblePatroni
from patroni import psycopg
from patroni.api import RestApiHandler
from patroni.collections import CaseInsensitiveSet
from patroni.dcs import Failover, Status, SyncState, TimelineHistory
from patroni.request import PatroniRequest
from wal_directory import FORCED_FAILOVERS

HISTORY = TimelineHistory.from_node(1, '[[1,50,"no recovery target specified"]]')


class Votes(PatchTest):
    def counts(self, position: int = 100, **fields: Any) -> bool:
        answer = {"role": "replica", "timeline": 2, "xlog": {"received_location": position}, **fields}
        self.stub(self.patroni, request=mock.Mock(data=json.dumps(answer).encode()))
        self.stub(self.dcs._client._dns_resolver, resolve_async=None)
        return self.ha.fetch_node_status(member("pg-2")).reachable

    @fails_without("Ha.fetch_node_status")
    def test_another_node_at_a_members_address_has_no_second_vote(self) -> None:
        self.assertTrue(self.counts(patroni={"name": "pg-2"}))
        self.assertFalse(self.counts(patroni={"name": "pg-3"}))
        self.patroni.request._pool.clear.assert_called_once_with()
        self.dcs._client._dns_resolver.resolve_async.assert_called_once()

    def test_a_standby_that_still_replays_its_own_wal_has_no_vote_in_a_quorum(self) -> None:
        self.assertTrue(self.counts(replays=True))
        self.stub(self.ha, is_synchronous_mode=True)
        self.assertFalse(self.counts(replays=True))

    def test_a_standby_that_has_lost_wal_has_no_vote_unlike_one_that_only_lags(self) -> None:
        self.assertFalse(self.counts(tags={"outdated": "position"}))
        self.assertTrue(self.counts(tags={"outdated": "archive"}))

    def test_a_fenced_primary_is_not_asked(self) -> None:
        self.assign(self.hooks.fast_failover, left="pg-2")
        self.assertFalse(self.counts())
        self.patroni.request.assert_not_called()

    def test_a_node_that_is_ahead_but_cannot_be_promoted_holds_up_no_election(self) -> None:
        self.stub(self.ha, check_timeline=True, is_failsafe_mode=True)
        self.set_cluster(history=HISTORY)
        self.assertEqual([self.counts(200), self.counts(200, timeline=1), self.counts(timeline=1)], [True, False, True])
        self.assign(self.dcs, _last_failsafe={"check": ""})
        self.assertFalse(self.counts(200))
        self.set_cluster(history=HISTORY, failover=Failover(1, None, "pg-2", None))
        self.assertTrue(self.counts(200, timeline=1))

    @fails_without("RestApiHandler.get_postgresql_status")
    def test_a_server_that_cannot_be_asked_counts_as_replaying(self) -> None:
        def query(answer: Any, statement: str, **_: Any) -> Any:
            if answer and statement == election.REPLAYS:
                return answer
            raise psycopg.Error()

        for answer, expected in (([(False,)], False), (None, True)):
            handler = mock.MagicMock(path="/patroni", server=mock.Mock(patroni=self.patroni))
            handler.query.side_effect = partial(query, answer)
            with mock.patch("patroni.api.logger"):
                self.assertIs(RestApiHandler.get_postgresql_status(handler).get("replays"), expected)

    @fails_without("PatroniRequest.request")
    def test_a_dead_node_does_not_hold_up_an_election_and_a_busy_one_has_time_for_failsafe(self) -> None:
        client = mock.Mock()
        for method in ("GET", "post"):
            PatroniRequest.request(client, method, "https://pg-1:8008/", timeout=2)
        timeouts = [str(call.kwargs["timeout"]) for call in client._pool.request.mock_calls]
        self.assertEqual(timeouts, ["Timeout(connect=0.2, read=2, total=None)", "2"])

    @fails_without("Ha.load_cluster_from_dcs")
    def test_a_members_name_is_resolved_once_for_each_of_its_leases(self) -> None:
        resolve = self.stub(self.dcs._client._dns_resolver, resolve_async=None)
        self.stub(self.server, data_directory_empty=True)
        for lease in ("1", "1", "2", "2"):
            self.set_cluster(members=[member("pg-2", lease)])
            self.ha.load_cluster_from_dcs()
        self.assertEqual(resolve.mock_calls, [mock.call("pg-2", 8008, attempt=10)] * 2)

    @fails_without("SyncHandler.current_state")
    def test_a_disconnected_standby_stays_a_voter_while_the_others_lag(self) -> None:
        self.stub(self.server, synchronous_standby_names="ANY 1 (a,b)", synchronous_commit="on", query=[])
        lagging = {"pid": 1, "application_name": "a", "sync_state": "quorum", "flush_lsn": 50, "replay_lsn": 50}
        self.stub(self.server, get_primary_timeline=1, pg_stat_replication=[lagging])
        self.set_cluster(members=[member("a", state="running")])
        self.assertEqual(self.server.sync_handler.current_state(self.ha.cluster).active, CaseInsensitiveSet("ab"))


class Start(PatchTest):
    @fails_without("Ha.bootstrap")
    def test_no_database_is_created_while_another_node_has_one(self) -> None:
        self.stub(bootstrap_election, declared_nodes=["check", "pg-2"])
        self.set_cluster(members=[member("check", has_data=False), member("pg-2", has_data=True)])
        self.assertEqual(self.ha.bootstrap(), "waits for pg-2")

    @fails_without("Etcd3.touch_member")
    def test_a_node_publishes_whether_it_has_data(self) -> None:
        put = self.stub(self.dcs._client, put={})
        self.dcs.touch_member({"state": "stopped"})
        self.assertIs(json.loads(put.call_args.args[1]).get("has_data"), True)

    @fails_without("Ha.recover")
    def test_crash_recovery_waits_for_the_comparison_with_the_archive(self) -> None:
        self.stub(self.hooks.election.data, awaits_archive=True)
        self.stub(self.server, controldata={"Database cluster state": "in production"})
        recovery = self.stub(self.ha, _handle_crash_recovery="doing crash recovery")
        self.ha.recover()
        recovery.assert_not_called()


class FastFailover(PatchTest):
    @fails_without("Ha.is_healthiest_node")
    def test_a_fenced_primary_is_not_elected(self) -> None:
        self.set_cluster(status=Status(100, None, []))
        self.stub(self.server, is_primary=True, get_primary_timeline=1)
        for left, is_elected in ((frozenset(), True), (frozenset({"pg-3"}), False)):
            self.stub(self.hooks.fast_failover.keys, read=mock.Mock(sync=Sync("check", frozenset({"pg-3"}), 0, left)))
            self.assertIs(self.ha.is_healthiest_node(), is_elected)

    @fails_without("ConfigHandler.build_recovery_params", "Ha.update_failsafe")
    def test_a_standby_accepts_only_the_primary_that_it_follows(self) -> None:
        upstream = self.hooks.fast_failover.upstream
        self.stub(upstream, follow=None)
        self.stub(self.ha._failsafe, update=None)
        connection = self.server.config.build_recovery_params(PRIMARY)["primary_conninfo"]
        self.assertEqual(connection.get("sslrootcert"), upstream.file("pg-1"))
        self.assertEqual(self.ha.update_failsafe({"name": "pg-3"}), "does not follow this leader")

    @fails_without("PatroniEtcd3Client.call_rpc")
    def test_votes_that_were_counted_with_an_outdated_sync_key_are_void(self) -> None:
        self.dcs._client.deleterange(self.dcs.leader_path)
        try:
            check_sync_condition(self.patroni)
        except IncompatiblePatroni as error:
            self.fail(error)


class OnRequest(PatchTest):
    @fails_without("Ha.manual_failover_process_no_leader")
    def test_a_switchover_needs_votes_and_a_forced_failover_is_recorded(self) -> None:
        self.stub(self.ha, quorum_commit_mode_is_active=True)
        self.stub(self.server, get_replica_timeline=3)
        for leader in ("pg-1", None):
            self.set_cluster(failover=Failover(1, leader, "check", None), sync=SyncState(1, "pg-1", "check,pg-3", 1))
            self.assertIs(self.ha.manual_failover_process_no_leader(), leader is None)
        self.assertEqual(read_text(f"{self.server.data_dir}/{FORCED_FAILOVERS}"), "3\n")

    @fails_without("Ha.process_unhealthy_cluster")
    def test_a_stalled_switchover_is_cancelled(self) -> None:
        self.set_cluster(failover=Failover(1, "pg-1", "pg-3", None))
        self.assign(self.hooks.switchover, version=1, since=time.monotonic() - 11)
        self.stub(self.ha, is_healthiest_node=True, acquire_lock=False, follow="following")
        cancel = self.stub(self.dcs, manual_failover=True)
        self.ha.process_unhealthy_cluster()
        cancel.assert_called_once_with("", "", version=1)
