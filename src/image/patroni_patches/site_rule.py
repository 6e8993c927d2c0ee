"""The rules by which two sites agree on which of them is primary. Pure; `site_link` applies them. See docs/adr/0090-second-site.md.

Each site has its own etcd. Patroni's dynamic configuration there has `standby_cluster` on the standby site, and our key `site` on both:

- `term` rises whenever the primary site changes. A site that learns of a higher term stops writing.
- `alone` is set while the primary site has no standby site that could have been promoted: at first, and after a forced failover.
- `handover` is set on a site that has stopped cleanly in favour of the other: the node to promote, and the position of its last WAL record.
"""

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

INITIAL = {"term": 0, "alone": True}
# What a site knows once it is made primary. With fencing, it then needs a confirmation of its own: a handover may have
# been under way for so long that its sender has been promoted again.
AFTER_PROMOTION = {"has_asked": True, "confirmed_at": float("-inf")}


class Report(NamedTuple):
    """What a node tells the other site about itself and its site."""

    node: str
    term: int = 0
    alone: bool = False
    handover: Mapping[str, Any] | None = None
    is_standby: bool = False
    is_leader: bool = False
    is_writable: bool = False
    is_empty: bool = False  # no node of the site has data
    system: str | None = None  # PostgreSQL's system identifier
    position: int = 0  # flushed on a primary, replayed on a standby
    has_lease: bool = True  # in its site's etcd; set only in replies, and not by an earlier release


def decide(own: Report, other: Report) -> Literal["follow", "promote", "pair", None]:
    """What a site does about a report of the other site. `pair` clears `alone`."""
    if own.system and other.system and own.system != other.system:
        return None
    if other.is_writable:
        # With equal terms, a leader that still waits for permission to write has a wrong state, as after the loss of etcd.
        yields = own.is_standby or own.is_empty or own.is_leader and not own.is_writable
        return "follow" if other.term > own.term or other.term == own.term and yields else None
    if own.is_standby and other.handover and other.term > own.term:
        return "promote" if other.handover["to"] == own.node and own.position > other.handover["lsn"] else None
    return "pair" if own.alone and own.is_writable and other.is_standby and other.term == own.term else None


def confirms(own: Report, other: Report) -> bool:
    """Whether the other site's reply shows that it has not been promoted.

    A node without a lease may have missed a promotion. `failover` relies on that for the nodes that it cannot ask.
    """
    return other.has_lease and (other.is_standby or other.is_empty) and other.term <= own.term


class Knowledge(NamedTuple):
    """What a node of the primary site has learned since it started, or since its site was last a standby."""

    highest_term: int = 0
    has_asked: bool = False
    has_seen_primary: bool = False  # in its own site
    confirmed_at: float | None = None


def may_write(state: Mapping[str, Any], known: Knowledge, fencing: float | None, now: float) -> bool:
    """Whether the leader of the primary site may be promoted, or stay primary. A site that was down may have been replaced meanwhile."""
    if known.highest_term > state["term"]:
        return False
    if state.get("alone"):
        return known.has_seen_primary or known.has_asked
    if fencing:
        return known.confirmed_at is not None and now - known.confirmed_at < fencing
    return known.has_seen_primary or known.confirmed_at is not None
