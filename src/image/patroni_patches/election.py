"""Wrappers for how nodes query each other in an election, and whose answer counts. Applied by `patches`."""

import contextlib
from collections.abc import Callable
from typing import Any
from urllib.parse import urlparse

from patroni import psycopg
from patroni.exceptions import PatroniException
from urllib3 import Timeout


def with_connect_timeout(
    request: Callable[..., Any], self: Any, method: str, *arguments: Any, timeout: Any = None, **options: Any
) -> Any:
    """Limits connecting to 0.2 s. Before a promotion, Patroni queries all nodes, including the dead primary, whose address drops packets.

    The limit includes the TLS handshake, which a busy node may miss; in an election, that node is queried again. A failsafe request (POST)
    keeps Patroni's timeout, since the primary demotes itself without a response.
    """
    quick = Timeout(connect=0.2, read=timeout)
    return request(self, method, *arguments, timeout=quick if method.upper() == "GET" else timeout, **options)


def resolve_again(ha: Any, api_url: str) -> None:
    """Renews the address that Patroni caches for ten minutes. The lookup runs in the background: for a dead node, it may take seconds."""
    url = urlparse(api_url)
    ha.dcs._client._dns_resolver.resolve_async(url.hostname, url.port, attempt=10)  # 10: no retries


def resolve_restarted_members() -> Callable[..., None]:
    """Returns a wrapper of `Ha.load_cluster_from_dcs` that resolves a member's name again when the member has a new lease. A restarted
    container may have another address. At the cached one, the next switchover and all failsafe requests would fail."""
    known: set[tuple[str, Any]] = set()

    def load_and_resolve(load: Callable[[Any], None], self: Any) -> None:
        nonlocal known
        load(self)
        members = {(each.api_url, each.session) for each in self.cluster.members if each.api_url}
        for api_url, _ in members - known:
            resolve_again(self, api_url)
        known = members

    return load_and_resolve


def verify_node_name(fetch: Callable[[Any, Any], Any], self: Any, member: Any) -> Any:
    """Discards a response from another node than `member`, which would give that node two votes. Docker may swap addresses when containers
    rejoin the network, while connections stay open. Also resolves an unreachable member's name again, so that its vote counts in
    the next round."""
    status = fetch(self, member)
    is_another = status.data.get("patroni", {}).get("name", member.name) != member.name
    if is_another or not status.reachable:
        resolve_again(self, member.api_url)
    if not is_another:
        return status
    self.patroni.request._pool.clear()  # closes the open connections
    return status.unknown(member)


# The startup process requests or waits for more WAL only at the end of its local WAL.
REPLAYS = """select pg_is_in_recovery() and pg_last_wal_receive_lsn() is null and not exists (select from pg_stat_activity
    where backend_type = 'startup' and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream'))"""


def report_replaying(status: Callable[..., dict[str, Any]], self: Any, retry: bool = False) -> dict[str, Any]:
    """Adds `replays` to `GET /patroni`. A standby that has just started responds before it has replayed its local WAL, with too low a
    position."""
    if self.path != "/patroni":
        return status(self, retry)
    replays = True
    if self.server.patroni.postgresql.state in ("running", "restarting", "starting"):
        with contextlib.suppress(psycopg.Error, PatroniException):  # then it reports no position either
            ((replays,),) = self.query(REPLAYS)
    return {**status(self, retry), "replays": replays}  # the position is read last: replay may finish in between


def no_vote_while_replaying(fetch: Callable[[Any, Any], Any], self: Any, member: Any) -> Any:
    """Counts a standby that still replays its local WAL as unreachable. It would vote for a node that lacks commits which it has
    acknowledged."""
    status = fetch(self, member)
    is_early = status.in_recovery and status.data.get("replays") and self.is_synchronous_mode()
    return status.unknown(member) if is_early else status


def is_forced_candidate(ha: Any, member: Any) -> bool:
    """Whether a manual failover names this member, or is about to: `POST /failover` on a node queries that node itself."""
    request = ha.cluster.failover
    if request:
        return not request.leader and request.candidate == member.name
    return member.name == ha.state_handler.name


def ignore_ineligible_node_ahead(fetch: Callable[[Any, Any], Any], self: Any, member: Any) -> Any:
    """In an election, a standby yields to any node with a higher WAL position. But Patroni never promotes a node that is on an earlier
    timeline, or missing from /failsafe, as an old primary is after a second failure. The cluster would stay without a primary, so such a
    node counts as unreachable: it blocks no election, and has no vote in a quorum. So does a node that has lost WAL (see
    `outdated_data`), and with it commits that it has acknowledged."""
    status = fetch(self, member)
    if status.data.get("tags", {}).get("outdated") == "position" and not is_forced_candidate(self, member):
        return status.unknown(member)
    if not status.in_recovery or not self.cluster.is_unlocked() or self.cluster.failover:
        return status
    failsafe = self.dcs.failsafe if self.is_failsafe_mode() else None
    is_unlisted = bool(failsafe) and member.name not in failsafe
    is_on_earlier_timeline = self.check_timeline() and 0 < (status.timeline or 0) < self.cluster.timeline
    if (is_unlisted or is_on_earlier_timeline) and status.wal_position > self.state_handler.last_operation():
        return status.unknown(member)
    return status
