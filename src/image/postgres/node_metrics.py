"""The help texts of all metrics of a node, and the metrics that do not come from PostgreSQL."""

import json
import os
import ssl
import time
from collections.abc import Iterator

from files import read_text
from metrics import DISK_HELP, Metric

HOME = "/var/lib/postgresql"
CERTIFICATE = "/etc/postgres-cluster/tls/node.pem"
PACKAGES = f"{HOME}/packages.json"

NODE_HELP = {
    "unknown_seconds": "Seconds for which a group of metrics could not be collected, although the node responds.",
    "standby_site_lag_seconds": "On the primary: age of the oldest WAL that the standby site is not known to have replayed.",
    "standby_site_lag_bytes": "On the primary: WAL that the standby site is not known to have replayed.",
    "primary_site_silent_seconds": "On the standby site: seconds since the primary site last reported to this node.",
    "sessions": "Client sessions by state, without the cluster's own.",
    "connections_used_ratio": "Fraction of the connections available to clients that is in use.",
    "longest_transaction_seconds": "Age of the oldest open client transaction.",
    "idle_in_transaction_seconds": "Longest time that a client session has been idle in a transaction.",
    "lock_waits_seconds": "Seconds for which the holder of a lock has blocked other sessions.",
    "lock_queue_sessions": "Clients blocked by a lock that has had a queue for over a minute.",
    "prepared_transaction_seconds": "Age of the oldest prepared transaction.",
    "commit_waits_seconds": "Longest observed wait of a commit for synchronous standbys.",
    "database_closed": "On a primary: 1 for a database whose owner, the role of the same name, cannot connect or write.",
    "standbys_missing": "On a primary: declared standbys that are neither streaming nor drained.",
    "drained": "1 for each container of a drained host.",
    "replication_lag_bytes": "On a primary: WAL that a standby has not replayed yet.",
    "wal_senders_used_ratio": "Fraction of max_wal_senders in use, while one CDC client has several without a permanent slot.",
    "replay_lag_seconds": "On a standby: age of the last replayed commit, while there is WAL left to replay.",
    "replay_behind_seconds": "On a standby: observed age of the oldest WAL that is received but not replayed.",
    "replay_blocked_seconds": "Like replay_behind_seconds, while a session blocks WAL replay.",
    "subscription_stands_seconds": "On a subscriber: observed time for which a subscription has had no stable apply worker.",
    "subscription_copy_fails_seconds": "On a subscriber: seconds for which the initial copy of a table has kept failing.",
    "import_stands_seconds": "Like subscription_stands_seconds, for the subscription of an online import.",
    "slot_kept_bytes": "WAL retained by a replication slot.",
    "slot_kept_ratio": "WAL retained by a slot, as a fraction of its limit; 1 if the slot is invalidated.",
    "archive_waiting_seconds": "On a primary: age of the oldest WAL file that is waiting to be archived.",
    "archive_waiting_files": "On a primary: WAL files waiting to be archived.",
    "archive_queue_ratio": "On a primary: WAL waiting to be archived, as a fraction of the limit at which it is dropped.",
    "archive_dropped_files": "WAL files that this node has dropped from the archive queue, until a backup follows them.",
    "transactions_total": "Completed transactions, by database and result.",
    "rows_written_total": "Rows inserted, updated or deleted, by database.",
    "rows_read_total": "Rows fetched, by database.",
    "deadlocks_total": "Deadlocks, by database.",
    "temporary_bytes_total": "Bytes written to temporary files, by database.",
    "blocks_total": "Blocks read, by database, from shared buffers (cache) or from the operating system (outside).",
    "transaction_ids_used_ratio": "On a primary: progress towards transaction ID wraparound, in the worst database.",
    "sequence_used_ratio": "On a primary: used fraction of a sequence's range, for the worst sequence of each database.",
    "checksum_failures": "Data page checksum failures detected.",
    "database_bytes": "Size of a database.",
    **DISK_HELP,
    "disk_used_bytes": "Disk space used by this node's databases, its WAL, and other files.",
    "memory_used_bytes": "Memory used by the container's processes.",
    "memory_limit_bytes": "Memory limit of the container.",
    "memory_kills_total": "Processes killed by the kernel's OOM killer.",
    "memory_kills_recent": "Processes killed by the kernel's OOM killer in the last ten minutes.",
    "certificate_left_ratio": "Remaining fraction of the certificate's validity period.",
    "certificate_ends_timestamp_seconds": "Expiry time of the certificate.",
    "packages_timestamp_seconds": "Time at which the image's packages were installed.",
    "packages_outdated_seconds": "Seconds since `verify` first found newer packages.",
    "packages_unasked_seconds": "Seconds since the last check for newer packages.",
}


def disk_usage_metrics(sizes: list[Metric] | None) -> Iterator[Metric]:
    if sizes:
        databases = sum(each.value for each in sizes if each.name == "database_bytes")
        wal = sum(each.value for each in sizes if each.name == "wal")
        found = os.statvfs(HOME)
        others = (found.f_blocks - found.f_bfree) * found.f_frsize - databases - wal
        for by, size in {"databases": databases, "WAL": wal, "others": max(0, others)}.items():
            yield Metric("disk_used_bytes", size, {"by": by})


def memory_metrics(group: str = "/sys/fs/cgroup") -> Iterator[Metric]:
    """Reads the container's memory statistics from cgroup v2 or v1."""
    if os.path.exists(f"{group}/memory.max"):
        used, limit, events = "memory.current", "memory.max", "memory.events"
    elif not os.path.exists(f"{group}/memory"):
        return  # without a memory cgroup, as on Raspberry Pi OS; `up` warns of that
    else:
        used, limit, events = (f"memory/memory.{each}" for each in ("usage_in_bytes", "limit_in_bytes", "oom_control"))
    read = lambda path: read_text(f"{group}/{path}").strip()
    statistics = dict(line.split() for line in read(os.path.join(os.path.dirname(used), "memory.stat")).splitlines())
    reclaimable = statistics.get("total_inactive_file", statistics.get("inactive_file", 0))
    yield Metric("memory_used_bytes", int(read(used)) - int(reclaimable))
    if read(limit) != "max":
        yield Metric("memory_limit_bytes", int(read(limit)))
    yield Metric("memory_kills_total", int(dict(line.split() for line in read(events).splitlines()).get("oom_kill", 0)))


def certificate_metrics() -> Iterator[Metric]:
    validity = ssl._ssl._test_decode_cert(CERTIFICATE)  # type: ignore[attr-defined], as Patroni does
    begins, ends = (ssl.cert_time_to_seconds(validity[each]) for each in ("notBefore", "notAfter"))
    yield Metric("certificate_left_ratio", (ends - time.time()) / (ends - begins))
    yield Metric("certificate_ends_timestamp_seconds", ends)


def package_metrics() -> Iterator[Metric]:
    installed = os.stat("/var/lib/dpkg/status").st_mtime
    yield Metric("packages_timestamp_seconds", installed)
    check = json.loads(read_text(PACKAGES, absent='{"askedAt": 0, "newerSince": null}'))  # written by `verify`
    since = check["newerSince"] if check["askedAt"] > installed else None  # a newer image has the updates
    yield Metric("packages_outdated_seconds", time.time() - since if since else 0)
    yield Metric("packages_unasked_seconds", time.time() - max(installed, check["askedAt"]))
