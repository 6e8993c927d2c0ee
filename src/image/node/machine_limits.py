"""Derives this node's WAL limits from its disk, and keeps them current (ADR 0095). Declared values take precedence."""

import configparser
import contextlib
import os
import shutil
import signal
import time

from disk_space import disk_reserve
from files import read_text, write_text
from pgbackrest import archive_option, background_processes
from wal import SEGMENT, is_wal_file

GB = 2**30
PARAMETERS = "/run/postgresql/limits.conf"
# For postgresql.base.conf, which Patroni includes before the declared parameters.
INCLUDE = f"include_if_exists '{PARAMETERS}'"
POLL_SECONDS = 2


def wal_limit(size: int, free: int, wal: int) -> int:
    """The bytes of WAL to retain on a disk of `size` bytes, where this node has `wal` bytes of WAL now. Beyond the minimum, a node
    never retains more than remains free. So any number of nodes can share a disk."""
    available = free + wal - disk_reserve(size)
    return max(4, min(size // 4, available // 2) // GB) * GB


def max_wal_size(limit: int) -> int:
    """Slots are invalidated only by a checkpoint, so WAL may exceed its limit by this much."""
    return min(limit // 4, 64 * GB)


def write_if_changed(path: str, text: str) -> bool:
    is_changed = read_text(path, absent="") != text
    if is_changed:
        write_text(path, text)
    return is_changed


class MachineLimits:
    def __init__(self, data: str) -> None:
        self.data = data
        self.limit = 0

    def watch(self) -> None:
        last_error = ""
        while True:
            time.sleep(POLL_SECONDS)
            try:
                if self.write():
                    self.reload()
                if self.include():
                    self.reload()
            except OSError as error:
                if last_error != str(error):
                    print(f"cannot update the WAL limits: {error}", flush=True)
                last_error = str(error)

    def write(self) -> bool:
        """Returns whether PostgreSQL's parameters have changed."""
        disk = shutil.disk_usage(os.path.dirname(self.data))
        limit = wal_limit(disk.total, disk.free, self.wal_bytes())
        if not self.limit <= limit <= 1.25 * self.limit:  # the free space always varies a little
            self.limit = limit
        parameters = {
            "max_slot_wal_keep_size": f"{self.limit // GB}GB",
            "max_wal_size": f"{max_wal_size(self.limit) // GB}GB",
        }
        # A damaged pgbackrest.conf must not keep the server from starting. `status` reports that file, and `up` rewrites it.
        with contextlib.suppress(configparser.Error, ValueError):
            parameters |= self.write_archive_limits()
        return write_if_changed(PARAMETERS, "".join(f"{name} = {value}\n" for name, value in parameters.items()))

    def write_archive_limits(self) -> dict[str, str]:
        """Returns the values that apply, as parameters for metrics and commands to read."""
        archiving = f"archive-push-queue-max={self.limit}\nprocess-max={max(2, background_processes())}\n"
        folder = os.environ["PGBACKREST_CONFIG_PATH"]
        write_if_changed(f"{folder}/conf.d/limits.conf", f"[global:archive-push]\n{archiving}")
        return {
            "postgres_cluster.archive_queue_max": str(archive_option("archive-push-queue-max")),
            "postgres_cluster.archive_processes": str(archive_option("process-max")),
        }

    def wal_bytes(self) -> int:
        with contextlib.suppress(FileNotFoundError):
            return SEGMENT * sum(map(is_wal_file, os.listdir(f"{self.data}/pg_wal")))
        return 0

    def include(self) -> bool:
        """Returns whether the line was missing. Patroni creates the file before a server's first start."""
        path = f"{self.data}/postgresql.base.conf"
        text = read_text(path, absent=INCLUDE)
        return INCLUDE not in text and write_if_changed(path, f"{text}\n{INCLUDE}\n")

    def reload(self) -> None:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            pid = read_text(f"{self.data}/postmaster.pid").partition("\n")[0]
            if pid.isdigit() and read_text(f"/proc/{pid}/comm") == "postgres\n":
                os.kill(int(pid), signal.SIGHUP)
