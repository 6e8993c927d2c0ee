"""Which backup and which timeline a restore takes, and what it refuses. tests/e2e/restore has it with pgBackRest."""

import json
import os
import tempfile
import unittest
from typing import Any
from unittest import mock

import archived_wal
import repository
import restore
from programs import Failure
from wal import SEGMENT, Commit, Timeline, as_lsn, file_name

# Timeline 1 wrote until second 3000. At 5000, the cluster went back to WAL file 15, and has written timeline 2 since.
TIMELINES = {1: Timeline(0, {}), 2: Timeline(5000, {1: 15 * SEGMENT})}
LAST = {1: Commit(3000, 30 * SEGMENT), 2: Commit(7000, 25 * SEGMENT)}


def backup(label: str, timeline: int, file: int, second: int) -> dict[str, Any]:
    name, lsn = file_name(timeline, file), as_lsn(file * SEGMENT)
    ends = {"lsn": {"start": lsn, "stop": lsn}, "archive": {"start": name, "stop": name}}
    return {"label": label, "timestamp": {"stop": second}, "info": {"size": 1}, **ends}


BACKUPS = [backup("common", 1, 10, 1000), backup("abandoned", 1, 20, 2000), backup("present", 2, 18, 6000)]


def at(second: int) -> list[str]:
    return ["--type=time", f"--target={restore.format_time(second)}", "--target-action=promote"]


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.archive = mock.MagicMock(last_commit=LAST.get, newest_at=7000, end=lambda each, *_: LAST[each].position)
        self.archive.configure_mock(timelines=lambda: TIMELINES, active_timelines=lambda each: each)
        self.archive.__enter__.return_value = self.archive
        self.pgbackrest, self.stop = mock.Mock(), mock.Mock()
        self.replayed = mock.Mock(return_value=25 * SEGMENT)
        replaced = {
            **dict.fromkeys(
                ("require_reachable", "read_conflict", "read_log", "last_replayed_time", "invalid_databases"),
                lambda *_: None,
            ),
            "info": lambda name: {"name": name, "archive": [{"id": "17-1"}], "backup": BACKUPS, "monthly": []},
            "Archive": lambda _: self.archive,
            "restore": self.pgbackrest,
            "last_replayed_position": self.replayed,
            "stop": self.stop,
        }
        self.enterContext(mock.patch.multiple(restore, **replaced))
        self.list_files = self.enterContext(mock.patch.object(repository, "list_files", return_value={}))

    def chosen(self, *options: str) -> tuple[str, str]:
        """The backup and the timeline that pgBackRest is given."""
        restore.restore_to_target("shop", "/data", list(options), lambda _: None)
        given = dict(each.split("=", 1) for each in self.pgbackrest.call_args.args[3] if "=" in each)
        return given["--set"], given["--target-timeline"]


class Target(Case):
    def test_the_newest_state_is_that_of_the_present_timeline(self) -> None:
        self.assertEqual(self.chosen(), ("present", "current"))

    def test_a_timeline_that_was_archived_after_the_index_counts_as_taken(self) -> None:
        self.list_files.return_value = {"00000002.history": {}, "00000007.history": {}}
        self.chosen()
        self.assertEqual(self.pgbackrest.call_args.kwargs["taken"], 7)

    def test_nothing_is_restored_if_the_taken_timelines_cannot_be_listed(self) -> None:
        self.list_files.side_effect = Failure("the bucket does not answer")
        self.assertRaisesRegex(Failure, "does not answer", self.chosen)
        self.pgbackrest.assert_not_called()

    def test_a_moment_of_an_abandoned_timeline_is_reached_on_that_one(self) -> None:
        self.assertEqual(self.chosen(*at(2500)), ("abandoned", "current"))

    def test_a_backup_of_an_abandoned_timeline_is_passed_over(self) -> None:
        self.assertEqual(self.chosen(*at(5500)), ("common", "2"))

    def test_a_named_backup_outside_the_targets_history_is_refused(self) -> None:
        self.assertRaisesRegex(Failure, "abandoned cannot be recovered", self.chosen, *at(6500), "--set=abandoned")

    def test_a_moment_before_the_first_backup_is_refused(self) -> None:
        self.assertRaises(restore.NoBackup, self.chosen, *at(500))

    def test_a_moment_after_the_last_wal_is_refused_except_for_a_subscriber(self) -> None:
        self.assertRaisesRegex(Failure, "no WAL was archived after that time", self.chosen, *at(9000))
        self.assertEqual(self.chosen(*at(9000), restore.FOLLOWS), ("present", "current"))

    def test_a_recovery_that_ends_before_the_last_commit_is_a_failure(self) -> None:
        self.replayed.return_value = 22 * SEGMENT
        self.assertRaisesRegex(Failure, "a file in between is missing or damaged", self.chosen)
        self.stop.assert_called_once()


class DroppedDatabase(Case):
    def find(self, name: str, oid: int | None = None) -> str:
        listed = json.dumps([{"backup": [{"database-ref": [{"oid": 16400, "name": "shop"}]}]}])
        drops = {file_name(2, 20): ("0/14000100", 16400), file_name(2, 22): ("0/16000100", 16999)}
        record = "rmgr: Database, prev {}, desc: DROP dir 1663/{}"
        self.archive.search = lambda files, *_: [
            (each, [record.format(*drops[each])]) for each in reversed(files) if each in drops
        ]
        with mock.patch.object(restore, "pgbackrest", return_value=listed):
            return restore.find_drop(self.archive, TIMELINES, BACKUPS, name, lambda _: None, oid)

    def test_is_found_by_its_oid_though_another_one_was_dropped_later(self) -> None:
        self.assertEqual(self.find("shop"), "0/14000100")

    def test_that_has_taken_the_name_of_another_is_found_by_its_own_oid(self) -> None:
        self.assertEqual(self.find("shop", 16999), "0/16000100")

    def test_that_no_backup_knows_is_the_last_unknown_one(self) -> None:
        self.assertEqual(self.find("younger"), "0/16000100")


class Files(Case):
    def test_a_restore_that_runs_out_of_space_leaves_none(self) -> None:
        def fail(_stanza: str, data: str, *_: object, **__: object) -> None:
            os.makedirs(restore.staged_data(data))
            raise restore.NoDiskSpace(0, 10, 9)

        self.pgbackrest.side_effect = fail
        with tempfile.TemporaryDirectory() as volume:
            self.assertRaises(Failure, restore.restore_server, "shop", f"{volume}/data", [], lambda _: None)
            self.assertEqual(os.listdir(volume), [])

    def test_the_new_timeline_is_archived_except_for_the_wal_file_in_use(self) -> None:
        with tempfile.TemporaryDirectory() as data:
            os.makedirs(f"{data}/pg_wal/archive_status")
            for name in (file_name(1, 4), "00000002.history", file_name(2, 5), file_name(2, 6)):
                open(f"{data}/pg_wal/{name}", "w").close()
            restore.queue_new_timeline(data)
            ready = sorted(os.listdir(f"{data}/pg_wal/archive_status"))
        self.assertEqual(ready, ["00000002.history.ready", f"{file_name(2, 5)}.ready"])


class Search(unittest.TestCase):
    """The archive has 200 files, with the restore point `early` in the tenth."""

    def setUp(self) -> None:
        files = {f"17-1/{file_name(1, number)}-hash.zst": {"time": number} for number in range(1, 201)}
        replaced = {"raw_info": lambda _: {"backup": [], "monthly": []}, "archived_files": lambda _: files}
        self.enterContext(mock.patch.multiple(archived_wal, **replaced, execute=self.dump, CORES=2))
        self.archive = self.enterContext(archived_wal.Archive("shop"))
        self.read = self.enterContext(mock.patch.object(self.archive, "read"))
        self.read.side_effect = lambda _path, _command, into: open(into, "w").close()

    def dump(self, _program: str, _kind: str, file: str, *_: str, **__: object) -> mock.Mock:
        self.assertLessEqual(len(os.listdir(os.path.dirname(file))), 5)
        return mock.Mock(stdout="lsn: 0/A000028, desc: RESTORE_POINT early" if file.endswith(file_name(1, 10)) else "")

    def test_finds_an_old_restore_point_and_keeps_few_files_at_a_time(self) -> None:
        self.assertEqual(self.archive.find_restore_point("early", 0, lambda _: None), (1, 10 * SEGMENT + 40))

    def test_ends_at_the_named_backup(self) -> None:
        self.assertIsNone(self.archive.find_restore_point("early", 151 * SEGMENT, lambda _: None))
        self.assertEqual(self.read.call_count, 50)
