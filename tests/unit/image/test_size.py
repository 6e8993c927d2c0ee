"""Run by image.test.ts."""

import itertools
import os
import sys
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock(), yaml=mock.MagicMock()):
    import attempts
    import machine_limits
    from backoff import Backoff, Failure
    from machine_limits import GB, max_wal_size, wal_limit
    from progress import Meter
    from schedule import DAY, is_test_due
    from verification import pending_segment


class Limits(unittest.TestCase):
    def test_follow_the_disk(self) -> None:
        for size, free, limit, between_checkpoints in ((1000, 600, 250, 62), (1000, 104, 50, 12), (20, 2, 4, 1)):
            self.assertEqual(wal_limit(size * GB, free * GB, 0), limit * GB)
            self.assertEqual(max_wal_size(limit * GB) // GB, between_checkpoints)

    def test_nodes_that_share_a_disk_do_not_fill_it(self) -> None:
        for nodes, free in itertools.product((1, 2, 3, 4), (40, 200, 900)):
            wal = 0
            while wal < (limit := wal_limit(1000 * GB, free * GB - nodes * wal, wal)) + max_wal_size(limit):
                wal += GB // 4
            self.assertLess(nodes * wal, (free - 4) * GB)

    def test_do_not_depend_on_an_intact_pgbackrest_configuration(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "conf.d").mkdir()
        self.enterContext(mock.patch.dict(os.environ, PGBACKREST_CONFIG_PATH=str(folder)))
        self.enterContext(mock.patch.object(machine_limits, "PARAMETERS", str(folder / "limits")))
        for content, is_intact in ((b"\0\0", False), (b"\xff", False), (b"[global]\n", True)):
            (folder / "pgbackrest.conf").write_bytes(content)
            machine_limits.MachineLimits(str(folder / "data")).write()
            self.assertIn("max_slot_wal_keep_size", (folder / "limits").read_text())
            self.assertEqual("archive_queue_max" in (folder / "limits").read_text(), is_intact)


class Timed(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 0.0
        self.enterContext(mock.patch.object(time, "monotonic", lambda: self.now))

    def test_a_slow_copy_is_reported_within_one_percent_and_a_stalled_one_is_not(self) -> None:
        lines: list[str] = []
        meter = Meter(lines.append, "copy", 500 * 10**9)
        for self.now, done in ((10, 10**8), (11, 11 * 10**7), (20, 4 * 10**8), (60, 4 * 10**8)):
            meter.update(done)
        start = "copy: 0 % of 500.0 GB"
        self.assertEqual(lines, [f"{start}, 10.0 MB/s, 13 h left", f"{start}, 20.0 MB/s, 6 h left"])

    def test_a_long_restore_test_that_fails_runs_three_times_in_a_day_and_again_for_a_new_backup(self) -> None:
        def fail_after_an_hour() -> None:
            self.now += 3600
            raise Failure("corrupt index")

        backoff, work = Backoff(), mock.Mock(side_effect=fail_after_an_hour)
        while self.now < DAY:
            self.assertRaisesRegex(Failure, "corrupt index", backoff.run, "first", work)
            self.now += 300
        self.assertEqual(work.call_count, 3)
        self.assertRaises(Failure, backoff.run, "second", work)
        self.assertEqual(work.call_count, 4)


def backup(**annotation: str) -> dict[str, Any]:
    return {"annotation": annotation}


class RestoreTests(unittest.TestCase):
    def test_a_schedule_spares_later_backups_unless_a_test_has_failed(self) -> None:
        tested, schedule = backup(proof=f'{{"at": {4 * DAY}}}'), {"test": "sunday 00:00"}  # day 3 is a Sunday
        self.assertTrue(is_test_due([backup()], schedule, 5 * DAY))
        self.assertFalse(is_test_due([tested, backup()], schedule, 9 * DAY))
        self.assertTrue(is_test_due([tested, backup()], schedule, 10 * DAY))
        self.assertTrue(is_test_due([tested, backup(test="failed"), backup()], schedule, 9 * DAY))

    def test_a_verification_stays_due_until_one_has_finished(self) -> None:
        pending = backup(proof='{"unverified": 7}')
        self.assertEqual(pending_segment([pending, backup(proof='{"at": 1}'), backup()]), 7)
        self.assertIsNone(pending_segment([pending, backup(proof='{"repository": {}}')]))

    def test_a_verification_gives_way_only_to_a_waiting_attempt(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch.object(attempts, "STATE", f"{folder}/state"))
        with attempts.open_lock("shop.waiting") as waiting:
            attempts.give_way("shop")
            attempts.fcntl.flock(waiting, attempts.fcntl.LOCK_SH)
            self.assertRaises(attempts.Interrupted, attempts.give_way, "shop")
