"""Tests the newest backup by restoring it and comparing it with the live cluster."""

import contextlib
import os
import re
import shutil
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from container_init import run_as_init
from disk_space import require_disk_space
from files import read_text
from pgbackrest import background_processes, pgbackrest
from programs import Failure, Log, execute, run
from recovery_window import lacks_wal
from remote_call import call, serve_calls
from repository import info, restore_test_of
from restore_files import restore, staged_data, staging_folder
from restored_server import HOST_OPTION, query_restored, run_in_each_database, stop
from schedule import read_schedule
from stanza_servers import CONFIG, archive_timeout, connect, first_column
from verification import record_test
from wal import SEGMENT, position, target_timeline

# Where the copies go: the mount of `backups.restoreTest.folder`, or else the container's volume.
DECLARED_FOLDER, DEFAULT_FOLDER = "/var/lib/pgbackrest/scratch", "/var/lib/pgbackrest/proof"
# Limits on the tables whose rows are counted. They are counted on the primary too, which must not take minutes.
MAX_TABLES, MAX_TABLE_BYTES = 5, 4 * 2**30
# The largest tables, each with its narrowest column. Skips exclusively locked tables: such a lock may be held for long, and by a forgotten
# prepared transaction forever.
COUNTED_TABLES = f"""select name, quote_ident(attname) from (
    select format('%I.%I', nspname, relname) as name, attname, case
        when c.oid in (select relation from pg_locks where mode = 'AccessExclusiveLock') then 0
        when attlen < 0 and pg_relation_size(c.oid) > 0 then pg_table_size(c.oid)
        else pg_relation_size(c.oid) end as size
    from pg_class c join pg_namespace n on n.oid = relnamespace, lateral (
        select attname, attlen from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = ''
        order by attlen < 0, attlen, attnum limit 1) narrowest
    where relkind = 'r' and relpersistence = 'p' and nspname !~ '^(pg_|information_schema)') found
    where size between 1 and {MAX_TABLE_BYTES} order by size desc, name limit {MAX_TABLES}"""


class RestorePoint(NamedTuple):
    """A named restore point, and the row counts of the cluster at that point."""

    name: str
    timeline: int
    segment: int
    database: str
    # Rows by table.
    rows: dict[str, int]
    # By table, the column that is read to count them.
    columns: dict[str, str]
    # Whether no transaction was writing, so that the counts are exact.
    was_idle: bool


def run_restore_test(stanza: str, log: Log, verify_all: bool = False) -> bool:
    """Restores the newest backup, replays WAL up to a new restore point, and checks pages, indexes and row counts. With `verify_all`, after
    a full backup, and after a WAL gap, a `verification` of the whole repository becomes due; returns whether it did. The result is stored in
    the backup's annotation `proof`."""
    found = info(stanza)
    newest = found["backup"][-1]
    on_test_host(log, "prepare", stanza, newest["info"]["size"])
    log("restore test: creating a restore point")
    point = create_restore_point(stanza)
    pgbackrest(stanza, "check", archive_timeout(stanza))  # returns once the WAL up to here is archived
    started = time.monotonic()
    try:
        on_test_host(log, "restore", stanza, newest, point)
    except Failure:
        with contextlib.suppress(Failure):  # the first failure is more informative
            pgbackrest(
                stanza, "annotate", f"--set={newest['label']}", "--annotation=proof=", "--annotation=test=failed"
            )
        raise
    seconds = time.monotonic() - started
    rows, tables = sum(point.rows.values()), len(point.rows)
    result: dict[str, Any] = {"at": int(time.time()), "seconds": round(seconds, 1), "rows": rows, "tables": tables}
    if verify_all or needs_verification(found):
        result["unverified"] = point.segment
    record_test(stanza, newest["label"], result)
    checks = "no damaged page or B-tree index"
    log(f"restore test: restored in {seconds:.0f} s, {rows} rows in {tables} tables as expected, {checks}")
    return "unverified" in result


def needs_verification(stanza_info: dict[str, Any]) -> bool:
    """Whether there was a full backup or a WAL gap since the backup that was tested before the newest one."""
    *previous, newest = stanza_info["backup"]
    tested = next(filter(restore_test_of, reversed(previous)), None)
    # A label begins with that of its full backup.
    if tested is None or tested["label"].partition("_")[0] != newest["label"].partition("_")[0]:
        return True
    return lacks_wal(stanza_info, tested["archive"]["stop"], newest["archive"]["start"])


def on_test_host(log: Log, step: str, *arguments: Any) -> None:
    if address := read_schedule().get("tester"):
        call(address, log, step, *arguments)
    else:
        STEPS[step](*arguments, log)


STEPS: dict[str, Callable[..., None]] = {
    "prepare": lambda stanza, size, _log: prepare_folder(stanza, size),
    "restore": lambda stanza, backup, point, log: restore_copy(stanza, backup, RestorePoint(*point), log),
}


def serve_tests() -> None:
    """The main process on `backups.restoreTest.host`. Reads the repository through the backup container, as a node does."""
    folder = os.environ["PGBACKREST_CONFIG_PATH"]
    os.makedirs(f"{folder}/secrets")
    os.symlink(f"{CONFIG}/archive/pgbackrest.conf", f"{folder}/pgbackrest.conf")
    run_as_init(["sleep", "infinity"])
    serve_calls(STEPS)


def prepare_folder(stanza: str, size: int) -> None:
    for folder in (DECLARED_FOLDER, DEFAULT_FOLDER):  # left by a test that was killed
        shutil.rmtree(staging_folder(f"{folder}/{stanza}"), ignore_errors=True)
    os.makedirs(copy_folder(), exist_ok=True)
    require_disk_space(copy_folder(), size)


def copy_folder() -> str:
    return DECLARED_FOLDER if f" {DECLARED_FOLDER} " in read_text("/proc/mounts") else DEFAULT_FOLDER


def restore_copy(stanza: str, backup: dict[str, Any], point: RestorePoint, log: Log) -> None:
    """Restores to the restore point, and raises Failure unless the row counts match and the data is intact."""
    data = f"{copy_folder()}/{stanza}"
    timeline = target_timeline(backup, point.timeline)
    target = ["--type=name", f"--target={point.name}", f"--target-timeline={timeline}"]
    options = [*target, "--target-action=promote"]
    server = None
    try:
        log_step, wal_end = lambda what: log(f"restore test: {what}"), (point.segment + 1) * SEGMENT
        server = restore(stanza, data, backup, options, log_step, wal_end=wal_end, cores=background_processes())
        # Prepared transactions would hold their locks forever in the copy.
        run_in_each_database(
            "select format('rollback prepared %L', gid) from pg_prepared_xacts where database = current_database()"
        )
        log("restore test: checking tables, indexes and row counts")
        compare_rows(point)
        check_databases()
        stop(server)
        run("pg_checksums", "--check", "-D", staged_data(data))
    finally:
        if server:
            stop(server)
        shutil.rmtree(staging_folder(data), ignore_errors=True)


def compare_rows(point: RestorePoint) -> None:
    wrong = []
    for table, rows in point.rows.items():
        count = f"copy {table} ({point.columns[table]}) to '/dev/null';\n\\echo :ROW_COUNT"
        present = int(query_restored(point.database, count)[0])
        if abs(present - rows) > (0 if point.was_idle else 1000 + rows // 100):
            wrong.append(f"{table} has {present} rows instead of {rows}")
    if wrong:
        raise Failure("; ".join(wrong))


def check_databases() -> None:
    """Runs pg_amcheck on every table and B-tree index separately. Comparing the two would call the index's functions, which fail here if
    they need the application's settings or search_path."""
    done = execute("pg_amcheck", "--all", "--install-missing", HOST_OPTION, f"--jobs={max(2, background_processes())}")
    if done.returncode != 0:
        raise explain_amcheck(done.stdout, done.stderr)


def explain_amcheck(found: str, output: str) -> Failure:
    """Turns pg_amcheck's stdout and stderr into a Failure with a remedy. Files are restored byte by byte, so the primary has the same
    damage."""
    faults = re.findall(r'^(.+? "(.+?)\.(.+?)\.(.+?)"(?:, .+)?):\n\s+(?:ERROR: +)?(.+)', found, re.MULTILINE)
    if not faults:
        return Failure("pg_amcheck: " + "\n".join((output or found).splitlines()[-8:]))
    lines = [f"{what}: {why}" for what, *_names, why in faults[:5]]
    more = [f"and {len(faults) - 5} more"] if len(faults) > 5 else []
    indexes = {
        (database, f"reindex index {quote_identifier(schema)}.{quote_identifier(name)}")
        for what, database, schema, name, _why in faults
        if "index" in what
    }
    # PostgreSQL's HINT when a new library version has changed a collation.
    refresh = set(re.findall(r"ALTER (?:COLLATION|DATABASE) .+? REFRESH (?:COLLATION )?VERSION", output))
    remedy = [f"in {database}: {statement}" for database, statement in sorted(indexes)] + sorted(refresh)
    advice = ["On the primary, " + "; then ".join(remedy)] if remedy else []
    parts = ["the live database has a fault, which is also in its backups:", *lines, *more, *advice]
    return Failure("\n".join(parts), "live database")


def quote_identifier(name: str) -> str:
    return name if re.fullmatch(r"[a-z_][a-z0-9_]*", name) else '"' + name.replace('"', '""') + '"'


def create_restore_point(stanza: str) -> RestorePoint:
    """Creates a restore point, and counts the rows of the largest tables as of that point."""
    other = connect(stanza, "postgres")
    other.autocommit = True
    (database,) = first_column(
        other,
        """select datname from pg_database where datallowconn and not datistemplate
        and datconnlimit not in (0, -2) and has_database_privilege(oid, 'connect') order by pg_database_size(oid) desc limit 1""",
    )
    connection = connect(stanza, database)
    for attempt in range(100):
        name = f"proof-{int(time.time())}-{attempt}"
        # The snapshot is taken first. If it has no open transaction, and none begins before the restore point is written, it equals the
        # state of a server that replays up to that point.
        (before,) = first_column(connection, "select pg_current_snapshot()")
        (lsn,) = first_column(other, f"select pg_create_restore_point('{name}')")
        # A snapshot does not list open transactions that are newer than the last completed one.
        (following,) = first_column(other, "begin; select pg_current_xact_id()")
        other.cursor().execute("rollback")  # a commit could be mistaken for a client's (see `rewind`)
        was_idle = before == f"{following}:{following}:"
        if was_idle:
            break
        if attempt < 99:
            connection.rollback()
            time.sleep(0.05)
    cursor = connection.cursor()
    cursor.execute(COUNTED_TABLES)
    columns: dict[str, str] = dict(cursor.fetchall())
    counts: dict[str, int] = {}
    with open(os.devnull, "wb") as nowhere:
        for table, column in columns.items():
            # Not `count(*)`: planning a query runs the functions in the table's indexes, with this role's rights.
            cursor.copy_expert(f"copy {table} ({column}) to stdout", nowhere)
            counts[table] = cursor.rowcount
    (timeline,) = first_column(other, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)")
    connection.close()
    other.close()
    return RestorePoint(name, int(timeline, 16), position(lsn) // SEGMENT, database, counts, columns, was_idle)
