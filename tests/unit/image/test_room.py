"""Run by image.test.ts."""

import os
import tempfile
import unittest
from unittest import mock

from room import NoRoom, refuse_without_room
from temporary import culprit

MB = 10**6


def disk(total: int, free: int):
    return mock.patch("shutil.disk_usage", return_value=mock.Mock(total=total * MB, free=free * MB))


class Copy(unittest.TestCase):
    def test_it_leaves_a_twentieth_of_the_disk(self) -> None:
        with disk(2000, 600):
            refuse_without_room("/", 500 * MB)
            with self.assertRaisesRegex(NoRoom, "it takes 501 MB, 100 MB stay free for the others, and 600 MB are"):
                refuse_without_room("/", 501 * MB)

    def test_of_a_large_one_no_more_than_4_gb(self) -> None:
        with disk(1_000_000, 4000):
            refuse_without_room("/")
        with disk(1_000_000, 3999), self.assertRaisesRegex(NoRoom, "it goes on growing"):
            refuse_without_room("/")


class Temporary(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        os.mkdir(f"{self.folder}/pgsql_tmp71.0.fileset")
        files = {"pgsql_tmp7.0": 30, "pgsql_tmp71.0.fileset/i1of4.p0.0": 20, "pgsql_tmp71.1": 20}
        for name, size in files.items():
            with open(f"{self.folder}/{name}", "wb") as file:
                file.write(bytes(size))

    def test_who_has_most_together_with_its_workers_is_cancelled(self) -> None:
        self.assertEqual(culprit(self.folder, size=1000, free=49), 71)

    def test_nobody_is_while_there_is_room(self) -> None:
        self.assertIsNone(culprit(self.folder, size=1000, free=50))

    def test_nor_where_something_else_has_filled_the_disk(self) -> None:
        self.assertIsNone(culprit(self.folder, size=10_000, free=100))
        self.assertIsNone(culprit(f"{self.folder}/none", size=1000, free=0))


if __name__ == "__main__":
    unittest.main()
