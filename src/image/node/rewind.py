#!/usr/bin/python3
"""Wraps pg_rewind (Patroni's bin_name), which erases the commits that an old primary wrote and no other node received.

If such a commit may have been acknowledged to a client, the data directory is set aside as `diverged-<time>` instead, with a report in
`diverged.json`, and Patroni clones this node again. The patches in `divergence` record the facts that this decision needs.
"""

import contextlib
import datetime
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from typing import NoReturn

import tablespaces
from files import rename_folder, sync_path, read_text, write_text
from programs import NO_TIMEOUTS, Failure, execute, run_with_progress
from progress import NODE_PROGRESS, Meter
from site_topology import topology
from wal import ARCHIVE_SLOT, MESSAGE_PREFIX, SEGMENT, file_name, is_wal_file, newest_timeline, position, segment
from wal_directory import FORCED_FAILOVERS, local_history
from wal_end import is_written

arguments = sys.argv[1:]
SLOT_FOLDER = f"pg_replslot/{ARCHIVE_SLOT}"
# Patterns for pg_waldump's output.
RECORD = r"rmgr: \w+ .*? tx: +(?P<xid>\d+), lsn: (?P<lsn>\S+), prev \S+, desc: "
COMMIT = re.compile(RECORD + r"COMMIT(?:_PREPARED)? .*?(?P<at>\d{4}-\d\d-\d\d [\d:]+\.\d+)")
OWN_MESSAGE = re.compile(RECORD + f'MESSAGE transactional, prefix "{MESSAGE_PREFIX}";')
END_OF_WAL = re.compile("error in WAL record at|could not find a valid record after")


def main() -> None:
    # Patroni asks for a read-write session, but the new primary may default to read-only: by a parameter, or during an upgrade.
    os.environ["PGOPTIONS"] = f"{os.environ.get('PGOPTIONS', '')} {NO_TIMEOUTS} -c default_transaction_read_only=off"
    data = arguments[arguments.index("-D") + 1]
    divergence = find_divergence()
    if divergence is None:
        return finish(run_pg_rewind(arguments))
    commits = commits_after(data, *divergence)
    forced = commits != [] and (is_on_other_site() or was_forced(divergence[0]))
    # If the rewind fails, Patroni deletes the data directory. So data whose WAL cannot be examined is set aside too.
    if commits is None or commits and (forced is not False or not waited_for_standby(data, commits[0])):
        set_aside(data, *divergence, commits or [], forced)
    finish(rewind(data, slot_to_keep(data, divergence[1]), position(divergence[1]) // SEGMENT))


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
    if is_rewound and "--source-server" in arguments:
        # The rewound server accepts connections only after a WAL record newer than its files, which an idle primary may not write for long.
        sys.stderr.write(query_source("select pg_log_standby_snapshot()").stderr)
    sys.exit(0 if is_rewound else 1)


def query_source(query: str) -> subprocess.CompletedProcess[str]:
    """Runs a query on the new primary."""
    return execute("psql", "-XAtqc", query, arguments[arguments.index("--source-server") + 1])


def find_divergence() -> tuple[int, str] | None:
    """The timeline and LSN where this server's history diverges from the new primary's; None if it does not, and timeline 0 if unknown."""
    for _ in range(10):
        command = ["pg_rewind", "--dry-run", *arguments]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, errors="replace") as dry_run:
            for line in dry_run.stderr or ():
                if found := re.search(r"diverged at WAL location (\S+) on timeline (\d+)", line):
                    dry_run.kill()  # the dry run would go on to fetch every changed block
                    return int(found[2]), found[1]
        if dry_run.returncode == 0:
            return None
        time.sleep(1)
    return 0, "0/0"


def commits_after(data: str, timeline: int, lsn: str) -> list[datetime.datetime] | None:
    """The sorted times of the client transactions that this server committed after that point; None if their WAL cannot be read."""
    names = sorted(filter(is_wal_file, os.listdir(f"{data}/pg_wal")))
    first = position(lsn) // SEGMENT
    commits, own = {}, set()
    for each in range(timeline, int(names[-1][:8], 16) + 1):
        segments = [segment(name) for name in names if int(name[:8], 16) == each]
        if each == timeline and (not segments or segments[0] > first):
            return None
        files = [f"{data}/pg_wal/{file_name(each, number)}" for number in segments if number >= first]
        written = [path for path in files if is_written(path, 0)]
        if not written:
            continue
        # Without file names, pg_waldump takes the segment size from any file, and fails if that one is still empty.
        where = [*([f"--start={lsn}"] if each == timeline else []), written[0], written[-1]]
        dump = execute("pg_waldump", "--rmgr=Transaction", "--rmgr=LogicalMessage", *where)
        if dump.returncode != 0 and not END_OF_WAL.search(dump.stderr):
            return None
        for line in dump.stdout.splitlines():
            if message := OWN_MESSAGE.match(line):
                own.add(message["xid"])
            record = COMMIT.match(line)
            # A timeline's first file starts as a copy of its parent's last file.
            if record and record["xid"] not in own and position(record["lsn"]) >= position(lsn):
                commits[record["lsn"]] = datetime.datetime.fromisoformat(record["at"]).replace(tzinfo=datetime.UTC)
    return sorted(commits.values())


def is_on_other_site() -> bool:
    """Whether the new primary is on the other site, for which no commit has waited."""
    words = " ".join(arguments).split()
    return any(f"host={address}" in words for address in topology().remote_addresses)


def was_forced(timeline: int) -> bool | None:
    """Whether a manual failover ended this timeline. The new primary may then lack acknowledged commits that other standbys had. None if
    the new primary cannot be queried."""
    result = query_source(f"select convert_from(pg_read_binary_file('{FORCED_FAILOVERS}', 0, 1000000, true), 'UTF8')")
    return str(timeline) in result.stdout.split() if result.returncode == 0 else None


def waited_for_standby(data: str, first: datetime.datetime) -> bool:
    """Whether every commit since the time `first` had to wait for a standby, so that none was acknowledged. False if in doubt.

    Patroni rewrites postgresql.conf whenever synchronous_standby_names changes, so a file older than these commits applied to all of them.
    """
    path = f"{data}/postgresql.conf"
    names = re.search(r"^synchronous_standby_names = '(.+)'$", read_text(path), re.MULTILINE)
    return names is not None and os.stat(path).st_mtime < first.timestamp()


def set_aside(data: str, timeline: int, lsn: str, commits: list[datetime.datetime], forced: bool | None) -> NoReturn:
    now = datetime.datetime.now(datetime.UTC)
    kept = f"{os.path.dirname(data)}/diverged-{now:%Y%m%dT%H%M%SZ}"
    last = commits[-1] if commits else now
    report = {
        "timeline": timeline,
        "lsn": lsn,
        "transactions": len(commits),
        "last": last.isoformat(),
        "forced": forced,
    }
    write_text(f"{data}/diverged.json", json.dumps(report))
    rename_folder(data, kept)
    tablespaces.move_into_data(kept)
    sys.exit(f"{len(commits)} transactions exist only on this node: its data is kept in {kept}, and it is cloned again")


if __name__ == "__main__":
    # So that `patronictl reinit --force` also stops pg_rewind, for which Patroni would wait.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("rewind: terminated by SIGTERM"))
    main()
