"""pg-1 starts. By etcd, the cluster has reached 900 on timeline 2, of which pg-1 had flushed 500."""

import tempfile
import unittest
from typing import Any
from unittest import mock

import outdated_data
from patroni.exceptions import DCSError
from wal_end import WalEnd


class Start(unittest.TestCase):
    def start(self, end: WalEnd | OSError, archived: WalEnd | None = None, answers: bool = True) -> Any:
        self.patroni = patroni = mock.MagicMock(tags={})
        patroni.postgresql.configure_mock(name="pg-1", state="stopped", data_directory_empty=lambda: False)
        patroni.postgresql.data_dir = f"{self.enterContext(tempfile.TemporaryDirectory())}/data"
        patroni.ha.is_standby_cluster.return_value = False
        patroni.ha.cluster = mock.Mock(timeline=2, failover=None, status=mock.Mock(last_lsn=900, slots={"pg_1": 500}))
        patroni.dcs._client.range.return_value = {}
        self.read = self.enterContext(mock.patch.object(outdated_data, "read_wal_end", side_effect=[end] * 3))
        self.enterContext(mock.patch.object(outdated_data.ArchiveComparison, "compare", return_value=archived))
        self.enterContext(mock.patch.object(outdated_data, "logger"))
        data = outdated_data.OutdatedData(patroni)
        with mock.patch.object(outdated_data.threading, "Thread"):
            data.update()
        if answers and data.archive:
            data.archive.run()
            data.update()
        return data

    def test_who_may_lead(self) -> None:
        for end, archived, kind in (
            (WalEnd(2, 500), None, None),  # lags, but has lost nothing
            (WalEnd(2, 500), WalEnd(2, 800), None),
            (WalEnd(3, 100), None, None),  # a subscriber that was seeded from a base backup
            (WalEnd(2, 499), None, "position"),
            (WalEnd(1, 600), None, "timeline"),
            (WalEnd(2, 900), WalEnd(2, 950), "archive"),
            (WalEnd(2, 900), WalEnd(3, 0), "archive"),
            (PermissionError(), None, "unreadable"),
        ):
            with self.subTest(end=end, archived=archived):
                may_lead = self.start(end, archived).may_lead()
                self.assertEqual((may_lead, self.patroni.tags.get("outdated")), (kind is None, kind))

    def test_a_node_that_has_caught_up_may_lead_and_is_not_read_again(self) -> None:
        data = self.start(WalEnd(2, 100))
        self.read.side_effect = [WalEnd(2, 500)]
        for _ in range(2):
            data.update()
        self.assertEqual((data.may_lead(), self.patroni.tags), (True, {}))

    def test_a_clone_that_lacks_what_the_node_had_flushed_has_no_vote_from_its_start(self) -> None:
        data = self.start(WalEnd(2, 500))
        self.patroni.postgresql.configure_mock(role="uninitialized", data_directory_empty=lambda: True)
        data.update()
        self.patroni.postgresql.data_directory_empty = lambda: False
        self.read.side_effect = [WalEnd(2, 400), WalEnd(2, 500)]
        with mock.patch.object(outdated_data, "is_unstarted_copy", return_value=True):
            data.compare_new_clone()
        self.assertEqual((data.may_lead(), self.patroni.tags.get("outdated")), (False, "position"))
        data.update()
        self.assertEqual((data.may_lead(), self.patroni.tags), (True, {}))

    def test_only_a_manual_failover_to_this_node_overrules(self) -> None:
        for leader, candidate, expected in (("pg-2", "pg-1", False), (None, "pg-2", False), (None, "pg-1", True)):
            data = self.start(WalEnd(2, 100), WalEnd(3, 0))
            self.patroni.ha.cluster.failover = mock.Mock(leader=leader, candidate=candidate)
            self.assertIs(data.may_lead(), expected)

    def test_crash_recovery_is_skipped_only_while_the_wal_ends_in_an_archived_file(self) -> None:
        for is_archived, position, expected in ((True, 900, True), (False, 900, False), (True, 950, False)):
            data = self.start(WalEnd(2, 900))
            data.archive.has_current_segment = is_archived
            self.read.side_effect = [WalEnd(2, position)]
            with mock.patch.object(data, "skip_crash_recovery") as skip:
                self.assertEqual((data.recover(lambda: "started"), skip.called), ("started", expected))

    def test_the_cycle_ends_if_the_leader_key_cannot_be_released(self) -> None:
        self.assertRaises(DCSError, self.start(WalEnd(2, 100)).release_leader_key, lambda: None)

    def test_a_silent_repository_delays_the_start_and_its_late_answer_is_reported(self) -> None:
        data = self.start(WalEnd(2, 900), WalEnd(3, 0), answers=False)
        self.assertFalse(data.may_lead())
        self.assertIn("comparing", data.recover(lambda: "started"))
        data.archive.deadline = 0
        self.assertEqual((data.may_lead(), data.recover(lambda: "started")), (True, "started"))
        self.patroni.postgresql.configure_mock(state="running", role="primary")
        data.archive.run()
        data.update()
        self.assertEqual((data.may_lead(), self.patroni.tags["outdated"]), (True, "promoted"))
