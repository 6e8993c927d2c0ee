"""Run by image.test.ts."""

import os
import sys
import tempfile
import unittest
from unittest import mock

from wal import file_name

with mock.patch.dict(
    sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock(), yaml=mock.MagicMock()
):  # which only the image has
    import archive_failure
    import archive_queue
    import wal_directory


class Waiting(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.wal = f"{folder.name}/pg_wal"
        os.makedirs(f"{self.wal}/archive_status")
        config = f"{folder.name}/pgbackrest.conf"
        self.write(config, b"[global:archive-push]\narchive-push-queue-max=33554432\n")
        environment = mock.patch.dict(os.environ, PGBACKREST_CONFIG_PATH=folder.name)
        environment.start()
        self.addCleanup(environment.stop)

    def write(self, path: str, content: bytes = b"") -> None:
        with open(path, "wb") as file:
            file.write(content)

    def add(self, name: str, size: int, status: str) -> None:
        self.write(f"{self.wal}/{name}", b"x" * size)
        self.write(f"{self.wal}/archive_status/{name}.{status}")

    def with_status(self, status: str) -> list[str]:
        names = os.listdir(f"{self.wal}/archive_status")
        return sorted(name.removesuffix(f".{status}") for name in names if name.endswith(f".{status}"))

    def test_a_new_primary_marks_what_the_repository_lacks(self) -> None:
        for number in range(1, 6):
            self.add(file_name(1, number), 1, "done")
        self.add("00000002.history", 1, "ready")
        self.write(f"{self.wal}/00000002.history", b"1\t0/5000100\tno recovery target specified\n")
        os.remove(f"{self.wal}/archive_status/{file_name(1, 4)}.done")  # as after a crash
        with mock.patch.object(wal_directory, "WAL", self.wal):
            wal_directory.mark_inherited_ready(2, 3)
        self.assertEqual(self.with_status("ready"), [file_name(1, 3), file_name(1, 4), "00000002.history"])
        self.assertEqual(self.with_status("done"), [file_name(1, each) for each in (1, 2, 5)])

    def test_a_file_that_a_previous_primary_has_archived_is_skipped(self) -> None:
        for timeline in (1, 2):
            self.add(file_name(timeline, 3), 1, "ready")
        self.write(f"{self.wal}/00000002.history")
        self.assertTrue(archive_failure.can_skip(f"{self.wal}/{file_name(1, 3)}", archive_failure.DUPLICATE))
        self.assertFalse(archive_failure.can_skip(f"{self.wal}/{file_name(2, 3)}", archive_failure.DUPLICATE))
        self.assertFalse(archive_failure.can_skip(f"{self.wal}/{file_name(1, 3)}", 82))

    def test_the_queue_is_dropped_beyond_its_limit_and_that_is_reported_until_a_backup_follows(self) -> None:
        data, names = os.path.dirname(self.wal), [file_name(2, each) for each in range(1, 4)]
        self.write(f"{data}/postgresql.conf", b"archive_command = 'pgbackrest --stanza=shop archive-push'\n")
        self.add("00000002.history", 1, "ready")
        backups = [{"archive": {"start": file_name(2, 1)}}]

        def count_after_check() -> list[float]:
            archive_queue.ArchiveQueue(data).check()
            return [each.value for each in archive_queue.dropped_metrics()]

        with (
            mock.patch.multiple(
                archive_queue,
                DROPPED=f"{data}/dropped.json",
                kill_pushes=mock.Mock(),
                raw_info=lambda *_, **__: {"backup": backups},
            ),
            mock.patch("builtins.print"),
        ):
            for name in names[:2]:
                self.add(name, 1, "ready")
            self.assertEqual(count_after_check(), [])
            self.add(names[2], 1, "ready")
            self.assertEqual(count_after_check(), [3])
            self.assertEqual((self.with_status("ready"), self.with_status("done")), (["00000002.history"], names))
            self.assertEqual(count_after_check(), [3])
            backups.append({"archive": {"start": file_name(2, 4)}})
            self.assertEqual(count_after_check(), [])


if __name__ == "__main__":
    unittest.main()
