"""Detects a standby whose WAL has diverged from the primary's, and records what the `rewind` program needs to decide on its data."""

import contextlib
import os
import time
from collections.abc import Callable
from typing import Any

from files import read_text, write_text
from upstream_member import upstream_member
from wal_directory import FORCED_FAILOVERS


class DivergenceCheck:
    """Repeats Patroni's divergence check while a standby is not streaming. Patroni checks a crashed standby only before
    starting it, up to a position that may be far before the end of its WAL."""

    delay = 3  # seconds; the check is slow, and must not delay a failover

    def __init__(self, ha: Any) -> None:
        self.ha = ha
        self.due: float | None = None

    def request_if_stalled(self) -> None:
        server, leader = self.ha.state_handler, upstream_member(self.ha)
        is_stalled = leader and leader.name != server.name and server.replication_state() != "streaming"
        # In maintenance mode, a requested check would make Patroni demote a node that the operator has promoted.
        if not is_stalled or self.ha.is_paused():
            self.due = None
        elif self.due is None:
            self.due = time.monotonic() + self.delay
        elif time.monotonic() > self.due:
            self.due = None
            self.ha._rewind.trigger_check_diverged_lsn()
            server.config._postgresql_conf_mtime = None  # Patroni caches the recovery settings until a file changes


def record_forced_failover(ha: Any) -> bool:
    """Records the timeline that a manual failover ends, since the elected node may lack acknowledged commits. The file
    is in the data directory, so that every other node gets a copy. Returns whether the promotion may proceed."""
    if not ha.cluster.failover.leader:
        server = ha.state_handler
        path, timeline = f"{server.data_dir}/{FORCED_FAILOVERS}", server.get_replica_timeline()
        if timeline is None:  # the next cycle asks again
            return False
        write_text(path, f"{read_text(path, absent='')}{timeline}\n")
    return True


class PrimaryConfigKeeper:
    """Shows `rewind` the postgresql.conf that the server had as a primary. Patroni rewrites the file as soon as it restarts an isolated or
    frozen primary as a standby. The saved copy is lost when the container restarts; `rewind` then sets doubtful data aside."""

    def __init__(self, data: str) -> None:
        self.path = f"{data}/postgresql.conf"
        # The file's content and modification time.
        self.saved: tuple[str, int] | None = None

    def save(self) -> None:
        self.saved = None
        # The demotion must proceed even if the disk fails.
        with contextlib.suppress(OSError):
            self.saved = read_text(self.path), os.stat(self.path).st_mtime_ns

    def restore_and_rewind(self, rewind: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        if self.saved:
            content, at = self.saved
            write_text(self.path, content)
            os.utime(self.path, ns=(at, at))
        return rewind(*arguments, **options)
