"""Finds the primary from which this node should stream."""

from typing import Any


def upstream_member(ha: Any) -> Any:
    """The holder of the leader key, which may be this node; on a standby site, the other site's primary. None if there is no leader."""
    if ha.is_standby_cluster():
        return ha.get_remote_member()
    return ha.cluster.leader if ha.cluster and not ha.cluster.is_unlocked() else None
