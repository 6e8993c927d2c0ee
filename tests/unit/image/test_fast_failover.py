"""Run by image.test.ts. tests/e2e/failover/model.test.ts searches the larger clusters."""

import os
import sys
import tempfile
import unittest
from typing import Any
from unittest import mock

import fast_failover_rule as rule
from leader_keys import encode, read_keys, write_sync
from fast_failover_model import SAFEGUARDS, Model
from fast_failover_rule import Leader, Sync

ABSENT = (
    "psutil",
    "psycopg2",
    "patroni",
    "patroni.api",
    "patroni.dcs",
    "patroni.exceptions",
    "patroni.ha",
)  # only the image has them
with mock.patch.dict(sys.modules, {name: mock.MagicMock() for name in ABSENT}):
    import fast_failover
    import upstream

LEADER = Leader("a", 7)


def sync_of(standbys: str, quorum: int, left: str = "", term: int = 7) -> Sync:
    return Sync("a", frozenset(standbys), quorum, frozenset(left), term)


class Rule(unittest.TestCase):
    def test_as_many_must_leave_as_keep_the_leader_from_any_acknowledgement(self) -> None:
        for standbys, number, must_leave in (
            *((1, 1, 1), (2, 1, 2), (2, 2, 1)),
            *((4, 1, 4), (4, 2, 3), (4, 3, 2)),
        ):
            names = "bcde"[:standbys]
            left = ""
            while change := rule.next_change(
                LEADER, sync_of(names, standbys - number, left), names[len(left)], False, False
            ):
                left += names[len(left)]
                if not change.leader.name:
                    break
            self.assertEqual(len(left), must_leave, (standbys, number))
            self.assertEqual(change and change.sync.standbys, frozenset(left))

    def test_it_waits_for_others_who_may_be_about_to_leave(self) -> None:
        change = rule.next_change(LEADER, sync_of("bc", 0), "b", returns=False, waits=True)
        self.assertEqual(change, (LEADER, sync_of("bc", 0, "b")))
        self.assertIsNone(rule.next_change(LEADER, sync_of("bc", 0, "b"), "b", returns=False, waits=True))
        change = rule.next_change(LEADER, sync_of("bc", 0, "b"), "c", returns=False, waits=True)
        self.assertEqual(change and change.leader.name, "")

    def test_entries_for_an_earlier_term_do_not_count(self) -> None:
        change = rule.next_change(LEADER, sync_of("bc", 1, "b", term=6), "c", returns=False, waits=False)
        self.assertEqual(change, (LEADER, sync_of("bc", 1, "c")))

    def test_a_returning_standby_always_writes(self) -> None:
        change = rule.next_change(LEADER, sync_of("bc", 1, "c"), "b", returns=True, waits=False)
        self.assertEqual(change, (LEADER, sync_of("bc", 1, "c")))

    def test_a_moment_after_a_failover_the_old_primary_is_a_voter(self) -> None:
        self.assertEqual(rule.voters(Leader("b", 8), sync_of("bc", 1)), {"a", "c"})

    def test_a_primary_that_was_replaced_does_not_take_the_key_again(self) -> None:
        change = rule.next_change(LEADER, sync_of("b", 0), "b", returns=False, waits=False)
        assert change
        self.assertTrue(rule.was_replaced(change.sync, "a"))
        self.assertFalse(rule.was_replaced(change.sync, "b"))
        self.assertFalse(rule.was_replaced(sync_of("bc", 1, "b"), "a"))


class Search(unittest.TestCase):
    def test_nothing_goes_wrong_in_a_pair(self) -> None:
        states, trace = Model(1, 1).search()
        self.assertEqual(trace, [])
        self.assertGreater(states, 4000)

    def test_without_any_of_what_must_hold_something_does(self) -> None:
        for safeguard, cluster in SAFEGUARDS.items():
            if cluster[0] == 1:
                with self.subTest(safeguard):
                    self.assertNotEqual(Model(*cluster, without=safeguard).search()[1], [])


class Keys(unittest.TestCase):
    def answer(self, *pairs: tuple[str, str] | None) -> list[dict[str, Any]]:
        """As etcd does, which leaves out what is empty."""
        found = [
            [{"value": encode(pair[0]), "mod_revision": pair[1], "lease": "5"}] if pair else None for pair in pairs
        ]
        return [{"response_range": {"kvs": each} if each else {}} for each in found]

    def test_what_patroni_wrote_is_read_and_written_like_that(self) -> None:
        value = '{"leader": "a", "quorum": 1, "sync_standby": "b,c"}'
        keys = read_keys(self.answer(("a", "7"), (value, "9")))
        self.assertEqual(keys[:4], (LEADER, "5", Sync("a", frozenset("bc"), 1), "9"))
        assert keys.sync
        self.assertEqual(write_sync(keys.sync), {"leader": "a", "quorum": 1, "sync_standby": "b,c"})

    def test_where_commits_wait_for_no_standby_there_is_no_rule(self) -> None:
        self.assertEqual(read_keys(self.answer(None, None))[:4], (None, "", None, "0"))
        self.assertIsNone(read_keys(self.answer(("a", "7"), ("{}", "9"))).sync)


class Following(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.upstream = upstream.Upstream(folder.name)

    def trusted(self) -> list[str]:
        return os.listdir(self.folder)

    def test_after_a_start_it_trusts_no_primary_before_it_has_rejoined(self) -> None:
        self.upstream.follow("a", 7)
        self.assertEqual(self.trusted(), [])
        self.upstream.rejoin("a", 7)
        self.assertEqual(self.trusted(), ["a.crt"])

    def test_it_trusts_a_new_primary_at_once_and_never_an_earlier_one(self) -> None:
        self.upstream.rejoin("a", 7)
        self.upstream.leave(7)
        self.upstream.follow("a", 7)
        self.assertEqual(self.trusted(), [])
        self.upstream.follow("b", 8)
        self.upstream.follow("a", 7)
        self.assertEqual(self.trusted(), ["b.crt"])

    def test_an_old_primary_trusts_its_successor(self) -> None:
        self.upstream.become_primary(7)
        self.upstream.follow("b", 8)
        self.assertEqual(self.trusted(), ["b.crt"])


class Probing(unittest.TestCase):
    def test_a_node_that_was_frozen_itself_considers_no_primary_unreachable(self) -> None:
        heartbeat = fast_failover.Heartbeat(2)
        with (
            mock.patch.object(fast_failover.threading, "Thread"),
            mock.patch.object(fast_failover.time, "monotonic") as now,
        ):
            for now.return_value in (0.0, 0.3, 60.0):
                heartbeat.probe("a", "https://a:8008/patroni")
            self.assertFalse(heartbeat.is_silent())
            for second in range(9):
                now.return_value = 61 + second * 0.3
                heartbeat.probe("a", "https://a:8008/patroni")
            self.assertTrue(heartbeat.is_silent())
            now.return_value = 70
            heartbeat.probe("b", "https://b:8008/patroni")
            self.assertFalse(heartbeat.is_silent())

    def test_any_answer_counts_but_that_of_another_node(self) -> None:
        heartbeat = fast_failover.Heartbeat(2)
        heartbeat.url = "https://a:8008/patroni"
        for output, unanswered in ((b"", 0), (b"primary a", 0), (b"standby b", 5)):
            heartbeat.unanswered = 5
            with mock.patch("socket.create_connection") as connect, mock.patch("socket.gethostbyname", str.upper):
                connect.return_value.__enter__.return_value.recv.return_value = output
                heartbeat.slow_probe("a", heartbeat.url)
            connect.assert_called_once_with(("A", 8009), timeout=2)
            self.assertEqual(heartbeat.unanswered, unanswered, output)

    def test_only_the_primarys_own_quick_response_avoids_the_slow_probe(self) -> None:
        for output, unanswered in ((["primary", "a"], 0), ([], 1), (["standby", "b"], 1), (TimeoutError(), 1)):
            heartbeat = fast_failover.Heartbeat(2)
            heartbeat.url, heartbeat.address = "https://a:8008/patroni", "A"
            with (
                mock.patch.object(fast_failover, "fetch_role", side_effect=[output]),
                mock.patch.object(fast_failover.threading, "Thread") as thread,
            ):
                heartbeat.probe("a", heartbeat.url)
            self.assertEqual((heartbeat.unanswered, thread.call_count), (unanswered, unanswered), output)


class Disabled(unittest.TestCase):
    def setUp(self) -> None:
        self.patroni = mock.MagicMock(config={"succession": {"silence": 2, "enabled": False}})
        self.patroni.ha.is_paused.return_value = False
        with mock.patch.multiple(fast_failover, LeaderKeys=mock.DEFAULT, Upstream=mock.DEFAULT, Heartbeat=mock.DEFAULT):
            self.node: Any = fast_failover.FastFailover(self.patroni)
        self.node.has_lost_stream, self.node.leave, self.node.decide = mock.Mock(), mock.Mock(), mock.Mock()

    def test_a_standby_leaves_a_silent_primary_only_after_a_reload_without_the_setting(self) -> None:
        self.node.step()
        self.node.leave.assert_not_called()
        self.patroni.config = {"succession": {"silence": 2}}
        self.node.step()
        self.node.leave.assert_called_once()

    def test_a_standby_that_has_left_still_fences_the_primary_or_returns_to_it(self) -> None:
        self.node.upstream.may_follow.return_value = False
        self.node.step()
        self.node.decide.assert_called_once()
