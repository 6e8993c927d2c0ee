"""Shares through etcd the faults that only one host can see, so that all hosts of a site reach the same result."""

import json
import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from etcd_gateway import decode, encode
from faults import Fault

REPORTS_PREFIX = "/notify/reports/"
# Seconds after which a report is stale. Less than RECOVERY_DELAY, so that no recovery is sent on a stale report.
MAX_AGE = 45


class HostReports:
    """Each report differs from the one before. Its age is the time since it changed, so clocks need not agree."""

    def __init__(self, call_etcd: Callable[[str, Mapping[str, Any]], Any], clock: Callable[[], float]) -> None:
        self.call_etcd, self.clock = call_etcd, clock
        self.reports: dict[str, Any] = {}  # by notifier, as last read
        self.changed_at: dict[str, float] = {}

    def share(self, name: str, own: Sequence[Fault], others: Sequence[str], remedy: str) -> list[Fault]:
        """Publishes `own`, and adds the last faults of the other notifiers. A stale or missing report is a fault."""
        try:
            self.exchange(name, own)
            kind = "no report"
        except OSError:
            kind, remedy = "no report without etcd", ""
        found = list(own)
        for other in others:
            for fault in self.reports.get(other, {}).get("faults", []):
                found.append(Fault(*fault[: len(Fault._fields)]))  # a later release may have more fields
            if self.age(other) > MAX_AGE:
                text = f"{other} does not report on the containers of its host"
                found.append(Fault("degraded", text, text, kind=kind, instance=other, remedy=remedy))
        return found

    def age(self, notifier: str) -> float:
        return self.clock() - self.changed_at.get(notifier, -math.inf)

    def exchange(self, name: str, own: Sequence[Fault]) -> None:
        value = json.dumps({"at": self.clock(), "faults": own})
        self.call_etcd("put", {"key": encode(REPORTS_PREFIX + name), "value": encode(value)})
        stored = self.call_etcd("range", {"key": encode(REPORTS_PREFIX), "range_end": encode(f"{REPORTS_PREFIX}~")})
        for each in stored.get("kvs", []):
            notifier, report = decode(each["key"]).removeprefix(REPORTS_PREFIX), json.loads(decode(each["value"]))
            if report != self.reports.get(notifier):
                self.reports[notifier], self.changed_at[notifier] = report, self.clock()
