"""With a real pgBackRest repository that has one WAL file."""

import fcntl
import os
import shutil
import subprocess
import tempfile
import unittest
from unittest import mock

import restore_files
from programs import execute, run
from wal import SEGMENT, file_name


class RestoreCommand(unittest.TestCase):
    def setUp(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.data, self.spool, self.target = (f"{folder}/{each}" for each in ("data", "spool", "fetched"))
        shutil.copytree("/usr/local/share/trial", self.data)
        os.mkdir(self.spool)
        options = [f"--repo1-path={folder}/repository", "--log-level-file=off"]
        self.enterContext(mock.patch.multiple(restore_files, local_options=lambda: options, reading_processes=int))
        self.addCleanup(restore_files.stop_prefetching, self.spool)
        pgbackrest = ["pgbackrest", *options, "--stanza=shop", f"--pg1-path={self.data}"]
        run(*pgbackrest, "stanza-create", "--no-online")
        run(*pgbackrest, "archive-push", f"{self.data}/pg_wal/{file_name(1, 1)}")

    def fetch(self, number: int) -> subprocess.CompletedProcess[str]:
        command = restore_files.restore_command("shop", self.data, self.spool, 0, 1)
        return execute("sh", "-c", command.replace("%f", file_name(1, number)).replace("%p", self.target), timeout=60)

    def test_reports_a_missing_file(self) -> None:
        self.assertEqual([self.fetch(number).returncode for number in (1, 2)], [0, 1])

    def test_fetches_a_file_that_no_background_process_delivers(self) -> None:
        for name in ("shop-archive.lock", "shop-archive-1.lock"):  # the name depends on pgBackRest's version
            fcntl.flock(self.enterContext(open(f"{self.spool}/{name}", "wb")), fcntl.LOCK_EX)  # noqa: SIM115, closed with the test
        with mock.patch.object(restore_files, "PREFETCH_TIMEOUT", 1):
            result = self.fetch(1)
        self.assertIn("asynchronously after 1 second", result.stdout + result.stderr)
        self.assertEqual((result.returncode, os.path.getsize(self.target)), (0, SEGMENT))
