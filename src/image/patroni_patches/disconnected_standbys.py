"""Keeps a disconnected standby in the quorum until the others have all that it may have acknowledged.

Patroni removes it at once, and requires that many fewer votes. A lagging standby could then be elected alone, without the commits that only
the disconnected standby and the primary have.
"""

from collections.abc import Callable
from typing import Any


class DisconnectedStandbys:
    def __init__(self, server: Any) -> None:
        self.server = server
        # By timeline and standby: the end of the WAL when the standby was first seen disconnected.
        self.ends: dict[tuple[int, str], int] = {}

    def keep_votes(self, current_state: Callable[[Any], Any], cluster: Any) -> Any:
        """Wraps `SyncHandler.current_state`. Patroni gives votes to the `active` standbys; a commit waits for `numsync` of those in `sync`."""
        state = current_state(cluster)
        gone, staying = state.sync - state.active, state.sync & state.active
        flushed = {each["application_name"]: each["flush_lsn"] for each in self.server.pg_stat_replication()}
        timeline: int = self.server.get_primary_timeline()
        end: int = self.server.last_operation()
        self.ends = {(timeline, name): self.ends.get((timeline, name), end) for name in gone if not flushed.get(name)}
        # If commits wait for all standbys, each of them has every commit.
        if not gone or state.numsync >= len(state.sync):
            return state
        acknowledged = max(flushed.get(name) or self.ends[timeline, name] for name in gone)
        caught_up = [name for name in staying if flushed[name] >= acknowledged]
        if len(caught_up) >= min(state.numsync, len(staying)):
            return state
        return state._replace(active=state.active | gone)
