"""Restores one backup into a staging folder, and replays WAL there. A copy that was interrupted is resumed."""

import contextlib
import os
import re
import shlex
import shutil
import signal
from collections.abc import Iterator, Mapping
from typing import Any

from disk_space import NoDiskSpace, disk_reserve, require_disk_space
from files import read_text, write_text
from pgbackrest import explain_error, local_options, reading_processes
from programs import Failure, Log, processes_with, run, run_with_progress
from progress import Meter
from restored_server import Server, replay
from wal import SEGMENT, position

# WAL files. Replay pauses between two batches, while pgBackRest connects and lists the archive again.
MAX_PREFETCHED = 256
PREFETCH_TIMEOUT = 10  # seconds
ARCHIVE_TIMEOUT_ERROR = 82  # an exit code of pgBackRest


def staging_folder(data: str) -> str:
    """The folder that holds the restored data directory and its tablespaces until the restore is complete."""
    return f"{data}.restoring"


def staged_data(data: str) -> str:
    return f"{staging_folder(data)}/data"


def restore(
    stanza: str,
    data: str,
    backup: Mapping[str, Any],
    options: list[str],
    log: Log,
    *,
    wal_end: int,
    cores: int,
    taken: int = 1,
) -> Server:
    """Returns the server after recovery. `data` itself is not touched, so it is never half a database. `wal_end`: about where replay
    will end. The server begins a timeline above `taken`."""
    copy, size = staged_data(data), backup["info"]["size"]
    folder, spool = (f"{staging_folder(data)}/{each}" for each in ("tablespaces", "spool"))
    kept = reuse_copy(data)
    require_disk_space(copy, max(0, size - kept))
    if kept:
        log("resuming an earlier copy: only the files that differ are restored")
    fetch = restore_command(stanza, copy, spool, size - kept, cores)
    paths = [f"--pg1-path={copy}", f"--tablespace-map-all={folder}", f"--recovery-option=restore_command={fetch}"]
    how = [f"--process-max={reading_processes(cores)}", *(["--delta"] if kept else [])]
    copy_files(stanza, copy, size, [*paths, *how, *options], log)
    try:
        with reserved_timelines(f"{copy}/pg_wal", taken):
            server = replay(copy, folder, log, range(position(backup["lsn"]["start"]), wal_end))
    finally:
        stop_prefetching(spool)
    # Removes the recovery settings that pgBackRest has written.
    settings = f"{copy}/postgresql.auto.conf"
    recovery_settings = r"^((restore_command|recovery_target\w*|archive_mode)\b|# Recovery).*\n?"
    write_text(settings, re.sub(recovery_settings, "", read_text(settings), flags=re.MULTILINE))
    return server


@contextlib.contextmanager
def reserved_timelines(folder: str, taken: int) -> Iterator[None]:
    """PostgreSQL begins the first timeline without a history file. It looks in pg_wal for those that `restore_command` does not find."""
    paths = [f"{folder}/{timeline:08X}.history" for timeline in range(2, taken + 1)]
    for path in paths:
        write_text(path, "", sync=False)
    try:
        yield
    finally:
        for path in paths:
            if not read_text(path):  # PostgreSQL has replaced the others with the archived files
                os.remove(path)


def reuse_copy(data: str) -> int:
    """Prepares the staging folder, and returns the bytes that it has from an earlier attempt. pgBackRest compares their checksums."""
    staging, copy = staging_folder(data), staged_data(data)
    is_recognized = any(os.path.exists(f"{copy}/{each}") for each in ("backup.manifest", "PG_VERSION"))
    # WAL replay may have created tablespaces of which pgBackRest does not know.
    if not is_recognized or os.path.exists(f"{staging}/tablespaces"):
        shutil.rmtree(staging, ignore_errors=True)
        os.makedirs(copy, 0o700)
        return 0
    shutil.rmtree(f"{staging}/spool", ignore_errors=True)
    for each in ("postmaster.pid", "replay.log"):
        with contextlib.suppress(FileNotFoundError):
            os.remove(f"{copy}/{each}")
    return int(run("du", "-sb", copy).split()[0])


def copy_files(stanza: str, copy: str, size: int, options: list[str], log: Log) -> None:
    def check_disk_and_log(line: str) -> None:
        require_disk_space(copy)
        log(line)

    command = ["pgbackrest", "restore", f"--stanza={stanza}", *local_options(), "--log-level-stderr=detail"]
    try:
        run_with_progress(Meter(check_disk_and_log, "restoring the files", size, interval=5), *command, *options)
    except NoDiskSpace:
        raise
    except Failure as failure:
        raise explain_error(f"pgbackrest restore: {failure}", failure.output) from failure


def restore_command(stanza: str, copy: str, spool: str, needed: int, cores: int) -> str:
    """Fetches WAL ahead of replay, in parallel. Uses at most a quarter of the space that the files leave.

    A file that is not prefetched in time is fetched directly. pgBackRest starts its background process only once for a
    file. If the previous file's process takes the lock first, and is on another timeline, the file never arrives."""
    disk = shutil.disk_usage(copy)
    files = (disk.free - needed - disk_reserve(disk.total)) // 4 // SEGMENT
    options = {
        "spool-path": spool,
        "lock-path": spool,
        "archive-get-queue-max": SEGMENT * max(2, min(files, MAX_PREFETCHED)),
        "process-max": reading_processes(cores),
        "archive-timeout": PREFETCH_TIMEOUT,
    }
    get = shlex.join(["pgbackrest", *local_options(), f"--stanza={stanza}", f"--pg1-path={copy}", "archive-get"])
    prefetch = shlex.join(f"--{name}={value}" for name, value in options.items())
    exit_unless_timeout = f"code=$?; [ $code = {ARCHIVE_TIMEOUT_ERROR} ] || exit $code"
    return f'{get} --archive-async {prefetch} %f "%p"; {exit_unless_timeout}; {get} --no-archive-async %f "%p"'


def stop_prefetching(spool: str) -> None:
    while pids := processes_with(f"--spool-path={spool}") + processes_with(f"--lock-path={spool}"):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    shutil.rmtree(spool, ignore_errors=True)
