"""Prepares a stanza, takes its backups, and deletes them."""

import contextlib
import fcntl
import itertools
import os
import pathlib
import re
import shutil
import sys
import tempfile
import threading
import time

from attempts import attempt, open_lock, read_state, write_state
from direct_access import put_object, require_delete_permission, require_reachable
from last_scan import record_scan
from ownership import claim_repository
from pgbackrest import EMPTIED, NEW, background_processes, explain_error, list_files, megabytes, pgbackrest, s3_key
from programs import Failure, Log, processes_with
from progress import Meter
from repository import info, newest_label, raw_info
from retention import expire_monthly
from stanza_servers import archive_timeout, connect, has_other_database, require_server
from timeline_conflict import Conflict, format_minute, raise_if_unresolved, read_conflict, write_conflict
from wal import EMPTY_COMMIT, NEW_HISTORY
from wal_retention import advance_archive_slots
from window_record import clear_record

# The repository's path, unless it is a bucket, and the free bytes that it needs: a few WAL files.
REPOSITORY = "/var/lib/pgbackrest/repository"
MIN_FREE = 64 * 1024 * 1024

# By modification time, pgBackRest takes a file as unchanged if the primary wrote it just before the previous backup listed it. But files
# are copied from a standby, which may not have had that write on disk yet, so every later backup would lack it too.
BY_CHECKSUM = "--delta"
FROM_PRIMARY = "--backup-standby=n"


def free_disk_space(stanza: str, log: Log) -> None:
    """Expires old backups in a full repository: pgBackRest does so only after a backup, which cannot succeed there. Raises Failure if it
    stays full."""
    free = lambda: shutil.disk_usage(REPOSITORY).free
    if not os.path.exists(REPOSITORY) or free() >= MIN_FREE:
        return
    if raw_info(stanza)["backup"]:
        log("the repository is full: expiring backups older than `backups.days`")
        pgbackrest(stanza, "expire")
        expire_monthly(stanza)
    if free() < MIN_FREE:
        raise Failure(f"no disk space left in the repository: {megabytes(free())} are free", "full")


def take_backup(stanza: str, kind: str, log: Log) -> None:
    require_delete_permission(stanza)
    conflict = resolved_conflict(stanza)
    log(f"{'full' if kind == 'full' else 'differential'} backup")
    done = threading.Event()

    def progress() -> None:
        meter = Meter(log, "backup")
        while not done.wait(2 if time.monotonic() - meter.started < 60 else 10):
            try:
                lock = raw_info(stanza)["status"].get("lock", {}).get("backup", {})
            except Failure:
                return  # the backup reports the error
            if lock.get("size"):
                meter.total = lock["size"]
                meter.update(lock.get("size-cplt", 0))

    reporter = threading.Thread(target=progress, daemon=True)
    reporter.start()
    try:
        annotation = [f"--annotation={NEW_HISTORY}={format_minute(conflict.since)}"] if conflict else []
        run_backup(
            stanza,
            kind,
            [BY_CHECKSUM, *annotation, f"--process-max={background_processes()}", archive_timeout(stanza)],
            log,
        )
    finally:
        done.set()
        reporter.join()
    if conflict:
        write_conflict(stanza, None)
    expire_monthly(stanza)
    record_scan(stanza, advance_archive_slots(stanza))
    newest = info(stanza)["backup"][-1]
    log(
        f"backup {newest['label']}: {megabytes(newest['info']['size'])}, of which {megabytes(newest['info']['repository']['delta'])} are new"
    )


def run_backup(stanza: str, kind: str, options: list[str], log: Log) -> None:
    """Backs up from a standby, to spare the primary. pgBackRest always picks the same standby, so this falls back to the primary if that
    standby fails or has damaged pages."""

    def back_up(kind: str, *more: str) -> list[str]:
        """Returns the files with damaged pages, as `host:path`."""
        warnings = ["--log-level-console=warn", "--log-level-stderr=error"]
        output = pgbackrest(stanza, "backup", f"--type={kind}", *options, *warnings, *more)
        return re.findall(r"invalid page checksums? found in file (\S+)", output)

    try:
        damaged = back_up(kind)
    except Failure as failure:
        if kind != "full" and "is not later than latest backup" in failure.output:
            # MinIO lists the folder of a failed full backup for as long as it keeps that backup's old versions.
            log("full backup instead: the repository has the remains of a later one")
            return run_backup(stanza, "full", options, log)
        if "standby" not in failure.output:
            raise
        log(f"copying from the primary instead: {str(failure).splitlines()[0]}")
        back_up(kind, FROM_PRIMARY)
        return
    if not damaged:
        return
    log(f"copying again from the primary: {damaged[0]} has damaged pages")
    damaged_backup = raw_info(stanza)["backup"][-1]
    if back_up(damaged_backup["type"], FROM_PRIMARY):
        return  # the restore test reports the damage
    intact_label = newest_label(raw_info(stanza))
    pgbackrest(stanza, "annotate", f"--set={intact_label}", f"--annotation=avoided={damaged[0]}")
    pgbackrest(stanza, "expire", f"--set={damaged_backup['label']}")


def resolved_conflict(stanza: str) -> Conflict | None:
    """The timeline conflict that the next backup will clear, if any. Raises Failure while the cluster is still on its timeline."""
    conflict = read_conflict(stanza)
    if conflict:
        primary = advance_archive_slots(stanza)
        raise_if_unresolved(conflict, primary and primary.timeline)
    return conflict


def delete_stanza(stanza: str) -> None:
    """Deletes all backups and WAL of a stanza. pgBackRest requires `pgbackrest stop` first."""
    # pgBackRest demands a data path, even if the nodes no longer exist, as after an upgrade.
    pgbackrest(stanza, "stanza-delete", "--force", "--pg1-path=/var/lib/postgresql/data")
    pgbackrest(stanza, "start")


def forget_stanza(stanza: str) -> None:
    """Deletes the backups of a database that is about to be replaced, and blocks new ones until the caller closes stdin."""
    claim_repository(stanza)
    pgbackrest(stanza, "stop", "--force")
    with attempt(stanza, lambda _what: None):
        # Child processes of the stopped backup may still be writing.
        while processes_with(f"--stanza={stanza}"):
            time.sleep(0.1)
        delete_stanza(stanza)
        clear_record(stanza)
        print("forgotten", flush=True)
        sys.stdin.read()


def prepare_stanza(stanza: str, log: Log, is_first_run: bool = False) -> None:
    """Makes the repository ready for the stanza's backups. On the first run, also raises Failure if it has those of another database."""
    claim_repository(stanza)
    free_disk_space(stanza, log)
    if is_first_run:
        require_delete_permission(stanza)  # now, while `up` is still watching
    found = raw_info(stanza)
    state = found["status"]["code"]
    if state == EMPTIED and not has_files(stanza):
        log("the repository was emptied: creating the stanza again")
        pgbackrest(stanza, "stop")
        delete_stanza(stanza)
    if state in (NEW, EMPTIED):
        require_server(stanza)
        create_stanza(stanza)
        found = raw_info(stanza)
    if is_first_run:
        # This also fails until the cluster has its roles, so a new cluster clones its standbys before its first backup.
        if has_other_database(found):
            if not read_state(f"{stanza}.renewed"):
                raise explain_error("do not match the database")
            pgbackrest(stanza, "stanza-upgrade")
            clear_record(stanza)
        write_state(f"{stanza}.renewed")


def create_stanza(stanza: str) -> None:
    """MinIO lists a folder that has only old versions, and pgBackRest creates no stanza beside a folder. The index files are then
    created here, and uploaded."""
    try:
        pgbackrest(stanza, "stanza-create")
    except Failure as failure:
        if failure.code != "no index" or not s3_key() or has_files(stanza):
            raise
        with tempfile.TemporaryDirectory() as folder:
            pgbackrest(stanza, "stanza-create", "--repo1-type=posix", f"--repo1-path={folder}")
            for kind, suffix in itertools.product(("backup", "archive"), ("", ".copy")):
                path = f"{kind}/{stanza}/{kind}.info{suffix}"
                put_object(path, pathlib.Path(folder, path).read_bytes())


def prepare_when_unlocked(stanza: str, log: Log) -> None:
    """Creating a stanza needs the primary's archive lock. An archiver that still connects to a lost backup host holds that lock until
    pgBackRest's io-timeout, a minute."""
    deadline, is_waiting = time.monotonic() + 150, False
    while True:
        try:
            return prepare_stanza(stanza, log)
        except Failure as failure:
            if "unable to acquire lock" not in str(failure) or time.monotonic() > deadline:
                raise
        if not is_waiting:
            log("waiting for the primary's archiver to release its lock")
        is_waiting = True
        time.sleep(1)


def has_files(stanza: str) -> bool:
    found = [
        entry
        for kind in ("archive", "backup")
        for entry in list_files(stanza, f"{kind}/{stanza}", "--recurse").values()
    ]
    return any(each["type"] == "file" for each in found)


def count_backups(stanza: str) -> int:
    require_reachable(stanza)
    found = raw_info(stanza)
    return len(found["backup"]) + len(found["monthly"])


def flush_wal(stanza: str) -> None:
    """Returns once all WAL up to now is archived. Writes a commit first, because recovery to a time stops only at a later commit."""
    require_reachable(stanza)
    connection = connect(stanza, "postgres")
    with connection:
        connection.cursor().execute(f"set local synchronous_commit = local; {EMPTY_COMMIT}")
    connection.close()
    pgbackrest(stanza, "check", "--archive-timeout=20")


def check_archiving(stanza: str) -> None:
    """Raises Failure unless the servers can be backed up, and their WAL reaches the repository. Waits for no backup."""
    # An attempt that has the lock prepares the stanza itself. Without one, the service may be busy with another stanza for hours.
    with open_lock(stanza) as lock, contextlib.suppress(BlockingIOError):
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        prepare_stanza(stanza, print, is_first_run=True)
    flush_wal(stanza)
