"""Detects a standby whose WAL has diverged from the primary's, and records what the `rewind` program needs to decide on its data."""

import contextlib
import os
import time
from collections.abc import Callable
from typing import Any

from files import read_text, write_text
from patching import wrap
from upstream_member import upstream_member
from wal_directory import FORCED_FAILOVERS


def recheck_divergence() -> Callable[..., str]:
    """Returns a wrapper of `Ha.follow` that repeats the divergence check while a standby is not streaming. Patroni checks a crashed standby
    only before starting it, up to a position that may be far before the end of its WAL. The wrapper also has Patroni reread the server's
    recovery settings, which it otherwise caches until a file changes."""
    delay = 3  # seconds; the check is slow, and must not delay a failover
    next_check = None

    def check_and_follow(follow: Callable[..., str], self: Any, *arguments: Any, **options: Any) -> str:
        nonlocal next_check
        server, leader = self.state_handler, upstream_member(self)
        is_stalled = leader and leader.name != server.name and server.replication_state() != "streaming"
        # Without a password file, Patroni compares False with None, and rereads all settings every second: needless while streaming.
        server.config._passfile_mtime = False if leader and not is_stalled else None
        # In maintenance mode, a requested check would make Patroni demote a node that the operator has promoted.
        if not is_stalled or self.is_paused():
            next_check = None
        elif next_check is None:
            next_check = time.monotonic() + delay
        elif time.monotonic() > next_check:
            next_check = None
            self._rewind.trigger_check_diverged_lsn()
            server.config._postgresql_conf_mtime = None
        return follow(self, *arguments, **options)

    return check_and_follow


def can_rewind(rewind: Any) -> bool:
    """Replaces `Rewind.can_rewind`, which disables rewinding unless `pg_rewind --help` succeeds. Here pg_rewind is the `rewind` program,
    which has no such option."""
    return rewind.enabled and rewind.configuration_allows_rewind(rewind._postgresql.controldata())


def record_forced_failover(decide: Callable[..., bool], self: Any) -> bool:
    """Records the timeline that a manual failover ends, since the promoted node may lack acknowledged commits. The record is a file in the
    data directory, so that every other node gets a copy."""
    is_elected = decide(self)
    if is_elected and not self.cluster.failover.leader:
        server = self.state_handler
        path, timeline = f"{server.data_dir}/{FORCED_FAILOVERS}", server.get_replica_timeline()
        if timeline is None:  # the next cycle asks again
            return False
        write_text(path, f"{read_text(path, absent='')}{timeline}\n")
    return is_elected


class PrimaryConfigKeeper:
    """Shows `rewind` the postgresql.conf that the server had as a primary. Patroni rewrites the file as soon as it restarts an isolated or
    frozen primary as a standby. The saved copy is lost when the container restarts; `rewind` then sets doubtful data aside."""

    def __init__(self, patroni: Any) -> None:
        self.path = f"{patroni.postgresql.data_dir}/postgresql.conf"
        # The file's content and modification time.
        self.saved: tuple[bytes, int] | None = None
        self.patroni = patroni

    def apply(self) -> None:
        wrap(self.patroni.ha, "demote", self.save_and_demote)
        wrap(self.patroni.postgresql, "promote", self.clear_and_promote)
        wrap(self.patroni.ha._rewind, "pg_rewind", self.restore_and_rewind)

    def save_and_demote(self, demote: Callable[[str], Any], mode: str) -> Any:
        self.saved = None
        # The demotion must proceed even if the disk fails.
        with contextlib.suppress(OSError), open(self.path, "rb") as file:
            self.saved = file.read(), os.stat(file.fileno()).st_mtime_ns
        return demote(mode)

    def clear_and_promote(self, promote: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        self.saved = None
        return promote(*arguments, **options)

    def restore_and_rewind(self, rewind: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        if self.saved:
            content, at = self.saved
            with open(f"{self.path}.led", "wb") as file:
                file.write(content)
            os.utime(file.name, ns=(at, at))
            os.replace(file.name, self.path)
        return rewind(*arguments, **options)
