"""Verifies the whole repository after a restore test that has asked for it. That can take hours, so it gives way to a backup."""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from pgbackrest import pgbackrest
from programs import Log
from recovery_window import verify_repository
from repository import info, restore_test_of


def pending_segment(backups: Sequence[Mapping[str, Any]]) -> int | None:
    """The WAL segment up to which a verification is due, if one is."""
    for result in map(restore_test_of, reversed(backups)):
        if "repository" in result or "unverified" in result:
            return result.get("unverified")
    return None


def record_test(stanza: str, label: str, result: Mapping[str, Any]) -> None:
    pgbackrest(stanza, "annotate", f"--set={label}", f"--annotation=proof={json.dumps(result)}")


def verify_if_pending(stanza: str, log: Log, check_cancelled: Callable[[], None] = lambda: None) -> list[str]:
    """Returns the damage, which is also added to the result of the last restore test."""
    backups = info(stanza)["backup"]
    last_segment = pending_segment(backups)
    if last_segment is None:
        return []
    log("verifying the whole repository")
    since, damage = verify_repository(stanza, last_segment, check_cancelled)
    for each in damage:
        log(f"damage: {each}")
    tested = next(filter(restore_test_of, reversed(backups)))
    result = restore_test_of(tested) | {"repository": {"since": since, "damage": damage[:10]}}
    result.pop("unverified", None)
    record_test(stanza, tested["label"], result)
    return damage
