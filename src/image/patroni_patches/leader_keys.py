"""Reads and writes Patroni's /leader and /sync keys in one etcd transaction.

Patroni's own client waits seconds for one etcd member, and may return stale data. This one returns current data, or fails within a second.
"""

import json
import threading
from collections.abc import Callable, Iterator, Sequence
from http.client import HTTPException, HTTPSConnection
from typing import Any, NamedTuple

import certificate
from etcd_gateway import decode, encode
from fast_failover_rule import Change, Leader, Sync

TIMEOUT = 0.8  # seconds for each etcd member
NOT_FOUND = 404  # the lease has already expired


class Keys(NamedTuple):
    """Both keys as read. `leader` is None if no node holds the key, and `sync` is None if commits wait for no standby."""

    leader: Leader | None
    lease: str
    sync: Sync | None
    sync_revision: str
    sync_value: dict[str, Any]


def read_keys(responses: list[dict[str, Any]]) -> Keys:
    """Parses the responses for /leader and /sync, in which etcd omits empty fields."""
    leader, sync = (next(iter(each["response_range"].get("kvs", [])), None) for each in responses)
    value = json.loads(decode(sync.get("value", "")) or "{}") if sync else {}
    return Keys(
        Leader(decode(leader.get("value", "")), int(leader["mod_revision"])) if leader else None,
        leader.get("lease", "") if leader else "",
        read_sync(value) if value.get("leader") else None,
        sync["mod_revision"] if sync else "0",
        value,
    )


def read_sync(value: dict[str, Any]) -> Sync:
    standbys = frozenset(filter(None, (value.get("sync_standby") or "").split(",")))
    left = frozenset(value.get("left", []))
    return Sync(value["leader"], standbys, int(value.get("quorum") or 0), left, value.get("term", 0))


def post(connection: HTTPSConnection, path: str, body: str) -> dict[str, Any]:
    connection.request("POST", f"/v3/{path}", body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    content = response.read().decode()
    if response.status not in (200, NOT_FOUND):
        raise OSError(content)
    return json.loads(content)


def write_sync(sync: Sync) -> dict[str, Any]:
    standbys = ",".join(sorted(sync.standbys)) or None
    content = {"left": sorted(sync.left), "term": sync.term} if sync.left else {}
    return {"leader": sync.leader, "sync_standby": standbys, "quorum": sync.quorum, **content}


class LeaderKeys:
    def __init__(self, hosts: Callable[[], Sequence[str]], leader_path: str, sync_path: str) -> None:
        """`hosts` returns the current addresses of the etcd members, nearest first."""
        self.hosts = hosts
        self.open: HTTPSConnection | None = None  # to the member that responded last
        self.lock = threading.Lock()
        self.leader, self.sync = encode(leader_path), encode(sync_path)

    def request(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        """Tries each member, starting with the one that responded last. Raises OSError if none responds."""
        failure = OSError("no etcd member is configured")
        with self.lock:
            for connection in self.connections():
                try:
                    content = post(connection, path, json.dumps(body))
                    self.open = connection
                    return content
                except (OSError, HTTPException) as error:
                    failure = OSError(f"{connection.host}: {error}")
                    connection.close()
                    self.open = None
        raise failure

    def connections(self) -> Iterator[HTTPSConnection]:
        """Yields the open connection, which its member may have closed, and then new ones, that member's last. New connections load the
        current certificate: after a year, or with a new CA, etcd rejects the one from when this process started."""
        previous = self.open
        if previous:
            yield previous
        context = certificate.client_context()
        members = [HTTPSConnection(each, timeout=TIMEOUT, context=context) for each in self.hosts()]
        yield from sorted(members, key=lambda each: previous is not None and each.host == previous.host)

    def check_new_connection(self) -> None:
        """Raises OSError if a new connection to etcd fails, which an open connection would hide."""
        with self.lock:
            if self.open:
                self.open.close()
            self.open = None
        self.read()

    def read(self) -> Keys:
        ranges = [{"requestRange": {"key": key}} for key in (self.leader, self.sync)]
        return read_keys(self.request("kv/txn", {"success": ranges})["responses"])

    def write(self, change: Change, seen: Keys) -> bool:
        """Writes the change if neither key has changed since `seen` was read. Returns whether it was written."""
        unchanged = [
            {"key": self.leader, "target": "MOD", "mod_revision": str(change.leader.term)},
            {"key": self.sync, "target": "MOD", "mod_revision": seen.sync_revision},
        ]
        value = encode(json.dumps(write_sync(change.sync)))
        puts: list[dict[str, Any]] = [{"requestPut": {"key": self.sync, "value": value}}]
        if change.leader != seen.leader:
            name = encode(change.leader.name)
            puts.insert(0, {"requestPut": {"key": self.leader, "value": name, "ignore_lease": True}})
        return self.request("kv/txn", {"compare": unchanged, "success": puts}).get("succeeded", False)

    def revoke(self, lease: str) -> None:
        """Revokes a lease, which deletes every key attached to it."""
        self.request("lease/revoke", {"ID": lease})
