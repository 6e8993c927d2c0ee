"""How nodes query each other in an election, and whose answer counts."""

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


class Votes:
    def __init__(self, ha: Any) -> None:
        self.ha = ha
        self.leases: set[tuple[str, Any]] = set()

    def counts(self, status: Any) -> bool:
        """A node whose answer does not count is treated as unreachable: it has no vote, and blocks no election."""
        member = status.member
        # Docker may swap addresses when containers rejoin the network, which would give one node two votes.
        is_another = status.data.get("patroni", {}).get("name", member.name) != member.name
        if is_another:
            self.ha.patroni.request._pool.clear()  # closes the open connections
        if is_another or not status.reachable:
            self.resolve_again(member.api_url)
            return False
        # A standby that still replays its local WAL, or has lost WAL (see `outdated_data`), would vote for a node that
        # lacks commits which the standby has acknowledged.
        if status.in_recovery and status.data.get("replays") and self.ha.is_synchronous_mode():
            return False
        has_lost_wal = status.data.get("tags", {}).get("outdated") in ("position", "damaged")
        if has_lost_wal and not self.is_forced_candidate(member):
            return False
        return not self.is_ahead_but_ineligible(status)

    def is_forced_candidate(self, member: Any) -> bool:
        """Whether a manual failover names this member, or is about to: `POST /failover` queries its own node."""
        request = self.ha.cluster.failover
        if request:
            return not request.leader and request.candidate == member.name
        return member.name == self.ha.state_handler.name

    def is_ahead_but_ineligible(self, status: Any) -> bool:
        """A standby yields to any node with a higher WAL position. But Patroni never promotes a node that is on an
        earlier timeline, or missing from /failsafe, as an old primary is after a second failure."""
        ha = self.ha
        if not status.in_recovery or not ha.cluster.is_unlocked() or ha.cluster.failover:
            return False
        failsafe = ha.dcs.failsafe if ha.is_failsafe_mode() else None
        is_unlisted = bool(failsafe) and status.member.name not in failsafe
        is_on_earlier_timeline = ha.check_timeline() and 0 < (status.timeline or 0) < ha.cluster.timeline
        return (is_unlisted or is_on_earlier_timeline) and status.wal_position > ha.state_handler.last_operation()

    def resolve_restarted_members(self) -> None:
        """A member with a new lease may have another address. At the old one, switchovers and failsafe mode fail."""
        leases = {(each.api_url, each.session) for each in self.ha.cluster.members if each.api_url}
        for api_url, _ in leases - self.leases:
            self.resolve_again(api_url)
        self.leases = leases

    def resolve_again(self, api_url: str) -> None:
        """Renews the address that Patroni caches for ten minutes, in the background: a lookup may take seconds."""
        url = urlparse(api_url)
        self.ha.dcs._client._dns_resolver.resolve_async(url.hostname, url.port, attempt=10)  # 10: no retries
