#!/usr/bin/python3
"""The backup container's command. The container is pgBackRest's repository host, and tests each backup by restoring it.

  backup [serve FOLDER HOST]     the container's main process; the repository is in that folder of that host
  backup serve-tests             the main process of the container on `backups.restoreTest.host`
  backup now full|diff STANZA    takes a backup and runs its restore test
  backup prove STANZA            repeats the restore test of the newest backup, and verifies the whole repository
  backup forget STANZA           deletes all backups of a stopped server that is about to get other data
  backup renew STANZA            accepts a new database under this name; old backups stay until they expire
  backup own STANZA              takes the repository over from another cluster of this name that no longer exists
  backup list                    prints the backups and their state, by stanza, as JSON
  backup stored STANZA …         prints only what the repository has of these stanzas, as JSON
  backup accept STANZA           accepts the loss of the backups and WAL that have vanished
  backup faults                  prints only the state of each stanza's last attempt, as JSON
  backup probe STANZA            fails unless the repository can be read and written
  backup count                   prints the number of backups, without contacting a server
  backup flush STANZA            archives all WAL up to now
  backup check STANZA            the same, after creating the stanza if necessary
  backup restore STANZA DATA …   restores into a new data directory; options go to pgBackRest; the last line is JSON
  backup at TIME COMMAND …       runs `stored` or `restore` on the bucket as it was at that time

On a node:

  backup settle FILE CODE        called by archive_command after pgBackRest has failed on FILE with the exit code CODE
"""

import json
import os
import signal
import sys
import threading

from archive_failure import DUPLICATE, TIMED_OUT, can_skip, report_conflict
from attempts import attempt, read_state, write_state
from backup_service import serve
from backup_status import describe_all, describe_stored
from direct_access import require_delete_permission
from last_scan import record_scan
from ownership import claim_repository
from past_versions import read_as_of
from programs import Failure
from repository_host import switch_repository_host
from restore import restore_server
from restore_test import run_restore_test, serve_tests
from schedule import read_schedule
from take_backup import check_archiving, count_backups, flush_wal, forget_stanza, prepare_when_unlocked, take_backup
from verification import verify_if_pending
from wal_retention import advance_archive_slots
from window_record import clear_record


def exit_cleanly(_signum: int, _frame: object) -> None:
    """Exits by an exception, so that `finally` blocks clean up."""
    signal.alarm(10)  # try again later: the exception is lost inside a psycopg2 call
    sys.exit()


def exit_with_caller() -> None:
    """Terminates this process group when the caller closes stdin."""

    def wait() -> None:
        sys.stdin.read()
        os.killpg(0, signal.SIGTERM)

    if os.getpgrp() != os.getpid():
        os.setpgrp()
    threading.Thread(target=wait, daemon=True).start()


def main(command: str = "serve", *arguments: str) -> None:
    log = lambda line: print(line, flush=True)
    for each in (signal.SIGTERM, signal.SIGALRM):
        signal.signal(each, exit_cleanly)
    if command in ("now", "prove", "restore"):
        exit_with_caller()
    if command == "settle":
        path, code = arguments
        if int(code) != DUPLICATE:
            switch_repository_host(int(code) == TIMED_OUT)
        if can_skip(path, int(code)):
            sys.exit()
        if int(code) == DUPLICATE:
            report_conflict(os.path.basename(path))
        sys.exit(1)
    elif command == "serve":
        serve(*arguments)
    elif command == "serve-tests":
        serve_tests()
    elif command == "now":
        kind, stanza = arguments
        with attempt(stanza, log) as log:
            prepare_when_unlocked(stanza, log)
            take_backup(stanza, kind, log)
            if run_restore_test(stanza, log):
                verify_if_pending(stanza, log)
    elif command == "list":
        print(json.dumps(describe_all()))
    elif command == "stored":
        print(json.dumps(describe_stored(arguments)))
    elif command == "accept":
        (stanza,) = arguments
        clear_record(stanza)
        record_scan(stanza, advance_archive_slots(stanza))
    elif command == "at":
        read_as_of(arguments[0])
        main(*arguments[1:])
    elif command == "faults":
        print(json.dumps([read_state(each) for each in read_schedule()["stanzas"]]))
    elif command == "probe":
        count_backups(*arguments)
        require_delete_permission(*arguments)
    elif command == "count":
        print(sum(map(count_backups, read_schedule()["stanzas"])))
    elif command == "prove":
        (stanza,) = arguments
        with attempt(stanza, log) as log:
            run_restore_test(stanza, log, verify_all=True)
            damage = verify_if_pending(stanza, log)
        if damage:
            sys.exit(f"damaged or missing files in the repository: {len(damage)}")
    elif command == "forget":
        forget_stanza(*arguments)
    elif command == "renew":
        write_state(f"{arguments[0]}.renewed", by="up")
    elif command == "own":
        (stanza,) = arguments
        claim_repository(stanza, force=True)
        if read_state(stanza).get("code") in ("other cluster", "other folder"):
            write_state(stanza)  # clears the fault, so that the next attempt starts at once
    elif command == "check":
        check_archiving(*arguments)
    elif command == "flush":
        flush_wal(*arguments)
    elif command == "restore":
        stanza, data, *options = arguments
        print(json.dumps({"reached": restore_server(stanza, data, options, log)}))
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except Failure as failure:
        sys.exit(str(failure))
