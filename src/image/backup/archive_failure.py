"""Handles a WAL file that pgBackRest failed to archive. Runs on a node as `backup settle`, except for `record_reported_conflict`."""

import contextlib
import os
import time

from files import read_text, write_text
from local_server import connect_local
from ownership import IDENTITY
from stanza_servers import query_column
from timeline_conflict import Conflict, read_conflict, write_conflict
from wal import is_wal_file, newest_timeline

# pgBackRest's exit code if the repository has a different file of the same name.
DUPLICATE = 45
# … and if the background process has not reported a result in time.
TIMED_OUT = 82


def can_skip(path: str, code: int) -> bool:
    """Whether PostgreSQL may treat the file at `path` as archived, because the repository has it from a previous primary. `code` is
    pgBackRest's exit code."""
    folder, name = os.path.split(path)
    if code == DUPLICATE and is_wal_file(name[:24]) and int(name[:8], 16) < newest_timeline(os.listdir(folder)):
        # The records are the same. Only the bytes after the last record differ, if one of the files was received by streaming.
        print(f"{name}: already archived by a previous primary")
        return True
    return False


def report_conflict(name: str) -> None:
    """On the primary: reports that the repository has a different WAL file of this name. Only the backup container can write the marker, so
    the report is stored as a comment on the role `backup`."""
    with contextlib.closing(connect_local("-c synchronous_commit=local")) as server, server.cursor() as cursor:
        cursor.execute(READ_REPORT)
        ((known,),) = cursor.fetchall()
        if not (known or "").startswith(name):
            cursor.execute("comment on role backup is %s", (f"{name} {int(time.time())}",))


READ_REPORT = "select shobj_description('backup'::regrole, 'pg_authid')"


def record_reported_conflict(stanza: str) -> None:
    """In the backup container: writes the conflict marker, once per report, also across restarts. The cluster may have left that timeline
    since."""
    seen_file = f"{os.path.dirname(IDENTITY)}/{stanza}.reported"
    (reported,) = query_column(stanza, READ_REPORT)
    if reported and reported != read_text(seen_file, absent=""):
        name, at = reported.split()
        known = read_conflict(stanza)
        write_conflict(stanza, Conflict(int(name[:8], 16), known.since if known else int(at)))
        write_text(seen_file, reported)
