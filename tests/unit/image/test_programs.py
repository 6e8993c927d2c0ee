"""Run by image.test.ts."""

import time
import unittest

from programs import Failure, find, run_with_progress
from progress import Meter
from wal import position


class Programs(unittest.TestCase):
    def test_position_counts_the_bytes_of_the_wal(self) -> None:
        self.assertEqual(position("0/1000000"), 16 * 2**20)
        self.assertEqual(position("2/A"), 2 * 2**32 + 10)

    def test_find_fails_with_what_was_said(self) -> None:
        self.assertEqual(find(r"^size: (\d+)", "name: x\nsize: 12"), "12")
        with self.assertRaisesRegex(Failure, "name: x"):
            find(r"^size: (\d+)", "name: x")

    def test_follow_does_not_wait_for_the_child_of_a_program_that_was_killed(self) -> None:
        began = time.monotonic()
        with self.assertRaisesRegex(Failure, "sh was killed by signal 9"):
            run_with_progress(Meter(lambda _: None, "copy"), "sh", "-c", "sleep 20 & kill -9 $$")
        self.assertLess(time.monotonic() - began, 20)

    def test_follow_ends_a_program_that_is_given_up(self) -> None:
        def log(what: str) -> None:
            if what == "copy: 5 % of 100 B":
                raise Failure("no disk space")

        began = time.monotonic()
        with self.assertRaisesRegex(Failure, "no disk space"):
            run_with_progress(Meter(log, "copy", 100, interval=0), "sh", "-c", "sleep 20 & echo '(5%)' >&2; wait")
        self.assertLess(time.monotonic() - began, 20)


if __name__ == "__main__":
    unittest.main()
