"""Finds the commits of clients in the WAL of a data directory on which no server runs."""

import datetime
import os
import re
from typing import NamedTuple

from programs import execute
from wal import MESSAGE_PREFIX, SEGMENT, History, as_lsn, file_name, is_wal_file, position, segment
from wal_end import is_written

# Patterns for pg_waldump's output.
RECORD = r"rmgr: \w+ .*? tx: +(?P<xid>\d+), lsn: (?P<lsn>\S+), prev \S+, desc: "
COMMIT = re.compile(RECORD + r"COMMIT(?:_PREPARED)? .*?(?P<at>\d{4}-\d\d-\d\d [\d:]+\.\d+)")
OWN_MESSAGE = re.compile(RECORD + f'MESSAGE transactional, prefix "{MESSAGE_PREFIX}";')
END_OF_WAL = re.compile("error in WAL record at|could not find a valid record after")


class ClientCommit(NamedTuple):
    position: int
    at: datetime.datetime


def commits_after(data: str, timeline: int, start: int) -> list[ClientCommit] | None:
    """The commits from that point on, also on later timelines, in their order; None if their WAL cannot be read."""
    names = sorted(filter(is_wal_file, os.listdir(f"{data}/pg_wal")))
    first = start // SEGMENT
    if not any(int(name[:8], 16) == timeline and segment(name) <= first for name in names):
        return None
    commits: set[ClientCommit] = set()
    for each in range(timeline, int(names[-1][:8], 16) + 1):
        segments = [segment(name) for name in names if int(name[:8], 16) == each]
        files = [f"{data}/pg_wal/{file_name(each, number)}" for number in segments if number >= first]
        written = [path for path in files if is_written(path, 0)]
        if not written:
            continue
        # Without file names, pg_waldump takes the segment size from any file, and fails if that one is still empty.
        found = read_commits(*([f"--start={as_lsn(start)}"] if each == timeline else []), written[0], written[-1])
        if found is None:
            return None
        # A timeline's first file starts as a copy of its parent's last file.
        commits.update(commit for commit in found if commit.position >= start)
    return sorted(commits)


def last_commit(data: str, history: History, end: int) -> ClientCommit | None:
    """The last commit before the position `end`; None if pg_wal no longer has one."""
    number = (end - 1) // SEGMENT
    while os.path.exists(path := f"{data}/pg_wal/{history.file(number)}"):
        if commits := [each for each in read_commits(path) or [] if each.position < end]:
            return commits[-1]
        number -= 1
    return None


def read_commits(*where: str) -> list[ClientCommit] | None:
    """`where`: arguments of pg_waldump. Leaves out the empty commits that the cluster writes itself."""
    # Two runs, because any role can write a message whose prefix looks like the line of a commit.
    dump = execute("pg_waldump", "--rmgr=Transaction", *where)
    if dump.returncode != 0 and not END_OF_WAL.search(dump.stderr):
        return None
    records = [record for line in dump.stdout.split("\n") if (record := COMMIT.match(line))]
    messages = execute("pg_waldump", "--rmgr=LogicalMessage", *where).stdout if records else ""
    own = {message["xid"] for line in messages.split("\n") if (message := OWN_MESSAGE.match(line))}
    return [
        ClientCommit(position(each["lsn"]), datetime.datetime.fromisoformat(each["at"]).replace(tzinfo=datetime.UTC))
        for each in records
        if each["xid"] not in own
    ]
