"""Keeps a crash during a clone or a reinit from leaving a data directory that looks usable, and is not."""

import logging
import os
import re
import time
from typing import Any

from control_file import control_timeline
from files import read_text, sync_path
from wal import SEGMENT, file_name, position
from wal_directory import REPLACED

logger = logging.getLogger(__name__)


def rename_for_removal(server: Any) -> None:
    """Replaces `Postgresql.remove_data_directory`, which deletes one file after the other: after a crash, the server
    could start without some of its tables. `clone` deletes the renamed directory, unless it has commits that the
    primary lacks."""
    server.set_role("uninitialized")
    if not server.data_directory_empty():
        replaced = f"{server.data_dir}{REPLACED}{time.time_ns()}"
        logger.info("renaming the data directory to %s, to replace it with a clone", replaced)
        os.rename(server.data_dir, replaced)
        sync_path(os.path.dirname(replaced))


def is_unstarted_copy(data: str) -> bool:
    """Whether no server has started on this data since a clone or a rewind. A clone's pg_control is that of a running
    primary, so Patroni before 4.0.9 takes it for a crashed one (patroni#3576)."""
    return os.path.exists(f"{data}/backup_label")


def is_damaged_clone(server: Any) -> bool:
    """Whether a clone has written WAL on its primary's timeline, as earlier releases did with an unstarted copy.

    Crash recovery in single-user mode completes a WAL file, queues it for archiving, and writes its last checkpoint to
    the next file. A standby never queues a file, and a promoted one has left the timeline on which it was cloned.
    """
    data = server.data_dir
    label = re.search(r"^START TIMELINE: (\d+)$", read_text(f"{data}/backup_label.old", absent=""), re.MULTILINE)
    if label is None or is_unstarted_copy(data):
        return False
    timeline, control = int(label[1]), server.controldata()
    if control_timeline(control) != timeline:
        return False
    completed = file_name(timeline, position(control["Latest checkpoint location"]) // SEGMENT - 1)
    if not os.path.exists(f"{data}/pg_wal/archive_status/{completed}.ready"):
        return False
    # A subscriber's data is a base backup too, but `seed` has given it another system identifier, and any timeline.
    source = re.search(r'"System-Identifier": (\d+)', read_text(f"{data}/backup_manifest", absent=""))
    return source is None or source[1] == control["Database system identifier"]
