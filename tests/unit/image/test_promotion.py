"""Run by image.test.ts."""

import os
import signal
import sys
import tempfile
import unittest
from unittest import mock

from wal import newest_timeline

with mock.patch.dict(
    sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock(NoSuchProcess=OSError)
):  # which only the image has
    import promotion
    import standby_sessions
    import wal_directory


class Clients(unittest.TestCase):
    def test_network_clients_are_terminated_before_a_promotion_and_the_cluster_s_own_processes_are_not(self) -> None:
        for titles, is_terminated in (
            (["postgres: shop: app app 10.0.0.2(4711) idle"], True),
            (["postgres: shop: app backup 10.0.0.2(4711) authentication"], True),
            (["postgres -D /data"], True),
            (["postgres -D /data", "postgres: shop: walsender replicator 10.0.0.3(4711) startup"], False),
            (["postgres: shop: postgres postgres [local] idle"], False),
            (["postgres: shop: startup recovering 01"], False),
        ):
            process = mock.Mock(cmdline=mock.Mock(side_effect=[[titles[0]], *[[titles[-1]]] * 9]))
            with (
                mock.patch.object(standby_sessions.time, "monotonic", side_effect=[0, 0, 1]),
                standby_sessions.without_clients(mock.Mock(children=mock.Mock(return_value=[process]))),
            ):
                self.assertTrue(standby_sessions.promoting.is_set())
                self.assertEqual(process.terminate.called, is_terminated, titles)


class End(unittest.TestCase):
    def test_what_holds_the_end_of_recovery_up_is_woken_or_ended_until_it_is_over(self) -> None:
        startup, slots, client = (
            mock.Mock(cmdline=lambda title=title: [f"postgres: shop: {title}"])
            for title in ("startup recovering 01", "slotsync worker", "app app 10.0.0.2(5432) startup")
        )
        server = mock.Mock(children=mock.Mock(side_effect=[[startup, client], [startup, slots], [client]]))
        with mock.patch.object(promotion.time, "sleep"):
            promotion.wake_startup_process(server)
        self.assertEqual(startup.send_signal.mock_calls, [mock.call(signal.SIGHUP)] * 2)
        slots.terminate.assert_called_once_with()
        self.assertEqual(client.send_signal.mock_calls + client.terminate.mock_calls, [])

    def test_a_server_that_does_not_run_has_none(self) -> None:
        promotion.wake_startup_process(None)


class UnusedTimeline(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.add("00000003.history", "1\t0/3000060\tno recovery target specified\n")
        self.add("000000030000000000000007")

    def add(self, name: str, text: str = "") -> None:
        with open(f"{self.folder}/{name}", "w", encoding="utf-8") as file:
            file.write(text)

    def histories(self) -> list[str]:
        return sorted(name for name in os.listdir(self.folder) if name.endswith(".history"))

    def test_what_the_repository_has_is_taken_until_no_promotion_follows(self) -> None:
        promotion.reserve(self.folder, 5)
        self.assertEqual(self.histories(), [f"0000000{each}.history" for each in (3, 4, 5)])
        promotion.release(self.folder)
        self.assertEqual(self.histories(), ["00000003.history"])

    def test_after_a_promotion_standbys_still_find_what_they_ask_for(self) -> None:
        promotion.reserve(self.folder, 5)
        self.add("00000006.history", "3\t0/7000060\tno recovery target specified\n")
        promotion.release(self.folder)
        self.assertEqual(len(self.histories()), 4)

    def test_a_placeholder_that_a_power_failure_has_emptied_is_released(self) -> None:
        self.add("00000004.history")
        promotion.release(self.folder)
        self.assertEqual(self.histories(), ["00000003.history"])

    def test_in_a_failover_nothing_is_taken(self) -> None:
        for taken in (1, 2, 3):
            promotion.reserve(self.folder, taken)
        self.assertEqual(self.histories(), ["00000003.history"])
        self.assertEqual(newest_timeline(["000000030000000000000007", "archive_status"]), 1)


class LastFile(unittest.TestCase):
    def test_it_is_there_under_both_names_and_marked_as_archived(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            os.mkdir(f"{folder}/archive_status")
            for name in ("8A.partial", "9A.partial", "9A", "10A"):
                with open(f"{folder}/{name}", "w", encoding="utf-8") as file:
                    file.write(name)
            for _ in range(2):
                wal_directory.copy_partial_segments(folder)
            self.assertEqual(sorted(os.listdir(f"{folder}/archive_status")), ["8A.done"])
            with open(f"{folder}/8A", encoding="utf-8") as kept, open(f"{folder}/9A", encoding="utf-8") as present:
                self.assertEqual((kept.read(), present.read()), ("8A.partial", "9A"))
            self.assertFalse(os.path.samefile(f"{folder}/8A", f"{folder}/8A.partial"))

    def test_names_that_an_earlier_version_has_linked_get_a_file_each(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            with open(f"{folder}/35", "w", encoding="utf-8") as file:
                file.write("records")
            os.link(f"{folder}/35", f"{folder}/37")
            wal_directory.split_hard_links(folder)
            with open(f"{folder}/37", "r+", encoding="utf-8") as file:
                self.assertEqual(file.read(), "records")
                file.write(" and later ones")
            with open(f"{folder}/35", encoding="utf-8") as file:
                self.assertEqual((file.read(), sorted(os.listdir(folder))), ("records", ["35", "37"]))
        wal_directory.split_hard_links(folder)  # a node without data
