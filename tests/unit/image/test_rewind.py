"""Run by image.test.ts."""

import glob
import os
import subprocess
import sys
import tempfile
import unittest
from typing import Any
from unittest import mock

from wal import file_name, is_wal_file
from wal_commits import commits_after

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    import rewind


def record(xid: int, at: str, output: str) -> str:
    return f"rmgr: Transaction len (rec/tot):     34/    34, tx: {xid:10}, lsn: {at}, prev 0/00000000, desc: {output}"


def commit(xid: int, at: str) -> str:
    """The microseconds of its time are its transaction ID."""
    return record(xid, at, f"COMMIT 2026-12-20 10:00:00.{xid:06} UTC")


class CommitsAfter(unittest.TestCase):
    def found_in(self, *lines: str, error: str = "error in WAL record at 0/3000600") -> list[int] | None:
        """Of timeline 2, which has left the first one."""

        def dump(command: list[str], **_: Any) -> Any:
            output = "\n".join(lines) if command[-1].endswith(file_name(2, 3)) else ""
            return subprocess.CompletedProcess(command, 1, output, error)

        with tempfile.TemporaryDirectory() as data, mock.patch("subprocess.run", dump):
            os.mkdir(f"{data}/pg_wal")
            for name in (file_name(1, 3), file_name(2, 3), file_name(2, 4)):  # the last one is recycled
                with open(f"{data}/pg_wal/{name}", "wb") as file:
                    file.write(bytes(8) + (0x3000000).to_bytes(8, sys.byteorder))
            commits = commits_after(data, 1, 0x3000200)
            return None if commits is None else [each.at.microsecond for each in commits]

    def test_wal_that_cannot_be_read_is_not_taken_for_wal_without_commits(self) -> None:
        self.assertEqual(self.found_in(), [])
        self.assertIsNone(self.found_in(error="could not read from file: Input/output error"))

    def test_a_timeline_begins_with_a_copy_of_what_came_before(self) -> None:
        self.assertEqual(self.found_in(commit(7, "0/3000100"), commit(8, "0/3000300")), [8])

    def test_the_commits_of_the_cluster_itself_do_not_count(self) -> None:
        lines = [
            record(7, "0/3000300", 'MESSAGE transactional, prefix "postgres-cluster"; payload (0 bytes): '),
            record(8, "0/3000400", 'MESSAGE transactional, prefix "outbox"; payload (1 bytes): 61'),
            commit(8, "0/3000500"),
            commit(7, "0/3000600"),
        ]
        self.assertEqual(self.found_in(*lines), [8])


class Rewinding(unittest.TestCase):
    def rewind_with(self, script: str, slot: bytes | None = None) -> list[str]:
        """What is in the volume afterwards. The script replaces pg_rewind."""
        with tempfile.TemporaryDirectory() as volume, tempfile.TemporaryDirectory() as programs:
            os.makedirs(f"{volume}/data/pg_wal")
            with open(f"{programs}/pg_rewind", "w", encoding="utf-8") as file:
                file.write(f"#!/bin/sh\n{script}\n")
            os.chmod(file.name, 0o700)
            path = mock.patch.dict(os.environ, PATH=f"{programs}:{os.environ['PATH']}")
            with (
                path,
                mock.patch.multiple(rewind, arguments=["-D", f"{volume}/data"], NODE_PROGRESS=f"{volume}/progress"),
            ):
                rewind.rewind(f"{volume}/data", slot, 3)
            return sorted(glob.glob("**", root_dir=volume, recursive=True))

    def test_what_is_rewound_is_the_data_again(self) -> None:
        self.assertEqual(self.rewind_with('test -d "$2"'), ["data", "data/pg_wal"])

    def test_what_is_half_rewound_is_not(self) -> None:
        self.assertEqual(self.rewind_with("exit 1"), ["data.rewinding", "data.rewinding/pg_wal"])

    def test_the_old_timelines_diverged_file_is_kept_only_beside_the_new_timelines(self) -> None:
        before, old, new, after = (file_name(*each) for each in ((1, 2), (1, 3), (2, 3), (2, 4)))

        def kept(*names: str) -> list[str]:
            script = f'cd "$2/pg_wal" && echo "1 0/3000200 promoted" > 00000002.history && touch {" ".join(names)}'
            return list(filter(is_wal_file, map(os.path.basename, self.rewind_with(script))))

        self.assertEqual(kept(before, old, new, after), [before, old, new, after])
        self.assertEqual(kept(before, old, after), [before, after])

    def test_a_slot_is_put_back(self) -> None:
        self.assertIn(f"data/{rewind.SLOT_FOLDER}/state", self.rewind_with("true", b"its state"))

    def test_the_slot_is_kept_only_for_wal_that_waits_from_before_the_fork(self) -> None:
        def kept(*statuses: str) -> bytes | None:
            with tempfile.TemporaryDirectory() as data:
                for path in (f"{rewind.SLOT_FOLDER}/state", *(f"pg_wal/archive_status/{each}" for each in statuses)):
                    os.makedirs(os.path.dirname(f"{data}/{path}"), exist_ok=True)
                    with open(f"{data}/{path}", "wb") as file:
                        file.write(b"its state")
                return rewind.slot_to_keep(data, "0/15000128")

        self.assertEqual(kept("000000010000000000000015.ready"), b"its state")
        self.assertIsNone(
            kept("000000010000000000000015.done", "000000010000000000000016.ready", "00000002.history.ready")
        )
