"""Run by image.test.ts."""

import os
import tempfile
import unittest

from files import write_text
from metrics import Metric
from metrics_history import MetricsHistory, summary


class History(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.path = folder.name, f"{folder.name}/history.json"

    def test_the_last_hour_survives_a_restart(self) -> None:
        history = MetricsHistory(self.path)
        for at in (0, 3000, 4000):
            history.add(at, {"memory_kills_total": 2})
        self.assertEqual(MetricsHistory(self.path).samples, [{"at": 3000}, {"at": 4000}])

    def test_a_damaged_or_unwritable_file_does_not_stop_the_node(self) -> None:
        for text in ("", "\0\0", "[1]", "[{}]"):
            write_text(self.path, text)
            self.assertEqual(MetricsHistory(self.path).samples, [])
        history = MetricsHistory(f"{self.folder}/missing/history.json")
        history.add(1, {})
        self.assertEqual(history.samples, [{"at": 1}])

    def test_a_primary_records_its_promotion_and_the_lag_of_each_standby(self) -> None:
        metrics = [Metric("standbys_missing", 0), Metric("replication_lag_bytes", 7, {"standby": "pg-2"})]
        self.assertIsNone(summary(metrics, self.folder)["promoted_at"])
        write_text(f"{self.folder}/0000000A.history", "")
        os.utime(f"{self.folder}/0000000A.history", (50, 50))
        sample = summary(metrics, self.folder)
        self.assertEqual((sample["promoted_at"], sample["lag_by_standby"]), (50, {"pg-2": 7}))
