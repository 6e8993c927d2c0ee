"""Run by image.test.ts."""

import json
import os
import sys
import unittest
from unittest import mock

from metrics import Metric, RisingCounter, Cached, render, device_name

with mock.patch.dict(
    sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock(), yaml=mock.MagicMock()
):  # which only the image has
    from backup_status import stanza_metrics


class Metrics(unittest.TestCase):
    def test_errors_count_only_while_they_recur(self) -> None:
        rising = RisingCounter(45)
        counts = [7, 8, 9, 12, 12, 12, 13]
        self.assertEqual([rising(count, 30 * at) for at, count in enumerate(counts)], [0, 0, 30, 60, 60, 0, 0])

    def test_what_users_name_stays_text(self) -> None:
        metric = Metric("database_bytes", 7, {"database": 'a"b\\c\nd'})
        self.assertEqual(
            render([metric, Metric("wal", 1), Metric("lag", None)], {"lag": "Lag.", "database_bytes": "Size."}),  # type: ignore[arg-type]
            "# HELP postgres_cluster_database_bytes Size.\n# TYPE postgres_cluster_database_bytes gauge\n"
            'postgres_cluster_database_bytes{database="a\\"b\\\\c\\nd"} 7\n',
        )

    def test_what_costs_time_is_asked_seldom(self) -> None:
        now, asked = [0.0], []

        def query() -> int:
            now[0] += 2
            asked.append(now[0])
            return len(asked)

        cached = Cached(query, lambda: now[0])
        self.assertEqual([cached(), cached()], [1, 1])
        now[0] = 259
        self.assertEqual(cached(), 1)
        now[0] = 261
        self.assertEqual(cached(), 2)

    def test_a_file_system_is_named_as_on_the_host(self) -> None:
        mounts = """36 35 0:33 / / rw - overlay overlay rw,lowerdir=/a
40 36 8:1 /var/lib/docker/volumes/v/_data /var/lib/postgresql rw master:1 - ext4 /dev/sda1 rw
"""
        self.assertEqual(device_name(os.makedev(8, 1), mounts), "/dev/sda1")
        self.assertEqual(device_name(os.makedev(9, 9), mounts), "9:9")

    def test_of_backups(self) -> None:
        day, two_o_clock = 86400, 7200

        def backup(start: int, tested_at: int | None) -> dict:
            annotation = {"annotation": {"proof": json.dumps({"at": tested_at})}} if tested_at else {}
            size = {"repository": {"delta": 5}}
            return {"timestamp": {"start": start, "stop": start + 10}, "info": size, **annotation}

        found = {"backup": [backup(two_o_clock + 1, two_o_clock + 60), backup(two_o_clock + day + 1, None)]}
        schedule = {"full": "thursday 02:00", "differential": "02:00"}
        now = two_o_clock + 2 * day + 30
        values = {each.name: each.value for each in stanza_metrics("s", found, schedule, now)}
        self.assertEqual(values["backup_late_seconds"], 20)  # due for 30 s, and a backup takes 10
        self.assertEqual(values["backup_proven_timestamp_seconds"], two_o_clock + 60)
        self.assertEqual(values["backup_timestamp_seconds"], two_o_clock + day + 11)
        none = {each.name: each.value for each in stanza_metrics("s", {}, schedule, now)}
        self.assertEqual(none["backup_proven_timestamp_seconds"], 0)
        self.assertEqual(none["backup_late_seconds"], 0)  # the first one is under way


if __name__ == "__main__":
    unittest.main()
