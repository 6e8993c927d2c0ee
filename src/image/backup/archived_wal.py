"""Reads a stanza's archived WAL. File times and paths may change, so the times of events are taken from the WAL records."""

import datetime
import functools
import math
import os
import re
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from types import TracebackType

from files import read_text
from pgbackrest import CORES, reading_processes
from programs import Failure, Log, execute, find
from progress import Meter
from repository import archived_files, first_continuous_file, raw_info
from wal import SEGMENT, Commit, History, Timeline, Timelines, as_lsn, file_name, position, segment

WAL = re.compile(r"(?:^|/)([0-9A-F]{24})-[^/]+$")
HISTORY = re.compile(r"(?:^|/)([0-9A-F]{8})\.history$")
OVERLAP = 2**20  # bytes; more than the records that are searched for


class Archive:
    """A context manager. Downloaded files are kept in a temporary folder until it exits."""

    def __init__(self, stanza: str) -> None:
        self.stanza = stanza
        stanza_info = raw_info(stanza)
        files, first = archived_files(stanza_info), first_continuous_file(stanza_info)
        self.paths = {found[1]: path for path in files if (found := WAL.search(path)) and found[1] >= first}
        self.histories = {int(found[1], 16): path for path in files if (found := HISTORY.search(path))}
        # Unix times at which each file, and the newest file, was archived.
        self.archived_at: dict[str, float] = {name: files[path]["time"] for name, path in self.paths.items()}
        self.newest_at: float = max(self.archived_at.values(), default=0)
        self.folder = tempfile.TemporaryDirectory()
        self.last_commit = functools.cache(self.find_last_commit)

    def __enter__(self) -> "Archive":
        return self

    def __exit__(self, kind: type | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.folder.cleanup()

    def files_of(self, timeline: int) -> list[str]:
        """The names of a timeline's WAL files, in order."""
        return sorted(name for name in self.paths if int(name[:8], 16) == timeline)

    def end(self, timeline: int, moment: float = math.inf) -> int:
        """The position where a timeline's archived WAL ends, or where it ended at a Unix time."""
        names = [name for name in self.files_of(timeline) if self.archived_at[name] <= moment]
        return (segment(names[-1]) + 1) * SEGMENT if names else 0

    def active_timelines(self, timelines: Timelines) -> Timelines:
        """Drops timelines that have archived nothing since the newest one began: they cannot be the current one."""
        newest = max(timelines)
        promoted_at = timelines[newest].promoted_at or 0
        active = {int(name[:8], 16) for name, at in self.archived_at.items() if at > promoted_at}
        return {number: each for number, each in timelines.items() if number == newest or number in active}

    def read(self, path: str, command: str, into: str) -> None:
        script = f'set -o pipefail; pgbackrest repo-get "$1" | {command} > "$2"'
        local_path = f"archive/{self.stanza}/{path}"
        result = execute("bash", "-c", script, "bash", local_path, into)
        if result.returncode != 0:
            raise Failure(f"cannot read {local_path} from the repository: {result.stderr.strip()}")

    def download(self, name: str) -> None:
        if name not in self.paths:
            raise Failure(f"the WAL file {name} is missing in the repository")
        path = self.local_path(name)
        if not os.path.exists(path):
            self.read(self.paths[name], "zstd -dq", f"{path}.new")
            os.rename(f"{path}.new", path)

    def records(self, name: str, kind: str) -> list[str]:
        """The pg_waldump lines of the resource manager `kind` in a file. Its last record may continue in the next file, whose start is
        read too if that file is downloaded."""
        self.download(name)
        # Without the name of a last file, pg_waldump would wait five seconds for the next one.
        where, following = [self.local_path(name)], segment(name) + 1
        if os.path.exists(path := self.local_path(file_name(int(name[:8], 16), following))):
            where += [path, f"--end={as_lsn(following * SEGMENT + OVERLAP)}"]
        # pg_waldump exits with an error at an incomplete record.
        return execute("pg_waldump", f"--rmgr={kind}", *where, env={**os.environ, "TZ": "UTC"}).stdout.splitlines()

    def search(
        self, names: Sequence[str], kind: str, log: Log = lambda _: None, skip_unreadable: bool = False
    ) -> Iterator[tuple[str, list[str]]]:
        """Yields the files with their `records`, from last to first. Reads more and more files at once, and keeps only those."""
        meter, processes = Meter(log, "searching the WAL", len(names) * SEGMENT, interval=5), reading_processes(CORES)
        end, count = len(names), 1
        with ThreadPoolExecutor(processes) as pool:
            while end > 0:
                start = max(0, end - count)
                downloads = {name: pool.submit(self.download, name) for name in reversed(names[start:end])}
                errors = {name: each.exception() for name, each in downloads.items()}
                dumps = {name: pool.submit(self.records, name, kind) for name, error in errors.items() if not error}
                for name, error in errors.items():
                    if error is None:
                        yield name, dumps[name].result()
                    elif skip_unreadable and isinstance(error, Failure):
                        log(str(error))
                    else:
                        raise error
                for path in filter(os.path.exists, map(self.local_path, names[start + 1 : end + 1])):
                    os.remove(path)
                reached = time.strftime("%F %R UTC", time.gmtime(self.archived_at[names[start]]))
                meter.update((len(names) - start) * SEGMENT, f"back to {reached}")
                end, count = start, min(2 * count, 2 * processes)

    def local_path(self, name: str) -> str:
        return f"{self.folder.name}/{name}"

    def find_restore_point(self, name: str, since: int, log: Log) -> tuple[int, int] | None:
        """The timeline and position of a restore point. If several have this name, the last one on the newest timeline."""
        files = sorted(each for each in self.paths if segment(each) >= since // SEGMENT)
        for file, records in self.search(files, "XLOG", log, skip_unreadable=True):
            found = [record for record in records if record.endswith(f" RESTORE_POINT {name}")]
            if found:
                return int(file[:8], 16), position(find(r"lsn: ([0-9A-F/]+)", found[-1]))
        return None

    def find_last_commit(self, timeline: int) -> Commit | None:
        return next(self.commits(self.files_of(timeline)), None)

    def last_before(self, history: History, since: int, until: int) -> int:
        """The position of the last commit before `until`; `since` if there is none after that."""
        names = [history.file(number) for number in range(since // SEGMENT, until // SEGMENT + 1)]
        return max(since, next((each.position for each in self.commits(names) if each.position < until), 0))

    def commits(self, names: Sequence[str]) -> Iterator[Commit]:
        """Yields the commits in these WAL files, newest first."""
        for _name, records in self.search(names, "Transaction"):
            for record in reversed(records):
                found = re.search(r"lsn: (\S+), .* desc: (?:COMMIT|ABORT)\w* (?:\d+: )?([-\d]+ [\d:.]+) UTC", record)
                if found:
                    yield Commit(as_time(found[2]), position(found[1]))

    def timelines(self) -> dict[int, Timeline]:
        """All timelines that have a history file or WAL in the repository."""
        ancestors = {number: self.history(path) for number, path in self.histories.items()}
        for number in {int(name[:8], 16) for name in self.paths}:
            ancestors.setdefault(number, {})
        promoted = dict(self.promotions(ancestors))
        return {number: Timeline(promoted.get(number), each) for number, each in sorted(ancestors.items())}

    def history(self, path: str) -> dict[int, int]:
        local_path = f"{self.folder.name}/history"
        self.read(path, "cat", local_path)
        return dict(History.read(0, read_text(local_path)).ancestors)

    def promotions(self, ancestors: dict[int, dict[int, int]]) -> Iterator[tuple[int, float]]:
        """Yields each timeline that a primary began, with the Unix time of the promotion; 0 if that is before the oldest archived WAL."""
        oldest = min(map(segment, self.paths), default=0)
        for number, each in ancestors.items():
            begins = max(each.values(), default=0) // SEGMENT
            if begins < oldest:
                yield number, 0
            # A short-lived timeline appears only in the first file of its successor.
            for name in self.files_of(number)[:1]:
                for record in self.records(name, "XLOG"):
                    if " desc: END_OF_RECOVERY " in record:
                        yield int(find(r"END_OF_RECOVERY tli (\d+)", record)), as_time(find(r"time (.+?) UTC", record))


def as_time(utc: str) -> float:
    return datetime.datetime.fromisoformat(f"{utc}+00:00").timestamp()
