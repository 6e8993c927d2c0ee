"""Promotes a standby quickly, and to a timeline that the repository does not know.

PostgreSQL takes the first timeline without a history file in pg_wal. After a machine is reset to a snapshot, the repository may already
have that timeline, with other WAL under the same names. So each node asks the repository for its newest timeline, and writes placeholder
history files up to it just before a promotion. They stay, since standbys on older timelines request them from the primary.

A failover does not wait for the repository: nodes query it at startup, and then periodically. A node that starts together with the
repository, as after a power failure, waits briefly. Without a response, it skips as many timelines as the repository may have.
"""

import contextlib
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

import psutil
from etcd_gateway import decode
from files import read_text, write_text
from local_server import children
from patching import wrap
from programs import Failure
from repository import newest_archived_timeline, raw_info
from wal import newest_timeline

# Seconds from the node's start to wait for the repository's first response, and between queries.
FIRST_RESPONSE_TIMEOUT, INTERVAL = 3, 120
# How many timelines to skip without a response.
SKIPPED_TIMELINES = 10
RESERVED = "# taken, by what this server does not know\n"  # the content of placeholders in existing data directories


def is_reserved(path: str) -> bool:
    """A power failure may have emptied a placeholder. PostgreSQL syncs its own history files."""
    return read_text(path).strip("\0") in (RESERVED, "")


def reserve(folder: str, taken: int) -> None:
    """Writes placeholder history files, so that PostgreSQL picks a timeline above `taken`."""
    for timeline in range(newest_timeline(os.listdir(folder)) + 1, taken + 1):
        write_text(f"{folder}/{timeline:08X}.history", RESERVED, sync=False)  # clients are waiting


def release(folder: str) -> None:
    """Removes placeholders that no promotion has followed: a standby does not start with a history file newer than its own timeline."""
    with contextlib.suppress(FileNotFoundError):
        while is_reserved(path := f"{folder}/{newest_timeline(os.listdir(folder)):08X}.history"):
            os.remove(path)


class UnusedTimeline:
    def __init__(self, patroni: Any) -> None:
        self.patroni = patroni
        self.config = patroni.config
        self.server = patroni.postgresql
        self.folder = f"{self.server.data_dir}/pg_wal"
        self.taken = 1
        self.has_response = threading.Event()
        self.deadline = time.monotonic() + FIRST_RESPONSE_TIMEOUT

    def apply(self) -> None:
        wrap(self.server, "start", self.release_and_start)
        wrap(self.patroni.dcs, "set_history_value", self.write_if_changed)
        threading.Thread(target=self.poll_repository, daemon=True).start()

    def release_and_start(self, start: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        if not self.server.is_running():
            release(self.folder)
        return start(*arguments, **options)

    def skip_used_timelines(self) -> None:
        # etcd may also know a timeline that only a since abandoned node had.
        taken = max(self.taken, self.patroni.ha.cluster.timeline if self.patroni.ha.cluster else 1)
        if self.archives() and not self.has_response.wait(max(0, self.deadline - time.monotonic())):
            taken = max(taken, newest_timeline(os.listdir(self.folder))) + SKIPPED_TIMELINES
        taken = self.claim_next_timeline(max(taken, newest_timeline(os.listdir(self.folder)))) - 1
        # The promotion must proceed even if this fails.
        with contextlib.suppress(OSError):
            reserve(self.folder, taken)

    def claim_next_timeline(self, taken: int) -> int:
        """Records in etcd the timeline that this promotion begins. Patroni records it only afterwards. If this node died in between,
        the next primary would take the same number, and this node could be neither started nor rewound."""
        client, key = self.patroni.dcs._client, self.patroni.dcs.client_path("timeline")
        try:
            claimed = [int(decode(each["value"])) for each in client.range(key, serializable=False).get("kvs", [])]
            taken = max([taken, *claimed])
            client.put(key, str(taken + 1))
        except Exception as error:  # the promotion must proceed
            print(f"cannot record timeline {taken + 1} in etcd: {error}", flush=True)
        return taken + 1

    def write_if_changed(self, write: Callable[[str], bool], history: str) -> bool:
        """Patroni assumes consecutive timelines, and would rewrite the history key every second if some are skipped."""
        known = self.patroni.ha.cluster and self.patroni.ha.cluster.history
        return True if known and known.value == history else write(history)

    def archives(self) -> bool:
        return "pgbackrest" in self.config["postgresql"].get("parameters", {}).get("archive_command", "")

    def poll_repository(self) -> None:
        while True:
            if self.archives():
                with contextlib.suppress(Failure, subprocess.SubprocessError):
                    stanza = self.config["postgresql"]["clone"]["stanza"]
                    self.taken = newest_archived_timeline(raw_info(stanza, timeout=INTERVAL), timeout=INTERVAL)
                    self.has_response.set()
            time.sleep(INTERVAL if time.monotonic() > self.deadline or self.has_response.is_set() else 0.5)


# ---- The end of recovery


def wake_startup_process(server: psutil.Process | None) -> None:
    """Removes two delays of a promotion. Unless a signal wakes it, the startup process sleeps for up to `wal_retrieve_retry_interval`
    before it notices the request. It then waits for the slot sync worker, which may be connecting to the old primary."""
    deadline = time.monotonic() + 1
    recovers = True
    while recovers and time.monotonic() < deadline:
        recovers = False
        for process, title in children(server):
            with contextlib.suppress(psutil.NoSuchProcess):
                if ": startup" in title:
                    recovers = True
                    process.send_signal(signal.SIGHUP)
                elif ": slotsync worker" in title:
                    process.terminate()
        time.sleep(0.02)
