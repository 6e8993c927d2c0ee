"""Run by image.test.ts."""

import os
import sys
import tempfile
import unittest
from unittest import mock

from programs import write_text

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    import standstill


class Start(unittest.TestCase):
    def test_only_a_blank_lock_is_removed_and_others_are_shut_out(self) -> None:
        for text, left in [("", []), ("\0\0\0", []), ("38\n", ["postmaster.pid"])]:
            with self.subTest(text=text), tempfile.TemporaryDirectory() as data:
                write_text(f"{data}/postmaster.pid", text)
                os.chmod(data, 0o777)
                standstill.prepare_data(data)
                self.assertEqual((os.listdir(data), os.stat(data).st_mode & 0o777), (left, 0o700))

    def test_a_volume_of_another_owner_is_not_taken_for_empty(self) -> None:
        with mock.patch.object(os, "access", return_value=False), self.assertRaisesRegex(SystemExit, "chown -R"):
            standstill.prepare_data("/data")

    def test_a_leader_that_never_lost_its_lease_still_knows_who_is_away(self) -> None:
        dcs = mock.Mock(_last_retain_slots={})
        dcs._build_retain_slots = lambda _cluster, _slots: sorted(dcs._last_retain_slots)
        standstill.keep_slots_of_absent(dcs)
        cluster = mock.Mock(status=mock.Mock(retain_slots=["pg_1", "pg_2"]))
        self.assertEqual(dcs._build_retain_slots(cluster, {}), ["pg_1", "pg_2"])
        del dcs._last_retain_slots["pg_2"]  # its week is over
        self.assertEqual(dcs._build_retain_slots(cluster, {}), ["pg_1"])


class Hanging(unittest.TestCase):
    def ends(self, answers: list[bool], other: str = "running", paused: bool = False) -> bool:
        patroni = mock.Mock(postgresql=mock.Mock(role="primary", state="running"))
        patroni.ha.is_paused.return_value = paused
        patroni.ha.cluster.members = [mock.Mock(state=other)]
        with mock.patch.object(standstill.threading, "Thread") as question:
            question().is_alive.side_effect = [not each for each in answers]
            hanging = standstill.Hanging(patroni)
            return any(hanging.hangs() for _ in answers)

    def test_a_slow_primary_is_not_one_that_hangs(self) -> None:
        self.assertTrue(self.ends([False] * 12))
        self.assertFalse(self.ends(([False] * 11 + [True]) * 3))

    def test_it_stays_where_nobody_would_take_over(self) -> None:
        self.assertFalse(self.ends([False] * 20, other="creating replica"))
        self.assertFalse(self.ends([False] * 20, paused=True))


if __name__ == "__main__":
    unittest.main()
