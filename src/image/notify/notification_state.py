"""Decides when a notification is due. The last one is stored in etcd, so that only one of several hosts sends each."""

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from etcd_gateway import call_any, decode, encode
from faults import SEVERITY, Fault, health_of

RECOVERY_DELAY = 60  # seconds that an improvement must last before it is sent, so that flapping is reported once
FIRST_HEALTHY_DELAY = 10  # seconds without a fault after which a new cluster counts as ready
FIRST_DEGRADED_DELAY = (
    300  # the same for a cluster that is degraded from the start, as it may be when notifications are turned on
)
REMINDER = 3600  # seconds after which additional faults are sent, while the health stays the same
LAST_SENT_KEY = "/notify/told"


class Notification(NamedTuple):
    health: str
    faults: Sequence[str]  # by name
    at: float
    to: str  # a fingerprint of the webhook's URL


def next_notification(
    before: Notification | None, faults: Sequence[Fault], stable_for: float, to: str, now: float
) -> Notification | None:
    """The notification to send now, if any. `stable_for`: seconds since a fault more severe than these was last seen."""
    health = health_of(faults)
    names = sorted({each.name for each in faults})
    after = Notification(health, names, now, to)
    if before is None:  # `up` is still creating the cluster until it has accepted writes for a while
        return (
            after
            if health != "down" and stable_for >= (FIRST_HEALTHY_DELAY if health == "healthy" else FIRST_DEGRADED_DELAY)
            else None
        )
    if to != before.to:
        return after
    if health == before.health:
        unknown = [each for each in faults if each.name not in before.faults]
        has_new_loss = any(each.min_duration == 0 for each in unknown)
        return after if has_new_loss or (unknown and now - before.at >= REMINDER) else None
    is_better = SEVERITY.index(health) < SEVERITY.index(before.health)
    return None if is_better and stable_for < RECOVERY_DELAY else after


class NotificationStore:
    def __init__(self) -> None:
        self.members: Sequence[str] = []
        self.known: Notification | None = None  # as last read from etcd
        self.sent_offline: Notification | None = None  # sent by this host while etcd was unreachable

    def read(self) -> Notification | None:
        try:
            found = self.call_etcd("range", {"key": encode(LAST_SENT_KEY)}).get("kvs")
            self.known = Notification(**json.loads(decode(found[0]["value"]))) if found else None
            if self.sent_offline is not None and self.compare_and_swap(self.known, self.sent_offline):
                self.known = self.sent_offline
            self.sent_offline = None
        except OSError:
            pass  # an unreachable etcd is reported as a fault of its own
        return self.sent_offline or self.known

    def claim(self, before: Notification | None, after: Notification) -> bool:
        """Whether this host is the one to send `after`. Without etcd, a fault is sent, since twice is better than never; a recovery is not."""
        try:
            return self.compare_and_swap(before, after)
        except OSError:
            if after.health == "healthy":
                return False
            self.sent_offline = after
            return True

    def release(self, before: Notification | None, after: Notification) -> None:
        """Undoes a claim after a failed delivery, so that any host can try."""
        self.sent_offline = None
        try:
            self.compare_and_swap(after, before)
        except OSError:
            self.known = before

    def compare_and_swap(self, before: Notification | None, after: Notification | None) -> bool:
        """Stores `after` if etcd still has `before`. Raises OSError if no member responds."""
        key = {"key": encode(LAST_SENT_KEY)}
        is_new = {**key, "target": "CREATE", "result": "EQUAL", "create_revision": "0"}
        same = is_new if before is None else {**key, "target": "VALUE", "result": "EQUAL", "value": packed(before)}
        change = {"request_put": {**key, "value": packed(after)}} if after else {"request_delete_range": key}
        return bool(self.call_etcd("txn", {"compare": [same], "success": [change]}).get("succeeded"))

    def call_etcd(self, path: str, body: Mapping[str, Any]) -> Any:
        return call_any(self.members, f"kv/{path}", body)


def packed(notification: Notification) -> str:
    return encode(json.dumps(notification._asdict()))
