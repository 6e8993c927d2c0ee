"""Shortens the fixed sleeps of Patroni that delay a switchover, or the restart of a primary. Each is named by the function that contains it.

The sleeps in `Ha._process_quorum_replication` and `Ha._process_multisync_replication` are deliberately not patched: they give standbys time
to become synchronous, and no client waits for them. With `loop_wait: 1` and quorum mode, neither is reached.
"""

import time
from typing import Any

from patching import replace, replace_sleep
from patroni import ha, postgresql
from patroni.exceptions import DCSError
from patroni.utils import polling_loop
from role_endpoint import fetch_role

POLL_SECONDS = 0.02


def shorten_polling() -> None:
    replace(postgresql, "STOP_POLLING_INTERVAL", POLL_SECONDS)
    replace_sleep(postgresql, "Postgresql.wait_for_startup", lambda _: time.sleep(POLL_SECONDS))
    # For the port to open, and for a promotion.
    replace(postgresql, "polling_loop", lambda timeout, interval=1: polling_loop(timeout, 0.1))


def shorten_demotion(patroni: Any) -> None:
    def await_primary(seconds: float) -> None:
        """Until clients can write again, the new primary needs the processor more than a starting standby does."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and not has_primary(patroni):
            time.sleep(0.05)

    # Patroni gives the standbys a second to receive the last WAL. `primary_shutdown` waits for exactly that instead.
    for function in ("Ha.demote.<locals>.on_shutdown", "Ha.shutdown.<locals>._on_shutdown"):
        replace_sleep(ha, function, lambda _: time.sleep(POLL_SECONDS))
    # Patroni gives another node two seconds to take the leader key, before this one continues as a standby.
    for function in ("Ha.demote", "Ha.process_unhealthy_cluster"):
        replace_sleep(ha, function, await_primary)


def has_primary(patroni: Any) -> bool:
    try:
        leader = patroni.dcs.get_cluster().leader
        return leader and fetch_role(leader.member.api_url, timeout=0.2)[:1] == ["primary"]
    except (DCSError, OSError):
        return False
