#!/usr/bin/python3
"""The arbiter container: runs etcd, and the sentinel beside it."""

import contextlib
import ctypes
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.parse
import uuid
from collections.abc import Mapping
from typing import Any

import certificate
import yaml
from etcd_gateway import call
from files import read_text, write_text
from sentinel import await_stopping_nodes, call_etcd, log, retry_until_answered, watch_nodes

CONFIG = "/etc/postgres-cluster"
DATA = "/var/lib/etcd/data"
ADDRESS = "/var/lib/etcd/address"  # the peer URL with which the data directory was created
PR_SET_TIMERSLACK = 29
STOP_TIMEOUT = 8  # seconds; etcd first hands its leadership over, for at most seven


def start_etcd() -> subprocess.Popen[bytes]:
    """Starts etcd with a new cluster token, which applies only if the data directory is created. With a fixed token, an etcd that has lost
    its data would look like the old one with an outdated state, which Patroni rejects forever."""
    config = yaml.safe_load(read_text(config_path()))
    extra = {"initial-cluster-token": str(uuid.uuid4())}
    if config["name"] != "arbiter":
        extra = cluster_settings(config)
    write_text("/tmp/etcd.yml", yaml.safe_dump({**config, **extra}))
    # At a few requests a second, several threads mostly wake each other. And after each timer, Go polls every 20 µs for more work: a timer
    # slack of one millisecond is enough.
    ctypes.CDLL(None).prctl(PR_SET_TIMERSLACK, ctypes.c_ulong(1_000_000))
    return subprocess.Popen(["etcd", "--config-file", "/tmp/etcd.yml"], env={**os.environ, "GOMAXPROCS": "1"})


def set_aside_damaged_data(answered: threading.Event) -> None:
    """Moves etcd's data away if etcd exited before its first response, as after a power failure. The data is not essential: without it, the
    nodes hold a bootstrap election."""
    if answered.is_set() or not os.path.exists(DATA):
        return
    shutil.rmtree(f"{DATA}.damaged", ignore_errors=True)
    os.rename(DATA, f"{DATA}.damaged")
    log(f"etcd does not start with its data: moved the data to {DATA}.damaged, restarting without it")


def clear_quota_alarm() -> None:
    """Compacts and defragments this member, and clears the NOSPACE alarm. An etcd that has reached its quota rejects writes until then,
    even after a restart and however little of its file is in use, so no primary could be elected."""
    status = call_etcd("maintenance/status", {})
    if not any("NOSPACE" in each for each in status.get("errors", [])):
        return
    with contextlib.suppress(urllib.error.HTTPError):  # already compacted
        call_etcd("kv/compaction", {"revision": status["header"]["revision"], "physical": True}, timeout=60)
    call_etcd("maintenance/defragment", {}, timeout=60)
    for alarm in call_etcd("maintenance/alarm", {"action": "GET"}).get("alarms", []):
        if alarm["alarm"] == "NOSPACE":
            call_etcd("maintenance/alarm", {**alarm, "action": "DEACTIVATE"})
    log("etcd had reached its quota: compacted its history, and it accepts writes again")


def watch_quota() -> None:
    while True:
        retry_until_answered(clear_quota_alarm)
        time.sleep(10)


# ---- Joining an etcd cluster of several hosts. Members start together, and then recognize each other by their data. One with a new disk
# would be rejected, and one that is declared later would start its own cluster. So a member without data asks to be added first.


def other_members(config: Mapping[str, Any]) -> list[str]:
    """The client URLs of the other etcd members of this site. A member's client port precedes its peer port."""
    members = dict(each.split("=") for each in config["initial-cluster"].split(","))
    peers = [urllib.parse.urlsplit(url) for name, url in members.items() if name != config["name"]]
    return [f"https://{each.hostname}:{each.port - 1}" for each in peers]


def cluster_settings(config: Mapping[str, Any]) -> dict[str, str]:
    """The settings with which this member joins the cluster. If its address has changed, its data is deleted: it is a new member to the
    others."""
    address = config["initial-advertise-peer-urls"]
    if read_text(ADDRESS, absent=address) != address:
        shutil.rmtree(config["data-dir"], ignore_errors=True)
    write_text(ADDRESS, address)
    if os.path.exists(config["data-dir"]):
        return {}
    is_logged = False
    while (extra := join(config, certificate.client_context())) is None:
        if not is_logged:
            is_logged = True
            log("this host is not in the other hosts' stack file: etcd waits until `up` has added it there")
        time.sleep(2)
    return extra


def is_declared(context: ssl.SSLContext, url: str, own: str) -> bool:
    """Whether the member at `url` counts this host as part of the cluster: its certificate lists the addresses of all hosts. A host that
    was removed from the stack file and boots again still has its old files. As a voter, it would reduce the cluster's fault tolerance by
    one host."""
    member, this_host = urllib.parse.urlsplit(url), urllib.parse.urlsplit(own)
    with (
        contextlib.suppress(OSError),
        socket.create_connection((member.hostname, member.port), timeout=5) as connection,
        context.wrap_socket(connection, server_hostname=this_host.hostname),
    ):
        return True
    return False


def join(config: Mapping[str, Any], context: ssl.SSLContext) -> dict[str, str] | None:
    """Registers an etcd without data with the other members, and returns its settings. None while all members that respond reject this
    host."""
    name, own = config["name"], config["initial-advertise-peer-urls"]
    is_refused = False
    for url in other_members(config):
        members = None
        with contextlib.suppress(OSError):
            members = call(context, url, "cluster/member/list", {}).get("members", [])
        if members is None:
            continue
        known = next((each for each in members if own in each.get("peerURLs", []) or name == each.get("name")), None)
        is_new = known and not known.get("clientURLs")  # it has never started
        if known and is_new and known.get("name"):  # all members are starting together, and this one is the last
            break
        if not is_new and not is_declared(context, url, own):
            is_refused = True
            continue
        if known and not is_new:
            call(context, url, "cluster/member/remove", {"ID": known["ID"]})
        if not is_new:
            remove_lost_members(config, context, url, [each for each in members if each is not known])
            members = call(context, url, "cluster/member/add", {"peerURLs": [own]})["members"]
        cluster = [f"{each.get('name') or name}={peer}" for each in members for peer in each["peerURLs"]]
        return {"initial-cluster": ",".join(cluster), "initial-cluster-state": "existing"}
    if is_refused:
        return None
    # All members need the same token, which must differ from that of other clusters.
    token = config["initial-cluster"] if other_members(config) else str(uuid.uuid4())
    return {"initial-cluster-token": token, "initial-cluster-state": "new"}


def remove_lost_members(config: Mapping[str, Any], context: ssl.SSLContext, url: str, members: list[Any]) -> None:
    """Removes the members that are neither declared nor running. etcd adds no member while one is down."""
    declared = {each.partition("=")[2] for each in config["initial-cluster"].split(",")}
    for member in members:
        if declared.isdisjoint(member["peerURLs"]) and not any(map(is_listening, member["peerURLs"])):
            call(context, url, "cluster/member/remove", {"ID": member["ID"]})


def is_listening(url: str) -> bool:
    address = urllib.parse.urlsplit(url)
    with contextlib.suppress(OSError), socket.create_connection((address.hostname, address.port), timeout=3):
        return True
    return False


def config_path() -> str:
    """The path of this member's configuration. With several hosts, each has its own file."""
    name = socket.gethostname()
    return f"{CONFIG}/etcd.yml" if name == "arbiter" else f"{CONFIG}/{name}/etcd.yml"


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))  # while waiting for the other members
    etcd = start_etcd()
    stopped = []
    answered = threading.Event()

    def await_answer() -> None:
        retry_until_answered(lambda: call_etcd("maintenance/status", {}))
        answered.set()

    def stop(_signum: int, _frame: object) -> None:
        stopped.append(True)
        if socket.gethostname() != "arbiter":
            await_stopping_nodes()
        etcd.terminate()
        # Without a quorum, etcd may never exit. It has synced all that it has acknowledged.
        killer = threading.Timer(STOP_TIMEOUT, etcd.kill)
        killer.daemon = True
        killer.start()

    for each in (signal.SIGTERM, signal.SIGINT):
        signal.signal(each, stop)
    for each in (watch_nodes, await_answer, watch_quota):
        threading.Thread(target=each, daemon=True).start()
    code = etcd.wait()
    if not stopped:
        set_aside_damaged_data(answered)
    # The sentinel is useless without etcd, so both exit together, and Docker restarts the container.
    sys.exit(0 if stopped else abs(code) or 1)


if __name__ == "__main__":
    main()
