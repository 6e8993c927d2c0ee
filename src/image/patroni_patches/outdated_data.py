"""Keeps a node from leading if its data is older than what etcd or the WAL archive knows. See ADR 0092.

Data goes back only while a node is down, because its disk is not mounted or was reset to a snapshot, and by a clone from
a backup. So a node compares its WAL from then until it has passed once, and a later failover waits for nothing.
`bootstrap_election` calls this.
"""

import logging
import os
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any, Literal, NamedTuple

from data_directory import is_damaged_clone, is_unstarted_copy
from etcd_gateway import decode
from files import read_text, write_text
from monotonic_clock import clock
from newer_wal import find_newer_wal, has_segment_of
from patroni.dcs import slot_name_from_member_name
from patroni.exceptions import DCSError
from programs import Failure
from repository import raw_info
from wal import as_lsn
from wal_directory import local_history
from wal_end import WalEnd, is_restored, read_wal_end

# Seconds to wait for the repository's first response, and then for the comparison. An unavailable repository must not
# keep the cluster down.
RESPONSE_TIMEOUT, COMPARISON_TIMEOUT = 10, 60
# Beside the data directory: why a node should not have been promoted, if the repository answered too late to prevent it.
LATE_REPORT = "promoted-outdated"
CRASHED_PRIMARY = ("in production", "shutting down", "in crash recovery")

logger = logging.getLogger(__name__)


class Outdated(NamedTuple):
    """Published as the tags `outdated` and `outdated_detail`, which `status` and the other nodes read."""

    # Only `position` shows that the node has lost WAL. By `timeline` and `archive`, it may just never have received it.
    kind: Literal["position", "timeline", "archive", "unreadable", "promoted", "damaged"]
    detail: str


class ArchiveComparison:
    """Compares the WAL with which a node has started with the archive, in the background."""

    def __init__(self, patroni: Any, end: WalEnd, recorded: WalEnd) -> None:
        """`recorded`: how far the cluster had come, according to etcd."""
        self.patroni, self.end, self.recorded = patroni, end, recorded
        self.deadline = time.monotonic() + RESPONSE_TIMEOUT
        self.has_response = False
        self.finished = threading.Event()
        self.newer: WalEnd | None = None
        self.has_current_segment = False

    def is_awaited(self) -> bool:
        return not self.finished.is_set() and time.monotonic() < self.deadline

    def outdated(self) -> Outdated | None:
        # An etcd that knows as much has not gone back. Then the election decides how much a standby may lack.
        if self.newer is None or self.newer <= self.recorded:
            return None
        reached = self.newer if self.newer.position else f"timeline {self.newer.timeline}"
        return Outdated("archive", f"its WAL ends at {self.end}, but the archive has reached {reached}")

    def run(self) -> None:
        while not self.finished.is_set():
            try:
                self.newer = self.compare()
                self.finished.set()
                self.patroni.ha.wakeup()
            except (Failure, OSError, subprocess.SubprocessError) as error:
                if not self.is_awaited():
                    logger.warning("cannot compare this node's data with the WAL archive yet: %s", error)
                self.finished.wait(0.5 if self.is_awaited() else RESPONSE_TIMEOUT)

    def compare(self) -> WalEnd | None:
        server, config = self.patroni.postgresql, self.patroni.config["postgresql"]
        if "pgbackrest" not in config.get("parameters", {}).get("archive_command", ""):
            return None
        stanza_info = raw_info(config["clone"]["stanza"], timeout=COMPARISON_TIMEOUT)
        if not stanza_info["archive"] or str(stanza_info["db"][-1]["system-id"]) != server.sysid:
            return None
        if self.is_awaited() and not self.has_response:
            self.has_response, self.deadline = True, time.monotonic() + COMPARISON_TIMEOUT
        self.has_current_segment = has_segment_of(stanza_info, self.end)
        # The placeholders of `promotion` have no ancestors.
        return find_newer_wal(stanza_info, self.end, lambda timeline: bool(local_history(timeline).ancestors))


class OutdatedData:
    def __init__(self, patroni: Any) -> None:
        self.patroni, self.ha, self.server = patroni, patroni.ha, patroni.postgresql
        self.late_report = f"{os.path.dirname(self.server.data_dir)}/{LATE_REPORT}"
        self.has_passed = False
        self.was_empty = False
        self.outdated: Outdated | None = None
        self.archive: ArchiveComparison | None = None
        # As etcd had them when this node started: the end of the cluster's WAL, and how much of it this node had flushed.
        self.recorded: WalEnd | None = None
        self.flushed = 0

    # ---- The comparison, once in each cycle of the HA loop

    def update(self) -> None:
        previous = self.outdated
        if (not self.has_passed or self.server.role == "uninitialized") and self.server.data_directory_empty():
            self.was_empty = True
            self.accept()
        is_primary = self.server.state == "running" and self.server.role in ("primary", "promoted")
        self.has_passed = self.has_passed or is_primary
        self.outdated = None if self.has_passed else self.compare_with_etcd()
        self.has_passed = self.outdated is None
        if by_archive := self.archive and self.archive.outdated():
            if is_primary:
                self.report_late(by_archive)
            else:
                self.outdated = self.outdated or by_archive
        if self.outdated and not previous:
            logger.warning("this node does not lead until it has caught up: %s", self.outdated.detail)
        self.publish()

    def compare_new_clone(self) -> None:
        """Before a server starts. A clone from a backup ends where the archive does, and may lack commits that this node
        has acknowledged before. It has no vote until it has them again."""
        if self.was_empty and is_unstarted_copy(self.server.data_dir):
            with self.ha._async_executor:  # the lock of the HA loop
                cluster = self.ha.cluster
                self.recorded, self.flushed = WalEnd(cluster.timeline, cluster.status.last_lsn), self.read_flushed()
                self.was_empty = self.has_passed = False
                self.update()

    def read_flushed(self) -> int:
        """The primary publishes its own flush position, and that of each standby's slot."""
        return (self.ha.cluster.status.slots or {}).get(slot_name_from_member_name(self.server.name)) or 0

    def compare_with_etcd(self) -> Outdated | None:
        cluster = self.ha.cluster
        try:
            if self.recorded is None and is_damaged_clone(self.server):
                return Outdated("damaged", "an interrupted clone has left it with WAL that the primary never wrote")
            if self.ha.is_standby_cluster():  # only an operator promotes a standby site
                self.ignore_archive()
                return None
            end = read_wal_end(self.server.data_dir)
        except OSError as error:
            return Outdated("unreadable", f"its WAL cannot be read: {error}")
        if self.recorded is None:
            self.recorded = WalEnd(max(cluster.timeline, self.claimed_timeline()), cluster.status.last_lsn)
            self.flushed = self.read_flushed()
            if not is_restored(self.server.data_dir, end):
                self.archive = ArchiveComparison(self.patroni, end, self.recorded)
                threading.Thread(target=self.archive.run, daemon=True).start()
        if end.position < self.flushed and end.timeline <= self.recorded.timeline:
            return Outdated("position", f"its WAL ends at {end}, but etcd has recorded {as_lsn(self.flushed)} for it")
        if end.timeline < cluster.timeline:
            return Outdated("timeline", f"its WAL ends at {end}, but etcd has recorded a later timeline")
        return None

    def claimed_timeline(self) -> int:
        """As `promotion` records it. Patroni's own number is too low after timelines were skipped."""
        dcs = self.patroni.dcs
        try:
            found = dcs._client.range(dcs.client_path("timeline"), serializable=False).get("kvs", [])
        except Exception as error:
            raise DCSError(str(error)) from error  # the error that Patroni handles
        return int(decode(found[0]["value"])) if found else 1

    def report_late(self, outdated: Outdated) -> None:
        """Clients have written here by now, so only an operator can choose between the two histories."""
        try:
            write_text(self.late_report, outdated.detail.replace("ends", "ended"))
            self.ignore_archive()
        except OSError as error:  # the next cycle tries again, and this one must renew the lease
            logger.error("this node was promoted although %s; cannot record that: %s", outdated.detail, error)

    def publish(self) -> None:
        shown, tags = self.outdated, self.patroni.tags
        if not shown and os.access(self.late_report, os.R_OK):
            shown = Outdated("promoted", read_text(self.late_report, absent=""))
        if shown:
            tags.update(outdated=shown.kind, outdated_detail=shown.detail)
        elif "outdated" in tags:
            del tags["outdated"], tags["outdated_detail"]

    def accept(self) -> None:
        self.has_passed, self.outdated = True, None
        self.ignore_archive()

    def ignore_archive(self) -> None:
        if self.archive:
            self.archive.finished.set()
        self.archive = None

    # ---- The consequences

    def awaits_archive(self) -> bool:
        return self.archive is not None and self.archive.is_awaited()

    def is_outdated(self) -> bool:
        """Ask `awaits_archive` first: the result may arrive at any moment."""
        return bool(self.outdated or self.archive and self.archive.outdated())

    def may_lead(self) -> bool:
        """For the winner of an election. A manual failover, which names no leader, overrules the comparison."""
        request = self.ha.cluster.failover
        if request and not request.leader and request.candidate == self.server.name:
            self.accept()
        return not self.awaits_archive() and not self.is_outdated()

    def release_leader_key(self, load_cluster: Callable[[], None]) -> None:
        """With a key from before its restart, the node would be promoted without an election, and overwrite etcd's record."""
        if self.outdated and self.ha.has_lock(False) and self.ha._async_executor.scheduled_action != "promote":
            self.ha.release_leader_key_voluntarily()
            load_cluster()
            if self.ha.has_lock(False):
                raise DCSError("cannot release the leader key")

    def recover(self, recover: Callable[[], str]) -> str:
        """Wraps `Ha.recover`, which starts the server. Its crash recovery in single-user mode would extend an outdated
        copy's WAL to the next segment. That hides what is missing, and a restore would read the archive's other file of
        that name. As a standby, the server replays without writing."""
        if self.outdated and self.outdated.kind == "damaged":
            refusal = self.ha.reinitialize()
            return f"not starting on a damaged clone: {refusal or 'cloning this node again'}"
        awaits_archive = self.awaits_archive() and not self.outdated
        if is_unstarted_copy(self.server.data_dir) or self.ends_in_archived_file():
            self.skip_crash_recovery()
        if not awaits_archive and not self.is_outdated():
            return recover()
        has_crashed = self.server.controldata().get("Database cluster state") in CRASHED_PRIMARY
        has_lock = self.ha.has_lock(False)
        if has_lock or awaits_archive and has_crashed and self.ha.cluster.is_unlocked():
            if has_lock:
                self.ha.update_lock()
            return "comparing this node's data with the WAL archive"
        # An old primary that has only missed a failover needs its crash recovery, to be rewound.
        if has_crashed and self.outdated and self.outdated.kind == "position":
            self.skip_crash_recovery()
        return recover()

    def skip_crash_recovery(self) -> None:
        """Patroni runs it at most once for each start."""
        self.ha._crash_recovery_started = clock.time()

    def ends_in_archived_file(self) -> bool:
        """Whether the node would complete a WAL file a second time. After a snapshot, that needs no lost commit."""
        archive = self.archive
        try:
            return bool(archive and archive.has_current_segment and read_wal_end(self.server.data_dir) == archive.end)
        except OSError:
            return False  # the server's start reports that
