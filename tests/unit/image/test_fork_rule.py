"""Run by image.test.ts."""

import unittest

from fork_rule import find_fork, is_unacknowledged
from wal import History

FIRST = History(1)
SECOND = History(2, ((1, 100),))
THIRD = History(3, ((1, 100), (2, 200)))
BESIDE_SECOND = History(3, ((1, 90),))


class Fork(unittest.TestCase):
    def test_is_where_the_first_of_two_histories_leaves_their_last_common_timeline(self) -> None:
        for own, primary, expected in (
            (FIRST, FIRST, (1, 900)),
            (FIRST, THIRD, (1, 100)),
            (SECOND, THIRD, (2, 200)),
            (SECOND, FIRST, (1, 100)),
            (SECOND, BESIDE_SECOND, (1, 90)),
            (THIRD, BESIDE_SECOND, (1, 90)),  # the same number, from another promotion
            (History(2), THIRD, (2, 200)),  # without its history file
            (History(7), THIRD, None),
        ):
            with self.subTest(own=own, primary=primary):
                self.assertEqual(find_fork(own, primary, 900), expected)

    def test_commits_after_it_are_unacknowledged_only_if_elections_prove_that(self) -> None:
        for case, own, primary, lossless, expected in (
            ("a failover", FIRST, SECOND, [(2, 100)], True),
            ("no record", FIRST, SECOND, [], False),
            ("the record of another promotion to that number", FIRST, SECOND, [(2, 120)], False),
            ("a failover, then a forced one", FIRST, THIRD, [(2, 100)], True),
            ("a forced failover, then a switchover", FIRST, THIRD, [(3, 200)], False),
            ("elected, and replaced before a standby followed", SECOND, BESIDE_SECOND, [(2, 100), (3, 90)], True),
            ("promoted by hand, then a failover", SECOND, BESIDE_SECOND, [(3, 90)], False),
            ("the primary is on an earlier timeline", SECOND, FIRST, [(2, 100)], False),
            ("the primary has gone back on the same timeline", FIRST, FIRST, [], False),
        ):
            with self.subTest(case):
                self.assertIs(is_unacknowledged(own, primary, 1, lossless), expected)
