#!/usr/bin/python3
"""Wraps pg_rewind (Patroni's bin_name), which erases the commits that an old primary wrote and no other node received.

If such a commit may have been acknowledged to a client, `diverged_data` sets the data directory aside instead. After
that, and after any failure, Patroni clones this node again.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from typing import NoReturn

from diverged_data import keep_if_diverged
from files import sync_path, write_text
from programs import NO_TIMEOUTS, Failure, execute, run_with_progress
from progress import NODE_PROGRESS, Meter
from wal import ARCHIVE_SLOT, SEGMENT, is_wal_file, newest_timeline, position, segment
from wal_directory import local_history

arguments = sys.argv[1:]
SLOT_FOLDER = f"pg_replslot/{ARCHIVE_SLOT}"
ATTEMPTS = 10  # one a second: a short outage of the primary or of etcd should not cost a full clone


def option(name: str) -> str:
    return arguments[arguments.index(name) + 1]


def main() -> None:
    # Patroni asks for a read-write session, but the new primary may default to read-only: by a parameter, or during an upgrade.
    os.environ["PGOPTIONS"] = f"{os.environ.get('PGOPTIONS', '')} {NO_TIMEOUTS} -c default_transaction_read_only=off"
    data = option("-D")
    divergence = examine(data)
    if divergence is None:
        finish(run_pg_rewind(arguments))
    finish(rewind(data, slot_to_keep(data, divergence), position(divergence) // SEGMENT))


def examine(data: str) -> str | None:
    """Returns the result of `find_divergence`. Exits if the data must not be rewound, or cannot be."""
    for _ in range(ATTEMPTS):
        try:
            if kept := keep_if_diverged(data, option("--source-server")):
                sys.exit(kept)
            return find_divergence()
        except Failure as failure:
            print(failure, file=sys.stderr)
            time.sleep(1)
    sys.exit(1)


def slot_to_keep(data: str, divergence: str) -> bytes | None:
    """The state file of the archive slot, if WAL from before the divergence is not archived yet. pg_rewind removes all slots, and a new one
    is created only seconds after the server starts: a checkpoint in between would recycle that WAL."""
    waiting = [name[:24] for name in os.listdir(f"{data}/pg_wal/archive_status") if name.endswith(".ready")]
    if not any(is_wal_file(name) and segment(name) <= position(divergence) // SEGMENT for name in waiting):
        return None
    with contextlib.suppress(FileNotFoundError), open(f"{data}/{SLOT_FOLDER}/state", "rb") as file:
        return file.read()
    return None


def remove_diverged_wal(folder: str, number: int) -> None:
    """Removes the files of the segment in which the timelines diverge, if the new primary has already recycled its own. pg_rewind keeps
    the old timeline's file, which PostgreSQL would then replay beyond the divergence, and never become consistent. Without that file, the
    server waits for the missing WAL, and `auto_reinit` clones it."""
    names = os.listdir(folder)
    if local_history(newest_timeline(names), folder).file(number) not in names:
        for name in names:
            if is_wal_file(name) and segment(name) == number:
                os.remove(f"{folder}/{name}")


def rewind(data: str, slot: bytes | None, diverged_segment: int) -> bool:
    """Runs pg_rewind, and puts the slot's state back. A half-rewound directory can be neither started nor rewound again, so it has another
    name meanwhile: if either server fails, this node has no data directory, and is cloned."""
    aside = f"{data}.rewinding"
    shutil.rmtree(aside, ignore_errors=True)
    os.rename(data, aside)
    sync_path(os.path.dirname(data))
    is_rewound = run_pg_rewind([aside if each == data else each for each in arguments])
    if is_rewound:
        remove_diverged_wal(f"{aside}/pg_wal", diverged_segment)
        if slot:
            os.makedirs(f"{aside}/{SLOT_FOLDER}", mode=0o700, exist_ok=True)
            with open(f"{aside}/{SLOT_FOLDER}/state", "wb") as file:
                file.write(slot)
            for each in (f"{SLOT_FOLDER}/state", SLOT_FOLDER, "pg_replslot"):
                sync_path(f"{aside}/{each}")
        sync_path(f"{aside}/pg_wal")
        os.rename(aside, data)  # pg_rewind has synced the rest
        sync_path(os.path.dirname(data))
    return is_rewound


def run_pg_rewind(options: list[str]) -> bool:
    """Returns whether the rewind has succeeded."""
    meter = Meter(lambda line: write_text(NODE_PROGRESS, line), "rewinding")
    try:
        sys.stderr.write(run_with_progress(meter, "pg_rewind", *options, "--progress"))
        return True
    except Failure as failure:
        sys.stderr.write(failure.output)
        return False
    finally:
        os.remove(NODE_PROGRESS)


def finish(is_rewound: bool) -> NoReturn:
    if is_rewound:
        # The rewound server accepts connections only after a WAL record newer than its files, which an idle primary may not write for long.
        sys.stderr.write(
            execute("psql", "-XAtqc", "select pg_log_standby_snapshot()", option("--source-server")).stderr
        )
    sys.exit(0 if is_rewound else 1)


def find_divergence() -> str | None:
    """The LSN from which pg_rewind would rewind; None if it finds no divergence. Raises Failure."""
    command, output = ["pg_rewind", "--dry-run", *arguments], ""
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, errors="replace") as dry_run:
        for line in dry_run.stderr or ():
            if found := re.search(r"diverged at WAL location (\S+) on timeline", line):
                dry_run.kill()  # the dry run would go on to fetch every changed block
                return found[1]
            output += line
    if dry_run.returncode != 0:
        raise Failure(output.strip())
    return None


if __name__ == "__main__":
    # So that `patronictl reinit --force` also stops pg_rewind, for which Patroni would wait.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("rewind: terminated by SIGTERM"))
    main()
