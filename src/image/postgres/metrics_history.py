"""The last hour of a node's main metrics, which the status page draws."""

import json
import logging
import os
from collections.abc import Sequence
from typing import Any

from files import read_text, write_text
from metrics import Metric
from wal import newest_timeline

HOUR = 3600
TOTALS = ["transactions_total", "sessions", "replication_lag_bytes", "disk_used_ratio", "memory_kills_total"]
logger = logging.getLogger(__name__)


class MetricsHistory:
    """Kept in a file, so that the time before a crash can be seen after it. The node does not depend on that file."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.is_saved = True
        self.samples: list[dict[str, Any]] = []
        try:
            saved = json.loads(read_text(path, absent="[]"))
            self.samples = [{**each, "at": int(each["at"])} for each in saved]
        except (OSError, ValueError, TypeError, KeyError) as error:
            logger.info("starting a new metrics history: %r", error)
        for each in self.samples:
            each.pop("memory_kills_total", None)  # that counter restarts with the container

    def add(self, at: int, sample: dict[str, Any]) -> None:
        self.samples = [*(each for each in self.samples if at - HOUR <= each["at"] < at), {"at": at, **sample}]
        try:
            write_text(self.path, json.dumps(self.samples))
            self.is_saved = True
        except OSError as error:
            if self.is_saved:
                logger.info("keeping the metrics history in memory only: %s", error)
            self.is_saved = False


def summary(metrics: Sequence[Metric], wal_folder: str) -> dict[str, Any]:
    """One sample: `HistorySample` in src/health/page/history.ts."""

    def named(name: str) -> list[Metric]:
        return [each for each in metrics if each.name == name and each.value is not None]

    sample: dict[str, Any] = {name: sum(float(each.value) for each in named(name)) for name in TOTALS if named(name)}
    if named("standbys_missing"):  # only a primary has this metric
        sample["leads"] = 1
        sample["promoted_at"] = promoted_at(wal_folder)
        sample["lag_by_standby"] = {each.labels["standby"]: each.value for each in named("replication_lag_bytes")}
        sample["kept_by_slot"] = {each.labels["slot"]: each.value for each in named("slot_kept_bytes")}
    return sample


def promoted_at(wal_folder: str) -> float | None:
    """When this primary wrote its timeline's history file. None on the first timeline, or if the file is unreadable."""
    try:
        return os.stat(f"{wal_folder}/{newest_timeline(os.listdir(wal_folder)):08X}.history").st_mtime
    except OSError:
        return None
