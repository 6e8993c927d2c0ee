"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    import hang_watchdog


class HangWatchdog(unittest.TestCase):
    def ends(self, answers: list[bool], other: str = "running", paused: bool = False) -> bool:
        patroni = mock.Mock(postgresql=mock.Mock(role="primary", state="running"))
        patroni.ha.is_paused.return_value = paused
        patroni.ha.cluster.members = [mock.Mock(state=other)]
        with mock.patch.object(hang_watchdog.threading, "Event") as probing:
            probing().is_set.side_effect = [not each for each in answers]
            watchdog = hang_watchdog.HangWatchdog(patroni)
            return any(watchdog.hangs() for _ in answers)

    def test_a_slow_primary_is_not_one_that_hangs(self) -> None:
        self.assertTrue(self.ends([False] * 12))
        self.assertFalse(self.ends(([False] * 11 + [True]) * 3))

    def test_it_stays_if_no_standby_would_take_over(self) -> None:
        self.assertFalse(self.ends([False] * 20, other="creating replica"))
        self.assertFalse(self.ends([False] * 20, paused=True))


if __name__ == "__main__":
    unittest.main()
