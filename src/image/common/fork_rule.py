"""Pure functions: where a node's history leaves the primary's, and whether a client can have seen a commit after that."""

from collections.abc import Collection

from wal import History


def find_fork(own: History, primary: History, flushed: int) -> tuple[int, int] | None:
    """The timeline and the position up to which the primary shares this history; None if they share no timeline.
    `flushed`: where the primary's WAL ends."""
    primary_starts = dict(primary.starts())
    own_ends, primary_ends = dict(own.ancestors), {**dict(primary.ancestors), primary.timeline: flushed}
    for timeline, start in reversed(own.starts()):
        # Two promotions can take the same number. A start of 0 is unknown: the node lacks that history file.
        if timeline in primary_starts and start in (0, primary_starts[timeline]):
            end = primary_ends[timeline]
            return timeline, min(end, own_ends.get(timeline, end))
    return None


def is_unacknowledged(own: History, primary: History, shared: int, lossless: Collection[tuple[int, int]]) -> bool:
    """Whether it is certain that no commit of `own` after the fork was acknowledged. `shared`: the last timeline that
    both have. `lossless`: the starts of the timelines whose primary had every acknowledged commit when it was elected.

    Such an election must have followed the node's last timeline. It vouches only for the commits of primaries that were
    elected in the same way, so every promotion in between counts, in both histories.
    """
    successor = next((timeline for timeline, _ in primary.starts() if timeline > own.timeline), None)
    if successor is None:
        return False
    return all(each in lossless for each in (*own.starts(), *primary.starts()) if shared < each[0] <= successor)
