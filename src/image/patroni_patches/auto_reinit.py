"""Repairs a standby that would wait for WAL forever: clones it again if the primary no longer has that WAL, and restarts it
if the WAL is that of a failed promotion."""

import logging
import os
import re
from typing import Any

from control_file import control_timeline
from local_server import children
from programs import Failure
from upstream_member import upstream_member
from wal import SEGMENT, as_lsn, histories, newest_timeline, position, segment
from wal_directory import WAL, local_history
from wal_source import read_wal

logger = logging.getLogger(__name__)

# No row while the standby still has local WAL to replay.
WAITS_AT = """select greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())::text from pg_stat_activity
    where backend_type = 'startup' and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')"""


def timeline_after(timeline: int | None, lsn: str) -> int | None:
    """A standby that has replayed exactly to the end of its timeline waits for the next one. One that is past that end has diverged."""
    history = local_history(newest_timeline(os.listdir(WAL)))
    return history.timeline_until(position(lsn) + 1) if history.timeline_until(position(lsn)) == timeline else timeline


def timeline_of(number: int, control: dict[str, str]) -> int:
    """The timeline that a starting standby needs a segment from, given the output of pg_controldata. The timeline in its process title
    is only the oldest one on which it has looked for the file. A diverged standby gets its own timeline, not the primary's."""
    return local_history(control_timeline(control)).timeline_until((number + 1) * SEGMENT)


def needs_abandoned_wal(control: dict[str, str]) -> bool:
    """Whether a server becomes consistent only at a point that is not in the primary's history, as after a rewind from a
    primary that has since been replaced. Patroni before 4.0.10 checks no server that is still starting."""
    own, primary = control_timeline(control), local_history(newest_timeline(os.listdir(WAL)))
    consistent_at = position(control.get("Minimum recovery ending location", "0/0"))
    return primary.timeline > own and consistent_at > dict(primary.ancestors).get(own, 0)


def abandoned_timeline(replayed: int) -> int | None:
    """A timeline whose promotion has failed just after it wrote the history file. A standby that has chosen it as its
    recovery target accepts no other until it restarts, although it has replayed nothing of it."""
    later = [local_history(each) for each in histories(os.listdir(WAL)) if each > replayed]
    # The placeholders of `promotion` have no ancestors.
    abandoned = [each.timeline for each in later if each.ancestors and each.timeline not in dict(later[-1].starts())]
    return max(abandoned, default=None)


class AutoReinit:
    max_cycles = 10  # HA cycles to wait, so that Patroni can first check whether a rewind is needed

    def __init__(self, patroni: Any) -> None:
        self.ha, self.server = patroni.ha, patroni.postgresql
        self.cycles, self.state = 0, ""
        self.restarted_for: int | None = None

    def start_if_needed(self) -> str | None:
        self.cycles = self.cycles + 1 if self.is_stalled() and self.server.state == self.state else 0
        self.state = self.server.state
        if self.cycles > self.max_cycles:
            self.cycles = 0
            cannot_start = self.state == "starting" and needs_abandoned_wal(self.server.controldata())
            if cannot_start or any(self.is_removed(*each) for each in self.waits_at()):
                return (
                    self.ha.reinitialize() or "this standby needs WAL that the primary does not have: cloning it again"
                )
            return self.restart_if_needed()
        return None

    def restart_if_needed(self) -> str | None:
        replayed = self.server.get_replica_timeline() if self.server.state == "running" else None
        abandoned = abandoned_timeline(replayed) if replayed else None
        if abandoned in (None, self.restarted_for):
            return None
        self.restarted_for = abandoned
        busy = self.ha._async_executor.try_run_async("restart", self.server.restart)
        return busy or f"restarting this standby, which waits for timeline {abandoned} of a failed promotion"

    def is_stalled(self) -> bool:
        if not upstream_member(self.ha) or self.ha.is_paused():
            return False
        if self.server.state != "running":
            return self.server.state == "starting"
        return not self.server.is_primary() and self.server.replication_state() != "streaming"

    def waits_at(self) -> list[tuple[int | None, str]]:
        """The timeline and LSN that the standby waits for; empty while it replays. A rewound server accepts no connections until it has
        that WAL, so its process title is read instead."""
        if self.server.state == "running":
            return [
                (timeline_after(self.server.get_replica_timeline(), lsn), lsn) for (lsn,) in self.server.query(WAITS_AT)
            ]
        return [
            (timeline_of(segment(file[1]), self.server.controldata()), as_lsn(segment(file[1]) * SEGMENT))
            for process, title in children(self.server.is_running())
            # With a child process, it is still running restore_command.
            if (file := re.search(r": startup waiting for ([0-9A-F]{24})", title)) and not any(children(process))
        ]

    def is_removed(self, timeline: int | None, lsn: str) -> bool:
        """Requests the WAL from the primary as the standby does. A diverged standby gets a different error, and is left to `rewind`."""
        if not timeline:
            return False
        primary = upstream_member(self.ha).conn_kwargs(self.server.config.replication)
        try:
            return read_wal(timeline, position(lsn), 1, **primary) is None
        except Failure as failure:
            logger.info("the primary does not send the WAL from %s on: %s", lsn, failure)
            return False
