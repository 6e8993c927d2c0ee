"""Run by image.test.ts."""

import calendar
import random
import sys
import unittest
from typing import Any
from unittest import mock

from periods import restorable_periods, subtract
from retention import month_of, plan_expiry
from wal import file_name

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), yaml=mock.MagicMock()):  # which only the image has
    from window_record import next_record

DAY = 86400
START = calendar.timegm((2025, 1, 5, 2, 0, 0))


def backup(stop: float, first: int = 1, kind: str = "full", timeline: int = 1, **annotation: str) -> dict[str, Any]:
    archive = dict.fromkeys(("start", "stop"), file_name(timeline, first))
    return {"type": kind, "timestamp": {"stop": stop}, "archive": archive, "annotation": annotation}


class Periods(unittest.TestCase):
    def periods(self, backups: list[dict[str, Any]], *segments: int, timeline: int = 1) -> list[tuple[float, float]]:
        """Segment N was archived at the time 10 N."""
        return restorable_periods(backups, {file_name(timeline, each): 10 * each for each in segments})

    def test_a_gap_ends_a_period_and_the_next_backup_begins_one(self) -> None:
        backups = [backup(11, 1), backup(51, 5)]
        self.assertEqual(self.periods(backups, 1, 2, 3, 4, 5, 6), [(11, 60)])
        self.assertEqual(self.periods(backups, 1, 2, 5, 6), [(11, 20), (51, 60)])

    def test_a_backup_without_its_own_wal_restores_nothing(self) -> None:
        self.assertEqual(self.periods([backup(11, 1)], 2, 3), [])
        self.assertEqual(self.periods([backup(11, 1, timeline=2)], 1, 2), [])

    def test_a_backup_that_is_dated_after_its_wal_makes_no_gap(self) -> None:
        self.assertEqual(self.periods([backup(11, 1), backup(25, 2)], 1, 2), [(11, 25)])

    def test_subtracting_agrees_with_single_moments(self) -> None:
        generator = random.Random(91)
        some = lambda: [(start, start + 2 * generator.randrange(5)) for start in generator.sample(range(0, 40, 2), 3)]
        has = lambda periods, at: any(start <= at <= end for start, end in periods)
        for _ in range(300):
            periods, covered = some(), some()
            rest = subtract(periods, covered)
            for at in range(50):
                if at % 2 or not has(covered, at):  # the rest includes the ends of what is covered
                    self.assertEqual(has(rest, at), has(periods, at) and not has(covered, at), (periods, covered, at))


class Record(unittest.TestCase):
    def after(self, *scans: dict[str, Any], monthly: int = 0) -> Any:
        """Times are in days. The retention is seven."""
        record: Any = {}
        for each in scans:
            periods = [(start * DAY, end * DAY) for start, end in each.get("periods", [])]
            points = [at * DAY for at in each.get("points", [])]
            scan = {"location": each.get("location", "a"), "at": each["at"] * DAY, "periods": periods, "points": points}
            record = next_record(
                record,
                scan,
                {"days": 7, "monthly": monthly},
                max(each["at"] for each in scans[: scans.index(each) + 1]) * DAY,
            )
        return [(start / DAY, end / DAY) for start, end in record["lost"]]

    SEEN = {"at": 100, "periods": [(90, 100)]}

    def test_expiry_is_no_loss(self) -> None:
        self.assertEqual(self.after(self.SEEN, {"at": 101, "periods": [(94, 101)]}), [])

    def test_a_loss_outlasts_new_backups_and_the_retention(self) -> None:
        self.assertEqual(self.after(self.SEEN, {"at": 101}, {"at": 200, "periods": [(190, 200)]}), [(94, 100)])

    def test_deleted_wal_is_a_loss(self) -> None:
        self.assertEqual(self.after(self.SEEN, {"at": 101, "periods": [(90, 96), (98, 101)]}), [(96, 98)])

    def test_a_loss_ends_when_the_files_return(self) -> None:
        self.assertEqual(self.after(self.SEEN, {"at": 101}, {"at": 102, "periods": [(90, 102)]}), [])

    def test_another_location_and_an_outdated_scan_are_no_loss(self) -> None:
        self.assertEqual(self.after(self.SEEN, {"at": 101, "location": "b"}), [])
        self.assertEqual(self.after(self.SEEN, {"at": 99, "periods": [(90, 99)]}), [])

    def test_a_monthly_backup_is_missed_while_its_month_is_kept(self) -> None:
        scans = [{"at": 100, "points": [5, 40]}, {"at": 101}]  # in April, with backups of January and February
        self.assertEqual(self.after(*scans, monthly=3), [(5, 5), (40, 40)])
        self.assertEqual(self.after(*scans, monthly=2), [(40, 40)])
        self.assertEqual(self.after(*scans), [])


class Expiry(unittest.TestCase):
    def test_two_years_of_backups_always_leave_one_of_each_kept_month_and_the_whole_window(self) -> None:
        backups: list[dict[str, Any]] = []
        for day in range(730):
            now = START + day * DAY
            backups.append(backup(now, day, "diff" if day % 7 else "full"))
            expiry = plan_expiry(backups, 7, 12, now + 60)
            backups = [each for each in backups if each not in expiry.expired]
            for each in expiry.monthly:
                each["annotation"]["monthly"] = "y"
            regular = [each for each in backups if not each["annotation"]]
            months = {month_of(each["timestamp"]["stop"]) for each in backups if each["type"] == "full"}
            self.assertLessEqual(set(range(max(month_of(START), month_of(now) - 12), month_of(now))), months)
            self.assertLessEqual(len(backups) - len(regular), 13)
            self.assertEqual(regular[0]["type"], "full")
            self.assertTrue(min(day, 7) <= (now - regular[0]["timestamp"]["stop"]) / DAY <= 14)
            self.assertIn(expiry.with_wal, (0, sum(each["type"] == "full" for each in regular)))

    def test_a_tested_backup_is_preferred(self) -> None:
        backups = [backup(START), backup(START + 7 * DAY, proof='{"at": 1}'), backup(START + 40 * DAY)]
        self.assertEqual(plan_expiry(backups, 7, 3, START + 50 * DAY), ([backups[1]], [backups[0]], 1))

    def test_after_days_was_raised_a_monthly_backup_stays_one(self) -> None:
        backups = [backup(START, monthly="y"), backup(START + 40 * DAY)]
        self.assertEqual(plan_expiry(backups, 30, 3, START + 50 * DAY), ([backups[0]], [], 1))


if __name__ == "__main__":
    unittest.main()
