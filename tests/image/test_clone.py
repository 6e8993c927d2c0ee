"""With a real primary, and real pg_basebackup and pg_verifybackup."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from typing import Any
from unittest import mock

from files import read_text, write_text
from programs import Failure, run
from wal import SEGMENT, as_lsn, file_name
from wal_source import replication_command

FOLDER = tempfile.mkdtemp()
PRIMARY, DATA = f"{FOLDER}/primary", f"{FOLDER}/volume/data"
OPTIONS = [f"--datadir={DATA}", f"--connstring=host={FOLDER} user=postgres", "--stanza=shop", "--from-backup=yes"]

with mock.patch.object(sys, "argv", ["clone", *OPTIONS]):
    import clone


def sql(statement: str) -> str:
    return run("psql", "-XAth", FOLDER, "-c", statement).strip()


def setUpModule() -> None:
    shutil.copytree("/usr/local/share/trial", PRIMARY)
    write_text(f"{PRIMARY}/pg_hba.conf", "local all,replication all trust\n")
    options = f"-c wal_keep_size=1GB -c listen_addresses= -c unix_socket_directories={FOLDER} -c fsync=off"
    run("pg_ctl", "start", "--wait", "-D", PRIMARY, "-l", f"{FOLDER}/log", "-o", options)
    unittest.addModuleCleanup(run, "pg_ctl", "stop", "-D", PRIMARY, "-m", "immediate")
    sql("create role replicator login replication; create role rewind login superuser")
    sql(f"select pg_create_physical_replication_slot('{clone.SLOT}')")


class Case(unittest.TestCase):
    def setUp(self) -> None:
        shutil.rmtree(clone.volume, ignore_errors=True)
        os.mkdir(clone.volume)
        write_text(clone.FAILURES, '{"count": 0}')


class BaseBackup(Case):
    def clone(self, path: str = os.environ["PATH"]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["clone", *OPTIONS], capture_output=True, text=True, env={**os.environ, "PATH": path})

    def test_replaces_what_an_interrupted_one_has_left_and_uses_the_nodes_slot(self) -> None:
        os.makedirs(f"{DATA}.new/half")
        result = self.clone()
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual(sorted(os.listdir(clone.volume)), ["clone.json", "data"])
        self.assertGreater(json.loads(read_text(f"{clone.volume}/clone.json"))["files"], 900)
        self.assertEqual(sql("select restart_lsn is not null from pg_replication_slots"), "t")
        self.assertFalse(os.path.exists(clone.FAILURES))

    def test_that_is_damaged_on_its_way_never_becomes_the_data_directory(self) -> None:
        damaging = f'#!/bin/sh\n{shutil.which("pg_basebackup")} "$@" && printf 99 1<> {DATA}.new/PG_VERSION\n'
        with tempfile.TemporaryDirectory() as programs:
            write_text(f"{programs}/pg_basebackup", damaging)
            os.chmod(f"{programs}/pg_basebackup", 0o755)
            result = self.clone(f"{programs}:{os.environ['PATH']}")
        self.assertEqual(result.returncode, 1)
        self.assertIn('checksum mismatch for file "PG_VERSION"', clone.read_failures()["reason"])
        self.assertEqual(os.listdir(clone.volume), [])

    def test_is_not_begun_without_disk_space(self) -> None:
        with mock.patch("shutil.disk_usage", return_value=mock.Mock(total=10**8, free=10**7)):
            self.assertRaisesRegex(Failure, "no disk space for a copy: it needs 2\\d MB", clone.create_copy)
        self.assertEqual(os.listdir(clone.volume), [])

    def test_waits_twice_as_long_after_each_failure_up_to_a_minute(self) -> None:
        waits = []
        for _ in range(8):
            clone.record_failure(Failure("refused"))
            with mock.patch("time.monotonic", side_effect=[0, 999]):
                clone.back_off()
            waits.append(read_text(clone.NODE_PROGRESS))
        self.assertEqual(waits, [f"refused; tries again after {each} s" for each in (1, 2, 4, 8, 16, 32, 60, 60)])


class PreviousData(Case):
    def setUp(self) -> None:
        super().setUp()
        self.replaced = f"{DATA}.replaced-1"
        run("pg_basebackup", "-h", FOLDER, "--checkpoint=fast", "--no-sync", "-D", self.replaced)

    def remaining(self) -> list[str]:
        with contextlib.redirect_stdout(None):
            clone.remove_replaced_data()
        return [name.split("-")[0] for name in os.listdir(clone.volume)]

    def test_is_deleted_if_the_primary_has_all_of_it(self) -> None:
        self.assertEqual(self.remaining(), [])

    def test_stays_while_the_primary_does_not_answer(self) -> None:
        with mock.patch.object(clone.options, "connstring", f"host={FOLDER} port=1"):
            self.assertRaisesRegex(Failure, "may have commits that the primary lacks", self.remaining)
        self.assertTrue(os.path.exists(f"{self.replaced}/PG_VERSION"))

    def test_is_kept_if_it_has_another_commit_than_the_primary_on_the_same_timeline(self) -> None:
        run("postgres", "--single", "-F", "-D", self.replaced, "postgres", input="create table only_here ()\n")
        sql("select pg_logical_emit_message(true, 'ahead', repeat('x', 1000000))")
        self.assertEqual(self.remaining(), ["diverged"])


class TimelineHistory(unittest.TestCase):
    def test_keeps_the_name_of_a_restore_point_that_has_the_field_separator(self) -> None:
        history = '1\t0/3000000\tat restore point "a|b"\n2\t0/4000000\tno recovery target specified'
        write_text(f"{PRIMARY}/pg_wal/00000009.history", f"{history}\n")
        self.addCleanup(os.remove, f"{PRIMARY}/pg_wal/00000009.history")
        self.assertEqual(replication_command(f"host={FOLDER}", "TIMELINE_HISTORY 9"), ["00000009.history", history])


class FromBackup(Case):
    """The repository has one backup of 10 GB, from WAL file 100 of timeline 1."""

    def restore(self, system: str = "7", now: int = 101, forked: int = 101, kept: int = 100) -> dict[str, Any] | None:
        lsn = {"start": as_lsn(100 * SEGMENT), "stop": as_lsn(100 * SEGMENT + 500)}
        backup = {"label": "F", "lsn": lsn, "archive": {"stop": file_name(1, 100)}, "database": {"id": 1}}
        info = {"backup": [{**backup, "info": {"size": 10**10}}], "db": [{"id": 1, "system-id": 7}]}
        answers = {
            "IDENTIFY_SYSTEM": [system, "2", as_lsn(now * SEGMENT), ""],
            "TIMELINE_HISTORY": ["00000002.history", f"1\t{as_lsn(forked * SEGMENT)}\tpromoted"],
            "READ_REPLICATION_SLOT": ["physical", as_lsn(kept * SEGMENT), "2"],
        }
        replaced = {
            "info": lambda *_, **__: info,
            "read_conflict": lambda _: None,
            "replication_command": lambda _, command: answers[command.split()[0]],
            "run_with_progress": lambda *_: os.mkdir(f"{clone.copy}/pg_wal"),
            "subprocess": mock.Mock(run=lambda _: mock.Mock(returncode=1)),  # the repository has no WAL file
        }
        with mock.patch.multiple(clone, **replaced):
            return clone.restore_backup(10**10)

    def test_is_used_with_the_history_of_later_timelines(self) -> None:
        self.assertEqual(self.restore(), {"files": 0, "bytes": 10**10, "backup": "F"})
        self.assertEqual(os.listdir(f"{clone.copy}/pg_wal"), ["00000002.history"])

    def test_is_not_used_if_it_is_of_another_database(self) -> None:
        self.assertIsNone(self.restore(system="8"))

    def test_is_not_used_if_the_primary_forked_before_it(self) -> None:
        self.assertIsNone(self.restore(forked=99))

    def test_is_not_used_if_its_wal_would_take_longer_than_a_base_backup(self) -> None:
        self.assertIsNone(self.restore(now=200))

    def test_fails_if_wal_is_missing_between_the_repository_and_the_primary(self) -> None:
        self.assertRaisesRegex(Failure, "WAL is missing", self.restore, kept=101)

    def test_that_fails_is_followed_by_a_base_backup(self) -> None:
        with mock.patch.object(clone, "restore_backup", side_effect=Failure("the repository does not answer")):
            self.assertNotIn("backup", clone.create_copy())
        self.assertTrue(os.path.exists(f"{clone.copy}/PG_VERSION"))
