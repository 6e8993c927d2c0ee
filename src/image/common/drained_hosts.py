"""Reads the mark of the `drain` command."""

import contextlib
import json

from files import read_text

MARK = "/etc/postgres-cluster/drained.json"


def drained_containers() -> set[str]:
    """Empty if the mark is damaged: then no alert is suppressed."""
    with contextlib.suppress(OSError, ValueError):
        return {name for host in json.loads(read_text(MARK))["hosts"] for name in host["containers"]}
    return set()
