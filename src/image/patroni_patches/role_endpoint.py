"""Reports this node's role to the proxies and to the other nodes, on a plain TCP port."""

import contextlib
import socket
import threading
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import urlparse

import psycopg2
from declared_hosts import UNDECLARED, is_declared
from drained_hosts import drained_containers
from draining import still_primary
from local_server import connect_local
from monotonic_clock import clock
from replay_lag import REPLAYED, ReplayLag
from standby_sessions import promoting
from wal import EMPTY_COMMIT

# A standby that is past the end of the previous timeline is sent that timeline again and again, but has the next one's history file.
# The status is `streaming` as soon as the WAL receiver has connected. It has fetched the history once it has received WAL, or waits for it.
IS_FOLLOWING = """select not pg_is_in_recovery() or exists (
    select from pg_stat_wal_receiver join pg_stat_activity using (pid)
    where case when status = 'streaming' and (latest_end_lsn is not null or wait_event = 'WalReceiverMain') then received_tli >= all (
        select ('x' || left(name, 8))::bit(32)::int from pg_ls_dir('pg_wal') name where name like '%.history') end)"""


# The timeout ends the wait for an acknowledgement without an error: the commit then returns with a warning.
TEST_COMMIT = (
    f"begin; set local statement_timeout = 1000; set local client_min_messages = warning; {EMPTY_COMMIT}; commit"
)


class PrimaryCheck:
    """A primary that was frozen or partitioned may have been replaced (see `fast_failover`) without knowing it. If it has not renewed its
    lease recently, an acknowledged commit shows that it is still the primary: a replaced one gets no acknowledgement."""

    max_age = 2  # seconds; a replacement takes longer

    def __init__(self, patroni: Any) -> None:
        self.patroni = patroni
        self.confirmed_at = 0.0

    def is_certain(self, server: Any) -> bool:
        ha = self.patroni.ha
        renewed = ha._leader_expiry - self.patroni.dcs.ttl
        if not ha.is_leader():
            return False
        if ha.sync_mode_is_active() and clock.time() - max(renewed, self.confirmed_at) > self.max_age:
            started = clock.time()
            server.notices.clear()
            with server.cursor() as cursor:
                cursor.execute(TEST_COMMIT)
            if server.notices:
                return False
            self.confirmed_at = started
        return True


# During an upgrade there are two clusters, and clients are routed to one. The nodes' configuration says which, unless this setting
# overrides it after a cutover. As a setting of the database `postgres`, it reaches every standby by replication.
CLIENT_ROUTING = """select split_part(config, '=', 2) from pg_db_role_setting join pg_database d on d.oid = setdatabase, unnest(setconfig) config
    where setrole = 0 and datname = 'postgres' and config like 'postgres\\_cluster.entrance=%'"""


RECEIVED = "greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'"


class StallDetector:
    """Detects a standby that receives none of the primary's new WAL, and would serve ever older data. Without a primary, no standby is
    stalled."""

    timeout = 60  # seconds

    def __init__(self) -> None:
        self.received, self.advanced_at = -1, 0.0

    def is_stalled(self, received: int, cluster: Any) -> bool:
        is_behind = cluster is not None and cluster.leader and cluster.status.last_lsn > received
        if received != self.received or not is_behind:
            self.received, self.advanced_at = received, time.monotonic()
        return time.monotonic() - self.advanced_at > self.timeout


class RoleMonitor:
    """Polls this node's role in the background, so that every request is answered at once, even while the server is slow."""

    # Seconds between polls while the role is stable, and while it may change.
    poll_intervals = {"primary": 0.25, "standby": 1}
    fast_interval = 0.04
    # A server that takes this long to respond has no role.
    timeout = 0.75

    def __init__(self, patroni: Any, site_link: Any) -> None:
        self.patroni, self.site_link = patroni, site_link
        self.primary_check = PrimaryCheck(patroni)
        self.stall_detector = StallDetector()
        self.replay_lag, self.is_lagging = ReplayLag(), False
        self.server = None
        self.follows = False
        self.serves_clients = True
        self.seen, self.seen_at = "", 0.0
        self.changed = threading.Event()

    def set_and_wake(self, set_state: Callable[[Any], None], state: Any) -> None:
        set_state(state)
        self.wake_if_outdated()

    def wake_if_outdated(self) -> None:
        if self.seen != self.expected():
            self.changed.set()

    def watch(self) -> None:
        while True:
            self.changed.clear()
            try:
                self.seen = self.query_role() if self.is_serving() else ""
            except psycopg2.Error:
                self.server, self.seen = None, ""
            self.seen_at = time.monotonic()
            self.changed.wait(self.next_interval())

    def is_serving(self) -> bool:
        return self.patroni.postgresql.state == "running" or still_primary.is_set()

    def expected(self) -> str | None:
        """The role according to Patroni. None while the server starts or stops."""
        if self.patroni.postgresql.state != "running":
            return None
        return "primary" if self.patroni.ha.is_leader() and not self.patroni.ha.is_standby_cluster() else "standby"

    def next_interval(self) -> float:
        """Seconds until the next poll. In the cutover of an upgrade, clients wait until the new cluster's primary has noticed it."""
        awaits_writes = self.seen == "primary" and not self.serves_clients
        return (
            self.poll_intervals[self.seen] if self.seen == self.expected() and not awaits_writes else self.fast_interval
        )

    def query_role(self) -> str:
        """Returns `primary`, `standby` or "". A starting server may have commits that no other node has any more, so it counts as a standby
        only once it has streamed from the primary."""
        if self.server is None:
            self.server = connect_local(application_name="role")
            self.follows, self.replay_lag = False, ReplayLag()
            # Planning takes longer than executing.
            self.server.cursor().execute(
                f"prepare role_query as select pg_is_in_recovery(), ({CLIENT_ROUTING}), {RECEIVED}"
            )
        with self.server.cursor() as cursor:
            cursor.execute("execute role_query")
            ((in_recovery, routing, received),) = cursor.fetchall()
            self.serves_clients = routing == "open" or not (routing or self.patroni.config.get("follows"))
            if not self.follows and self.site_link.is_upstream_current(cursor):
                cursor.execute(IS_FOLLOWING)
                ((self.follows,),) = cursor.fetchall()
            # Proxies send no new reader to a standby that reports `lagging`.
            self.is_lagging = in_recovery and (
                self.exceeds_max_lag(cursor) or self.patroni.postgresql.name in drained_containers()
            )
        if in_recovery:
            is_stale = self.stall_detector.is_stalled(int(received or 0), self.patroni.ha.cluster)
            return "standby" if self.follows and not is_stale else ""
        return "primary" if self.primary_check.is_certain(self.server) else ""

    def exceeds_max_lag(self, cursor: Any) -> bool:
        """Without a primary, the last verdict stands: no standby can catch up, and none falls further behind."""
        max_lag, cluster = self.patroni.config.get("max_lag"), self.patroni.ha.cluster
        if not max_lag:
            return False
        if self.patroni.ha.is_standby_cluster():
            if self.site_link.is_broken() and self.site_link.silence() > max_lag:  # the other site may be writing
                return True
            primary_position = self.site_link.primary_position
        elif cluster is None or not cluster.leader:
            return self.is_lagging
        else:
            primary_position = cluster.status.last_lsn
        cursor.execute(REPLAYED)
        ((replayed,),) = cursor.fetchall()
        return self.replay_lag.measure(primary_position, int(replayed or 0), time.monotonic()) > max_lag

    def current_role(self) -> str:
        if time.monotonic() - self.seen_at >= self.poll_intervals.get(self.seen, 0) + self.timeout:
            return ""
        # Patroni's role changes before the event is cleared, and recovery may go on for long after that.
        if self.seen == "standby" and (promoting.is_set() or self.patroni.postgresql.role in ("promoted", "primary")):
            return "promoting"
        if self.seen == "standby" and self.is_lagging:
            return "lagging"
        return self.seen if self.serves_clients or not self.seen else "follower"


def fetch_role(api_url: str, timeout: float, address: str | None = None) -> list[str]:
    """Returns [role, name] of the node with this REST API URL, or [] if it has no role. `address` skips the DNS lookup. Raises OSError."""
    at = urlparse(api_url)
    with socket.create_connection((address or at.hostname, (at.port or 0) + 1), timeout=timeout) as connection:
        return connection.recv(100).decode().split()


def serve_role(role: RoleMonitor) -> None:
    """Sends the role and the node's name to each connection. That costs a fraction of a REST API request, so proxies can check ten times a
    second. The port is open only within the cluster's network. For `fast_failover`, any response is a sign of life."""
    port = socket.create_server(("", 8009), backlog=1024)
    while True:
        client, (address, _) = port.accept()
        # The client may have disconnected.
        with client, contextlib.suppress(OSError):
            answer = role.current_role()
            if answer and not is_declared(address, role.patroni.config.get("host_addresses")):
                answer = UNDECLARED
            if answer and (answer != "primary" or role.site_link.is_visible_to(address)):
                client.sendall(f"{answer} {role.patroni.postgresql.name}".encode())
