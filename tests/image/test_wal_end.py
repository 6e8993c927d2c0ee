"""Compares the end of the WAL in a real server's files with the position that the server reports."""

import shutil
import tempfile
import unittest
from unittest import mock

import newer_wal
from programs import run
from wal import SEGMENT, file_name, position
from wal_commits import commits_after
from wal_end import PAGE, WalEnd, is_restored, read_wal_end, record_restore


class RealWal(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.data = shutil.copytree("/usr/local/share/trial", f"{cls.folder}/data")
        # With this wal_level, an idle server writes nothing.
        options = f"-k {cls.folder} -h '' -F --wal_level=minimal --max_wal_senders=0 --autovacuum=off"
        run("pg_ctl", "start", "-D", cls.data, "-l", f"{cls.folder}/log", "-o", options)
        cls.addClassCleanup(run, "pg_ctl", "stop", "-D", cls.data, "-m", "immediate")

    def flushed_after(self, sql: str) -> WalEnd:
        output = run("psql", "-XAtqh", self.folder, "-c", sql, "-c", "select pg_current_wal_flush_lsn()")
        return WalEnd(1, position(output.split()[-1]))

    def commit(self, size: int = 1) -> WalEnd:
        return self.flushed_after(f"select pg_logical_emit_message(true, '', repeat('x', {size}))")

    def test_it_ends_at_the_flush_position_also_in_and_before_recycled_files(self) -> None:
        for size in (1, SEGMENT, 1):
            self.assertEqual(self.commit(size), read_wal_end(self.data))
            for sql in ("select pg_switch_wal()", "checkpoint"):
                self.assertEqual(self.flushed_after(sql), read_wal_end(self.data))

    def test_the_pages_of_an_unfinished_record_count(self) -> None:
        for size in (5 * PAGE, SEGMENT):
            self.commit(3 * PAGE)
            cut = (self.commit(size).position // PAGE - 1) * PAGE
            with tempfile.TemporaryDirectory() as copy:
                shutil.copytree(f"{self.data}/pg_wal", f"{copy}/pg_wal")
                with open(f"{copy}/pg_wal/{file_name(1, cut // SEGMENT)}", "r+b") as file:
                    file.truncate(cut % SEGMENT)
                    file.truncate(SEGMENT)
                self.assertEqual(read_wal_end(copy), WalEnd(1, cut))

    def test_the_rest_of_an_archived_file_counts_only_with_a_commit(self) -> None:
        old, current = self.commit(), self.commit()
        self.flushed_after("select pg_switch_wal()")
        name = file_name(1, current.position // SEGMENT)
        archive = {"": {name[:16]: {}}, name[:16]: {f"{name}-0.zst": {"time": 2}}}
        self.enterContext(mock.patch.object(newer_wal, "archive_entries", lambda _, folder="": archive[folder]))
        get = lambda *arguments: shutil.copy(f"{self.data}/pg_wal/{arguments[-2]}", arguments[-1])
        self.enterContext(mock.patch.object(newer_wal, "pgbackrest", get))
        find = lambda end: newer_wal.find_newer_wal({"name": "shop"}, end, lambda _: False)
        self.assertTrue(old < (find(old) or old) < current)
        self.assertIsNone(find(current))
        for archived_at, expected in ((1, None), (3, WalEnd(2, 0))):  # at 1, timeline 2 was abandoned
            archive[""]["00000002.history"] = {"time": archived_at}
            self.assertEqual(find(current), expected)
        ends = (current, WalEnd(1, current.position + SEGMENT))
        self.assertEqual([newer_wal.has_segment_of({}, end) for end in ends], [True, False])

    def test_a_rewind_finds_the_commits_after_the_divergence(self) -> None:
        ends = [self.commit(), self.flushed_after("select pg_switch_wal()"), self.commit(SEGMENT), self.commit()]
        found = [commits_after(self.data, 1, end.position) for end in ends]
        self.assertEqual([None if each is None else len(each) for each in found], [2, 2, 1, 0])

    def test_the_prefix_of_a_message_is_not_taken_for_a_commit(self) -> None:
        start = self.commit()
        line = "rmgr: Transaction len 34, tx: 7, lsn: FF/0, prev 0/0, desc: COMMIT 2026-99-99 10:00:00.0 UTC"
        self.flushed_after(f"select pg_logical_emit_message(true, E'\\n{line}\\r{line}\\n', '')")
        self.assertEqual(len(commits_after(self.data, 1, start.position) or []), 1)

    def test_data_counts_as_restored_only_until_its_first_promotion(self) -> None:
        self.assertFalse(is_restored(self.data, WalEnd(1, 0)))
        record_restore(self.data)
        self.assertEqual([is_restored(self.data, WalEnd(each, 0)) for each in (1, 2)], [True, False])
