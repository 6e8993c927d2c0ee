"""Starts an election as soon as the primary's container is dead, instead of after its lease of 20 seconds.

Over a network, a dead primary cannot be distinguished from a slow one. On one host it can. All processes of a node hold a shared lock on a
file named after the node, in a volume that the arbiter mounts too. An exclusive lock on that file shows that none of them is left, and
that none can start while it is held. The sentinel then deletes the node's leader key, and Patroni holds an election at once. A frozen or
disconnected primary keeps its lock, so the sentinel does not act on it.
"""

import fcntl
import os
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, BinaryIO

import certificate
from etcd_gateway import call, decode, encode

LIVENESS_LOCKS = "/run/postgres-cluster"
ETCD = "https://localhost:2379"
NAMESPACE = "/service/"
POLL_SECONDS = 0.1  # seconds
SIGNAL_DELAY, ELECTION_TIME = 0.5, 1  # seconds


def call_etcd(path: str, body: Mapping[str, Any], timeout: float = 2) -> dict[str, Any]:
    """Calls this container's etcd. Raises OSError."""
    return call(certificate.client_context(), ETCD, path, body, timeout)


def delete_leader_key(node: str) -> None:
    """If the node holds a leader key, deletes that key and the node's member key in one transaction."""
    found = call_etcd("kv/range", {"key": encode(NAMESPACE), "range_end": encode(NAMESPACE[:-1] + "0")}).get("kvs", [])
    for entry in found:
        key, value = decode(entry["key"]), decode(entry.get("value", ""))
        if not key.endswith("/leader") or value != node:
            continue
        member = f"{key.removesuffix('leader')}members/{node}"
        holds_key = {"key": encode(key), "target": "VALUE", "result": "EQUAL", "value": encode(node)}
        # The leader key last: its deletion wakes the other nodes.
        deletes = [{"requestDeleteRange": {"key": encode(each)}} for each in (member, key)]
        if call_etcd("kv/txn", {"compare": [holds_key], "success": deletes}).get("succeeded"):
            log(f"{node}, the primary of {key.split('/')[2]}, is dead: deleted its leader key to start an election")


def log(text: str) -> None:
    print(f"sentinel: {text}", flush=True)


def watch_node(node: str) -> None:
    """Deletes the node's leader key each time its last process exits. A node that was never seen running may be about to start, as after a
    power failure, so its lease is left to expire."""
    with open(f"{LIVENESS_LOCKS}/{node}", "rb") as lock_file:
        while True:
            while not is_alive(lock_file):
                time.sleep(POLL_SECONDS)
            fcntl.flock(lock_file, fcntl.LOCK_EX)
            retry_until_answered(lambda: delete_leader_key(node))
            fcntl.flock(lock_file, fcntl.LOCK_UN)


def retry_until_answered(action: Callable[[], object]) -> object:
    """Retries while etcd does not respond, as when it starts or stops. Logs that once, after ten seconds."""
    since = time.monotonic()
    is_logged = False
    while True:
        try:
            return action()
        except OSError as error:
            if not is_logged and time.monotonic() - since > 10:
                is_logged = True
                log(f"etcd does not answer: {error}")
            time.sleep(POLL_SECONDS)


def is_alive(lock_file: BinaryIO) -> bool:
    try:
        fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    fcntl.flock(lock_file, fcntl.LOCK_UN)
    return False


def await_stopping_nodes() -> None:
    """Docker stops all containers of a host at once. A primary hands over faster, and more surely, while its etcd member still runs."""
    time.sleep(SIGNAL_DELAY)
    if any(map(is_stopping, os.listdir(LIVENESS_LOCKS))):
        while any(map(is_stopping, os.listdir(LIVENESS_LOCKS))):
            time.sleep(POLL_SECONDS)
        time.sleep(ELECTION_TIME)


def is_stopping(node: str) -> bool:
    with open(f"{LIVENESS_LOCKS}/{node}", "rb") as lock_file:
        try:
            fcntl.flock(lock_file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return False  # `watch_node` has found it dead
        return bool(lock_file.read()) and is_alive(lock_file)  # see `before_stop` in node.py


def watch_nodes() -> None:
    """Starts a thread for each node. A node's lock file appears when the node first starts."""
    watched = set()
    while True:
        for node in sorted(set(os.listdir(LIVENESS_LOCKS)) - watched):
            watched.add(node)
            threading.Thread(target=watch_node, args=(node,), daemon=True).start()
        time.sleep(1)
