"""Run by image.test.ts."""

import os
import tempfile
import unittest

from programs import Failure
from restored_server import NEEDS_NEW_BACKUP, create_missing_tablespace, last_replayed_time


def lacking(folder: str) -> str:
    return f"""[9] FATAL:  directory "{folder}" does not exist
[9] HINT:  Create this directory for the tablespace before restarting the server.
[9] CONTEXT:  WAL redo at 0/7000048 for Tablespace/CREATE: 16407 "{folder}"
"""


class Replay(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name

    def test_a_tablespace_that_the_wal_makes_gets_a_folder_elsewhere(self) -> None:
        output = lacking(f"{self.folder}/a b/fast")
        self.assertTrue(create_missing_tablespace(output, f"{self.folder}/tablespaces"))
        path = os.path.realpath(f"{self.folder}/a b/fast")
        self.assertEqual(os.path.dirname(path), os.path.realpath(f"{self.folder}/tablespaces"))
        self.assertFalse(create_missing_tablespace(output, f"{self.folder}/tablespaces"))  # that was not the reason

    def test_another_end_is_another_reason(self) -> None:
        self.assertFalse(create_missing_tablespace('FATAL:  could not open file "fast"\n', self.folder))

    def test_without_write_access_only_a_later_backup_helps(self) -> None:
        with self.assertRaises(Failure) as raised:
            create_missing_tablespace(lacking("/proc/fast"), f"{self.folder}/tablespaces")
        self.assertEqual(raised.exception.code, NEEDS_NEW_BACKUP)


class LastReplayedTime(unittest.TestCase):
    def test_is_not_that_of_an_earlier_restartpoint(self) -> None:
        restartpoint = "DETAIL:  Last completed transaction was at log time 2026-12-20 10:00:00.5+00.\n"
        target = 'LOG:  recovery stopping at restore point "before", time 2026-12-20 12:00:00.25+05:30\n'
        end = "LOG:  last completed transaction was at log time 2026-12-20 11:00:00-03\n"
        for log, expected in (
            ("", None),
            (restartpoint, "2026-12-20 10:00:00.5+00"),
            (restartpoint + end, "2026-12-20 11:00:00-03"),
            (restartpoint + target + end, "2026-12-20 12:00:00.25+05:30"),
        ):
            self.assertEqual(last_replayed_time(log), expected)
