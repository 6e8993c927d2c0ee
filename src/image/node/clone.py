#!/usr/bin/python3
"""Creates the data directory of a new standby (Patroni's create_replica_methods): from the newest backup if that is faster, otherwise with
pg_basebackup.

The copy stays next to the data directory until every file is verified, so the data directory is never half a copy. `clone.json` records
what was verified, and NODE_PROGRESS has the current step. A reserve of disk space is left free, and failures back off exponentially.
"""

import argparse
import contextlib
import datetime
import glob
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from typing import Any

import tablespaces
from disk_space import NoDiskSpace, require_disk_space
from diverged_data import keep_if_diverged
from files import rename_folder, read_text, sync_path, write_text
from pgbackrest import background_processes
from programs import Failure, run, run_with_progress
from progress import NODE_PROGRESS, Meter
from repository import info
from timeline_conflict import read_conflict
from wal import SEGMENT, History, position
from wal_directory import REPLACED
from wal_source import replication_command

FAILURES = f"{NODE_PROGRESS}.failures"
SLOT = socket.gethostname().replace("-", "_")
MAX_BACKOFF = 60  # seconds; shorter than the timeout of `up`
SLOT_TIMEOUT = 5  # seconds for the primary's Patroni, which checks its slots once a second
WAL_FACTOR = 8  # fetching and replaying WAL takes as long as copying this many times its size

parser = argparse.ArgumentParser()
for option in ("scope", "role", "datadir", "connstring", "max-rate", "stanza", "from-backup"):
    parser.add_argument(f"--{option}")
options = parser.parse_args()
copy = f"{options.datadir}.new"
volume = os.path.dirname(copy)


def set_progress(step: str) -> None:
    write_text(NODE_PROGRESS, step)


def check_disk_and_set_progress(step: str) -> None:
    """Checks the disk space during the copy too, since other processes may fill the disk meanwhile."""
    require_disk_space(volume)
    set_progress(step)


# ---- Before the copy


def has_disk_space(needed: int) -> bool:
    with contextlib.suppress(NoDiskSpace):
        require_disk_space(volume, needed)
        return True
    return False


def size_of_primary() -> int:
    """The size of the default tablespace in bytes. It holds the databases, and any role may query it."""
    return int(query_primary("select pg_tablespace_size('pg_default')"))


def query_primary(query: str) -> str:
    return run("psql", "-XAtc", query, f"{options.connstring} dbname=postgres connect_timeout=3")


def read_failures() -> dict[str, Any]:
    """The number of failures since the last success, and the reason for the last one."""
    return json.loads(read_text(FAILURES, absent='{"count": 0}'))


def record_failure(failure: Failure) -> None:
    count, needed = read_failures()["count"] + 1, getattr(failure, "needed", None)
    write_text(FAILURES, json.dumps({"count": count, "reason": str(failure), "needed": needed}))


def back_off() -> None:
    """Waits after a failure: Patroni retries at once, and each attempt loads the primary. A wait for disk space ends as soon as there is
    enough."""
    failed = read_failures()
    if failed["count"] == 0:
        return
    seconds = min(2 ** failed["count"] // 2, MAX_BACKOFF)
    set_progress(f"{failed['reason']}; tries again after {seconds} s")
    end = time.monotonic() + seconds
    while time.monotonic() < end and not (failed["needed"] is not None and has_disk_space(failed["needed"])):
        time.sleep(1)


# ---- From a base backup


def slot_option() -> list[str]:
    """The option that makes pg_basebackup use the node's slot, which then advances with the copy and retains the WAL after it. Otherwise
    the slot would stay where the copy began, and be invalidated during a long one. Without the option, pg_basebackup uses a temporary slot."""
    drop_invalid_slot()
    end = time.monotonic() + SLOT_TIMEOUT
    while not query_primary(f"select 1 from pg_replication_slots where slot_name = '{SLOT}' and not active"):
        if time.monotonic() > end:
            return []
        time.sleep(0.1)
    return [f"--slot={SLOT}"]


def take_base_backup() -> dict[str, Any]:
    limit = [f"--max-rate={options.max_rate}"] if options.max_rate else []
    source = [f"--dbname={options.connstring}", "--checkpoint=fast", *slot_option()]
    run_with_progress(
        Meter(check_disk_and_set_progress, "base backup", interval=0),
        "pg_basebackup",
        *source,
        f"--pgdata={copy}",
        "--progress",
        *limit,
    )
    run_with_progress(
        Meter(set_progress, "verifying the base backup"), "pg_verifybackup", "--exit-on-error", "--progress", copy
    )
    sizes = [file["Size"] for file in json.loads(read_text(f"{copy}/backup_manifest"))["Files"]]
    return {"files": len(sizes), "bytes": sum(sizes)}


# ---- From the newest backup


def restore_backup(needed: int) -> dict[str, Any] | None:
    """Restores the newest backup. Returns None if pg_basebackup is the better choice: for a small database, or with much WAL to replay."""
    if needed < WAL_FACTOR * SEGMENT:
        return None
    system, timeline, now, _database = replication_command(options.connstring, "IDENTIFY_SYSTEM")
    stanza_info = info(options.stanza, timeout=10)  # fails early: the dead host may be the backup host
    if not stanza_info["backup"] or read_conflict(options.stanza):
        return None
    backup, size = stanza_info["backup"][-1], stanza_info["backup"][-1]["info"]["size"]
    start, stop = (position(backup["lsn"][end]) for end in ("start", "stop"))
    if size < WAL_FACTOR * (position(now) - start):
        return None
    # Lower timeline numbers may be missing: a restored cluster skips some.
    backup_timeline = int(backup["archive"]["stop"][:8], 16)
    histories = {
        each: replication_command(options.connstring, f"TIMELINE_HISTORY {each}")[1]
        for each in range(max(2, backup_timeline), int(timeline) + 1)
    }
    history = History.read(int(timeline), histories.get(int(timeline), ""))
    databases = {each["id"]: str(each["system-id"]) for each in stanza_info["db"]}
    if databases[backup["database"]["id"]] != system or history.timeline_until(stop) != backup_timeline:
        return None  # the backup is of another database or another history

    os.mkdir(copy, 0o700)
    into = [f"--stanza={options.stanza}", f"--pg1-path={copy}", "--protocol-timeout=120"]
    restore_options = [*into, f"--set={backup['label']}", "--type=none", "--log-level-stderr=detail"]
    restore_options.append(f"--process-max={max(2, background_processes())}")
    run_with_progress(
        Meter(check_disk_and_set_progress, "restoring the newest backup", size, interval=0),
        "pgbackrest",
        "restore",
        *restore_options,
    )
    files = sum(len(names) for _folder, _folders, names in os.walk(copy))
    for each, text in histories.items():
        write_text(f"{copy}/pg_wal/{each:08X}.history", f"{text}\n")
    # A standby has no restore_command, so the archived WAL is put in pg_wal. The rest is streamed from the primary.
    get = ["pgbackrest", "archive-get", *into, "--no-archive-async"]
    segment = start // SEGMENT
    meter = Meter(check_disk_and_set_progress, "fetching WAL", position(now) - start)
    while subprocess.run([*get, name := history.file(segment), f"{copy}/pg_wal/{name}"]).returncode == 0:
        segment += 1
        meter.update(segment * SEGMENT - start)
    _type, restart_lsn, _timeline = replication_command(options.connstring, f"READ_REPLICATION_SLOT {SLOT}")
    if not restart_lsn or position(restart_lsn) // SEGMENT > segment:
        raise Failure(
            f"WAL is missing between the end of the archive and the node's slot on the primary (restart_lsn: {restart_lsn or 'none'})"
        )
    return {"files": files, "bytes": size, "backup": backup["label"]}


def remove_replaced_data() -> None:
    """Deletes the node's previous data, which Patroni has renamed, unless it has commits that the primary lacks."""
    for replaced in glob.glob(f"{glob.escape(options.datadir)}{REPLACED}*"):
        set_progress("comparing the previous data with the primary")
        if kept := keep_if_diverged(replaced, options.connstring):
            print(f"clone: {kept}", flush=True)
            continue
        # Under this name, a half-deleted directory is not examined again.
        shutil.rmtree(copy, ignore_errors=True)
        os.rename(replaced, copy)
        sync_path(volume)
        tablespaces.remove_data(copy)


def remove_leftovers() -> None:
    """Removes what is left of an interrupted clone or rewind."""
    for each in (copy, f"{options.datadir}.rewinding"):
        shutil.rmtree(each, ignore_errors=True)
    tablespaces.clear(tablespaces.locations(options.connstring), volume)


def drop_invalid_slot() -> None:
    """Drops the node's slot if it is invalidated: it would never retain WAL again, even while a standby streams from it. Patroni recreates
    it."""
    lost = f"from pg_replication_slots where slot_name = '{SLOT}' and invalidation_reason is not null and not active"
    query_primary(f"select pg_drop_replication_slot(slot_name) {lost}")


def create_copy() -> dict[str, Any]:
    """Creates the copy and returns its report. Any problem with the backups falls back to pg_basebackup."""
    remove_replaced_data()
    remove_leftovers()
    drop_invalid_slot()
    needed = size_of_primary()
    require_disk_space(volume, needed)
    try:
        made = restore_backup(needed) if options.from_backup else None
    except Exception as error:
        print(f"clone: cannot use the newest backup, using pg_basebackup: {type(error).__name__}: {error}", flush=True)
        remove_leftovers()
        made = None
    return made or take_base_backup()


def main() -> None:
    back_off()
    started = time.monotonic()
    report = create_copy() | {
        "at": datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds"),
        "seconds": round(time.monotonic() - started, 2),
    }
    write_text(f"{volume}/clone.json", json.dumps(report))
    write_text(f"{copy}/standby.signal", "")  # so that the copy never starts as a primary, even with `pg_ctl`
    rename_folder(copy, options.datadir)
    with contextlib.suppress(FileNotFoundError):
        os.remove(FAILURES)
    source = f"the backup {report['backup']}" if "backup" in report else "a base backup"
    print(f"clone: {report['bytes'] / 2**20:.0f} MB in {report['files']} files from {source}, verified", flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("clone: terminated by SIGTERM"))
    try:
        main()
    except Failure as failure:
        record_failure(failure)
        sys.exit(f"clone: {failure}")
    finally:
        shutil.rmtree(copy, ignore_errors=True)  # a complete copy has been renamed by now
        with contextlib.suppress(FileNotFoundError):
            os.remove(NODE_PROGRESS)
