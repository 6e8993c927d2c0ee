"""Runs an isolated server on a restored data directory: it has no network port, archives nothing, and runs no background jobs."""

import os
import re
import shutil
import signal
import subprocess
import time

import tablespaces
from disk_space import NoDiskSpace, require_disk_space
from files import write_text
from programs import Failure, Log, find, run
from progress import Meter
from wal import SEGMENT, position, segment

# The fault code for a backup that is intact, but whose restore test cannot pass: a newer backup is needed.
NEEDS_NEW_BACKUP = "outdated"

Server = subprocess.Popen[bytes]

# One socket directory per process: another stanza may be restored at the same time.
SOCKETS = f"/tmp/{os.getpid()}"
HOST_OPTION = f"--host={SOCKETS}"
# Overrides the client settings of the restored databases. These sessions are a superuser's, and must find no user-defined function.
os.environ["PGOPTIONS"] = " ".join(
    f"-c {setting}"
    for setting in (
        "search_path=pg_catalog,pg_temp",
        "role=none",
        "client_encoding=UTF8",
        "default_transaction_read_only=off",
        "statement_timeout=0",
        "transaction_timeout=0",
        "idle_session_timeout=0",
        "lock_timeout=60s",
    )
)


def replay(data: str, folder: str, log: Log, wal: range) -> Server:
    """Starts the server, and returns it once it has reached its recovery target and accepts writes. Tablespaces created in the WAL are put
    in `folder`. `wal`: the positions that it is expected to replay. Raises Failure."""
    server = start(data)
    seen, since = "", time.monotonic()
    meter = Meter(log, "replaying WAL", len(wal), interval=5)
    while subprocess.run(["pg_isready", "--quiet", HOST_OPTION]).returncode != 0:
        try:
            require_disk_space(data)
        except NoDiskSpace:
            stop(server)
            raise
        ended = server.poll() is not None  # checked before the log is read, so that no final line is missed
        output = read_log(data)
        # The position of replay is no measure: it stands still while PostgreSQL reads ahead through nearly empty files.
        files = re.findall(r'restored log file "([0-9A-F]{24})"', output)
        if files and files[-1] != seen:
            seen, since = files[-1], time.monotonic()
            meter.update(segment(seen) * SEGMENT - wal.start)
        has_failed = ended or time.monotonic() - since > 600
        if has_failed:
            stop(server)
        if ended and create_missing_tablespace(output, folder):
            server = start(data)
        elif has_failed:
            errors = [line for line in output.splitlines() if re.search(r"(FATAL|ERROR|HINT|DETAIL|PANIC):", line)]
            if "ended before configured recovery target" in output:
                reached = last_replayed_time(output) or "the end of the backup"
                raise Failure(f"a WAL file is missing or damaged: recovery ends before the target, at {reached}")
            if library := re.search(r'FATAL: +could not access file "([\w-]+)": No such file', output):
                raise Failure(
                    f"the backup needs the extension {library[1]}, which is not declared: add it to `databases[].extensions`"
                    " in the file of the stack that gets the data, and run the same command again"
                )
            raise Failure(
                "PostgreSQL did not reach the recovery target:\n" + "\n".join(errors[-6:] or output.splitlines()[-6:])
            )
        time.sleep(0.1 + len(output) / 1e6)  # the log has a line for each WAL file
    return server


def create_missing_tablespace(output: str, folder: str) -> bool:
    """If recovery failed because a tablespace directory is missing, creates it and returns True. Recovery can then be restarted."""
    missing = re.findall(
        r'FATAL: +directory "(.+)" does not exist\n.*HINT: +Create this directory for the tabl', output
    )
    if not missing or os.path.exists(missing[-1]):
        return False
    try:
        tablespaces.redirect(missing[-1], folder)
    except OSError as error:  # the backup container cannot write everywhere that a node can
        message = f"the tablespace {missing[-1]} was created after this backup: a new backup starts automatically"
        raise Failure(message, NEEDS_NEW_BACKUP) from error
    return True


def read_log(data: str) -> str:
    with open(f"{data}/replay.log", encoding="utf-8", errors="replace") as file:
        return file.read()


def last_replayed_time(output: str) -> str | None:
    """The time of the last replayed transaction or of the restore point, if any, from the server's log."""
    # Each restartpoint of a long replay logs a time too, so the last one counts.
    for label in ("recovery stopping at restore point .*, time", "completed transaction was at log time"):
        if times := re.findall(rf"{label} ([-\d]+ [\d:.]+[-+][\d:]+)", output):
            return times[-1]
    return None


def last_replayed_position(output: str) -> int:
    """The position of the last replayed record, from the server's log."""
    return position(find(r"redo done at ([0-9A-F/]+)", output))


def start(data: str) -> Server:
    prepared = find(r"max_prepared_xacts setting: +(\d+)", run("pg_controldata", data))
    access = f"{SOCKETS}/pg_hba.conf"
    settings = {
        "listen_addresses": "",
        "unix_socket_directories": SOCKETS,
        "ssl": "off",
        "archive_mode": "off",
        "hba_file": access,
        "ident_file": f"{data}/pg_ident.conf",
        # The result is synced once, before it is used. After a crash, a restore compares all files with the backup again.
        "fsync": "off",
        "hot_standby": "off",
        "event_triggers": "off",
        "max_prepared_transactions": prepared,
        "shared_buffers": "64MB",
        # Background workers of extensions would run their jobs on this copy too.
        "max_worker_processes": "0",
        "max_logical_replication_workers": "0",
        "synchronous_standby_names": "",
        "sync_replication_slots": "off",
        # Replayed files are deleted, often before they have been written to disk.
        "wal_recycle": "off",
        "logging_collector": "off",
    }
    options = [f"--{name}={value}" for name, value in settings.items()]
    os.makedirs(SOCKETS, 0o700, exist_ok=True)
    write_text(access, "local all all trust\n")
    with open(f"{data}/replay.log", "a", encoding="utf-8") as log_file:
        return subprocess.Popen(["postgres", "-D", data, *options], stdout=log_file, stderr=log_file)


def stop(server: Server) -> None:
    """Stops the server with a fast shutdown."""
    if server.poll() is None:
        server.send_signal(signal.SIGINT)
    server.wait()
    shutil.rmtree(SOCKETS, ignore_errors=True)


def query_restored(database: str, query: str) -> list[str]:
    """Runs SQL on the restored server, and returns the lines of the result."""
    environment = {**os.environ, "PGDATABASE": database, "PGUSER": "postgres"}
    return run("psql", "-XAtq", HOST_OPTION, "-v", "ON_ERROR_STOP=1", input=query, env=environment).splitlines()


def run_in_each_database(query: str) -> None:
    """In each database, runs the statements that `query` returns."""
    # -2 marks an invalid database, left by an interrupted `drop database`.
    for database in query_restored(
        "postgres", "select datname from pg_database where datallowconn and datconnlimit <> -2"
    ):
        query_restored(database, f"{query}\n\\gexec")
