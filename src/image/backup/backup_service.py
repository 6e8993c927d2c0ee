"""The main process of the backup container: takes scheduled backups, tests them, and monitors the repository."""

import contextlib
import os
import signal
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

from archive_failure import record_reported_conflict
from attempts import attempt, give_way, is_transient, read_state, write_state
from backoff import Backoff
from backup_status import describe_all, last_primary_state, render_backup_metrics, render_standby_metrics
from container_init import run_as_init
from last_scan import is_scan_due, record_scan
from metrics import Cached, serve_metrics
from ownership import block_writes, claim_repository
from pgbackrest import repository_location
from programs import Failure, Log
from reachable_servers import answers
from recovery_window import is_chain_broken
from repository import has_large_archive, info
from restore_test import run_restore_test
from restored_server import NEEDS_NEW_BACKUP
from schedule import due_backup, is_test_due, read_schedule
from stanza_servers import CONFIG, IS_SECOND
from take_backup import REPOSITORY, prepare_stanza, resolved_conflict, take_backup
from timeline_conflict import TIMELINE_CONFLICT
from verification import pending_segment, verify_if_pending
from wal_copy import WalCopy
from wal_retention import advance_archive_slots

# Seconds until the next attempt, after one failure, two, and more.
RETRY_SECONDS = [5, 30, 300]

# By stanza: the repository that has passed the checks of a first run.
prepared: dict[str, str] = {}
# By stanza.
tests, verifications = defaultdict[str, Backoff](Backoff), defaultdict[str, Backoff](Backoff)
# Clear in a standby container while the main one responds.
is_active = threading.Event()
TAKEOVER_SECONDS = 30  # longer than the replacement of a container


def watch_main_container(on_takeover: Callable[[], None]) -> None:
    """In a standby container. It always accepts WAL from the nodes, but takes backups only without the main container."""
    seen_at = time.monotonic()
    while True:
        main = read_schedule().get("main")  # absent when `up` is about to remove this container
        if not main or answers({"host": main["host"], "host-port": main["port"]}):
            seen_at = time.monotonic()
            is_active.clear()
        elif time.monotonic() - seen_at > TAKEOVER_SECONDS and not is_active.is_set():
            print(f"the backup container on {main['host']} does not answer: taking over", flush=True)
            prepared.clear()
            is_active.set()
            on_takeover()
        time.sleep(5)


def copy_wal() -> None:
    copies: dict[str, WalCopy] = {}
    while True:
        copies = {each: copies.get(each) or WalCopy(each) for each in read_schedule()["stanzas"]}
        for each in copies.values():
            each.run()
        time.sleep(1 if all(each.connection for each in copies.values()) else 5)


def backup_failures(stanza: str) -> int:
    """The failed attempts in a row, unless another backup would not help."""
    state, unverified = read_state(stanza), verifications[stanza].failure
    is_futile = state.get("code") in ("no room", "test host", "live database") or state.get("fault") == str(unverified)
    return 0 if is_futile else state.get("failures", 0)


def test_and_verify(stanza: str, backups: list[dict[str, Any]], schedule: Mapping[str, Any], log: Log) -> None:
    label, is_due = backups[-1]["label"], is_test_due(backups, schedule, time.time())
    if is_due:
        tests[stanza].run(label, lambda: run_restore_test(stanza, log))
    if is_due or pending_segment(backups) is not None:
        verifications[stanza].run(label, lambda: verify_if_pending(stanza, log, lambda: give_way(stanza)))


def run_due_work(stanza: str, schedule: Mapping[str, Any]) -> float:
    """Takes a backup if one is due, and tests an untested one. Returns the seconds until the next call."""
    try:
        with attempt(stanza, lambda line: print(f"{stanza}: {line}", flush=True)) as log:
            if not is_active.is_set():
                claim_repository(stanza)
                return 60
            started = time.monotonic()
            location = repository_location()
            is_first_run = prepared.get(stanza) != location
            prepare_stanza(stanza, log, is_first_run)
            stanza_info = info(stanza)
            outdated = read_state(stanza).get("code") == NEEDS_NEW_BACKUP
            primary = last_primary_state(stanza) or advance_archive_slots(stanza)
            chain_broken = bool(stanza_info["backup"]) and bool(
                resolved_conflict(stanza)
                or outdated
                or is_chain_broken(stanza_info, primary)
                # WAL may have been archived elsewhere meanwhile, or not at all.
                or (is_first_run and record_scan(stanza, advance_archive_slots(stanza))["since"] is None)
            )
            kind = due_backup(stanza_info["backup"], schedule, time.time(), backup_failures(stanza), chain_broken)
            check_seconds = time.monotonic() - started
            if kind is not None:
                take_backup(stanza, kind, log)
                stanza_info = info(stanza)
            prepared[stanza] = location
            test_and_verify(stanza, stanza_info["backup"], schedule, log)
        return max(60, 20 * check_seconds) if has_large_archive(stanza_info) and not is_first_run else 60
    except Failure as failure:
        print(f"{stanza}: {failure}", flush=True)
        if is_transient(failure):
            return 1
        if failure.code in (TIMELINE_CONFLICT, "test host"):
            return 30
        # Another process, such as `backup own`, may have cleared the state since the attempt.
        return RETRY_SECONDS[min(read_state(stanza).get("failures", 1), len(RETRY_SECONDS)) - 1]
    except Exception as error:  # around the attempt; if this process ended, WAL archiving would stop too
        print(f"{stanza}: {type(error).__name__}: {error}", flush=True)
        return RETRY_SECONDS[0]


def monitor_repository() -> None:
    """Renews ownership, advances the archive slots and scans the repository. Has its own thread: none of this can wait for a backup."""
    last_error: dict[str, str] = {}
    while True:
        is_active.wait()
        for stanza in read_schedule()["stanzas"]:
            try:
                claim_repository(stanza)
                primary = advance_archive_slots(stanza)
                if primary:
                    record_reported_conflict(stanza)
                if is_scan_due(stanza, primary):
                    record_scan(stanza, primary)
                last_error.pop(stanza, None)
            except Exception as error:  # every error must be logged, and the work repeated
                if last_error.get(stanza) != str(error):
                    last_error[stanza] = str(error)
                    print(f"{stanza}: {type(error).__name__}: {error}", flush=True)
        time.sleep(5 if last_error else 30)


def serve(on_host: str = "", host: str = "") -> None:
    """Never returns. `on_host` is the repository's folder on the host, if it has one; `host` is that host's name, if there are several."""
    write_state("place", folder=on_host, inode=on_host and os.stat(REPOSITORY).st_ino)
    write_state("host", host=host)
    folder = os.environ["PGBACKREST_CONFIG_PATH"]
    if not os.path.lexists(folder):
        os.symlink(f"{CONFIG}/backup-second" if IS_SECOND else f"{CONFIG}/backup", folder)
    for stanza in read_schedule()["stanzas"]:
        write_state(stanza, doing="checking the repository")
        with contextlib.suppress(Failure):  # the first attempt reports the error
            block_writes(stanza)  # until the owner is known
    run_as_init(["pgbackrest", "server"])
    changed = threading.Event()

    def retry_now(_signum: int, _frame: object) -> None:
        """After a configuration change: what failed with the old files may succeed with the new ones."""
        changed.set()
        for stanza in read_schedule()["stanzas"]:
            if "fault" in read_state(stanza):
                write_state(stanza, doing="checking the repository")

    signal.signal(signal.SIGHUP, retry_now)
    if "main" in read_schedule():
        threading.Thread(target=watch_main_container, args=(changed.set,), daemon=True).start()
    else:
        is_active.set()
    if IS_SECOND:
        threading.Thread(target=copy_wal, daemon=True).start()
    threading.Thread(target=monitor_repository, daemon=True).start()
    cached_status = Cached(describe_all, time.monotonic)

    def render_metrics() -> str:
        if not is_active.is_set():
            return render_standby_metrics()
        return render_backup_metrics(cached_status(), read_schedule(), REPOSITORY, time.time())

    threading.Thread(target=serve_metrics, args=(8010, render_metrics), daemon=True).start()
    next_run, faulty = {}, {}
    while True:
        if changed.is_set():
            changed.clear()
            for each in (next_run, tests, verifications):
                each.clear()
        schedule = read_schedule()
        for stanza in schedule["stanzas"]:
            is_repaired = faulty.get(stanza, False) and "fault" not in read_state(stanza)
            if is_repaired or time.monotonic() >= next_run.get(stanza, 0):
                next_run[stanza] = time.monotonic() + run_due_work(stanza, schedule)
                faulty[stanza] = "fault" in read_state(stanza)
        changed.wait(1)
