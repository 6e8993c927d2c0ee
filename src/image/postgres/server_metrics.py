"""Collects metrics from this node's PostgreSQL server."""

import contextlib
import json
import threading
import time
from typing import Any

import psycopg2
from local_server import connect_local
from lock_queues import REPLAY_BLOCKERS, SESSIONS, LockQueues, Session
from metrics import Cached, Metric, RisingCounter

# A session's pid becomes a label only after a minute: each new pid is another series in Prometheus.
# A database that an import or an upgrade restricts temporarily does not count as `database_closed`.
QUERY = """
with here as materialized (
  select pg_is_in_recovery() as standby, pg_last_wal_replay_lsn() as replayed,
    case when pg_is_in_recovery() then pg_last_wal_receive_lsn() else pg_current_wal_flush_lsn() end as flushed
), client as materialized (
  select * from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()
), node as (select * from pg_stat_replication where usename = 'replicator' and application_name = any(%(names)s)
), used as materialized (select * from pg_stat_database where datname is not null and datname not like 'template_'
)
select 'sessions', json_build_object('state', coalesce(state, 'unknown')), count(*)::float8
  from client where usename <> 'postgres' group by state
union all select 'connections_used_ratio', '{}', (1 + count(*)) / (current_setting('max_connections')::float8
    - current_setting('superuser_reserved_connections')::int - current_setting('reserved_connections')::int) from client
union all (select 'longest_transaction_seconds', json_strip_nulls(json_build_object('database', datname, 'user', usename,
    'pid', case when xact_start < now() - interval '1 min' then pid end)), extract(epoch from now() - xact_start)
  from client where xact_start is not null and wait_event_type is distinct from 'Lock' order by xact_start limit 1)
union all (select 'idle_in_transaction_seconds', json_strip_nulls(json_build_object('database', datname, 'user', usename,
    'pid', case when state_change < now() - interval '1 min' then pid end)), extract(epoch from now() - state_change)
  from client where state like 'idle in transaction%%' order by state_change limit 1)
union all (select 'prepared_transaction_seconds', json_build_object('database', database, 'user', owner,
    'transaction', quote_literal(gid)), extract(epoch from now() - prepared)
  from here, pg_prepared_xacts where not standby and prepared < now() - interval '10 s' order by prepared limit 1)
union all select 'waiting', json_build_object('pid', pid, 'since', xact_start), 0 from client where wait_event = 'SyncRep'
union all select case subname when 'postgres_cluster_import' then 'unimported' else 'unapplied' end,
    json_build_object('database', datname), 0 from here, pg_subscription s join pg_database d on d.oid = subdbid
  where not standby and subenabled and subname ~ '^(subscriber_|postgres_cluster_import$)' and not exists (
    select from pg_stat_subscription join pg_stat_activity using (pid)
      where subid = s.oid and worker_type = 'apply' and backend_start < now() - interval '3 s')
union all select 'copy_errors', '{}', coalesce(sum(sync_error_count), 0) from pg_stat_subscription_stats
  where starts_with(subname, 'subscriber_')
union all select 'database_closed', json_build_object('database', datname, 'how', how, 'statement', statement), 1
  from here, pg_database d join pg_roles r on r.oid = datdba and rolname = datname and datname ~ '^[a-z_][a-z0-9_]*$', lateral (
    select 'accepts no connections', format('alter database %%I allow_connections true', datname) where not datallowconn
    union all select 'accepts no connections', format('alter database %%I connection limit -1', datname) where datconnlimit = 0
    union all select 'is read-only', format('alter %%s reset default_transaction_read_only', whose) from (
      select split_part(setting, '=', 2)::bool as holds, case when setrole = 0 then format('database %%I', datname)
          when setdatabase = 0 then format('role %%I', datname) else format('role %%1$I in database %%1$I', datname) end as whose
        from pg_db_role_setting, unnest(setconfig) setting
        where starts_with(setting, 'default_transaction_read_only=') and setrole in (0, r.oid) and setdatabase in (0, d.oid)
          and (setrole, setdatabase) <> (0, 0) order by setrole desc, setdatabase desc limit 1) as first
      where holds and to_regrole('postgres_cluster_import') is null) as closed(how, statement)
  where not standby
union all select 'standbys_missing', '{}', greatest(0, %(standbys)s - count(*) filter (where state = 'streaming'))
  from here left join node on true where not standby group by standby
union all select 'replication_lag_bytes', json_build_object('standby', application_name), greatest(0, flushed - replay_lsn)
  from here, node where not standby
union all (select 'wal_senders_used_ratio', json_build_object('user', usename, 'oid', usesysid),
    (select count(*) from pg_stat_replication) / current_setting('max_wal_senders')::float8
  from pg_stat_replication where usename not in ('postgres', 'replicator', 'subscriber') and not starts_with(usename, 'postgres_cluster_')
    and not exists (select from pg_replication_slots where active_pid = pid and not temporary)
  group by usename, usesysid having count(*) > 1 order by count(*) desc limit 1)
union all select 'replay_lag_seconds', '{}', case when flushed <= replayed then 0
    else extract(epoch from now() - pg_last_xact_replay_timestamp()) end from here where standby
union all select 'replay_position', json_build_object('received', flushed - '0/0', 'replayed', replayed - '0/0'), 0
  from here where standby and flushed is not null
union all select 'slot_kept_bytes', json_build_object('slot', slot_name), greatest(0, flushed - restart_lsn)
  from here, pg_replication_slots where not temporary and not standby
union all select 'slot_kept_ratio', json_build_object('slot', slot_name), case when invalidation_reason is not null then 1
    else greatest(0, flushed - restart_lsn) / greatest(1, flushed - restart_lsn + safe_wal_size) end
  from here, pg_replication_slots where not temporary and not standby and slot_name <> '_archive'
union all select 'archive_waiting_seconds', '{}', coalesce(extract(epoch from now() - min(modification)), 0)
  from here left join pg_ls_archive_statusdir() on name like '%%.ready' where not standby group by standby
union all select 'archive_waiting_files', '{}', count(name)
  from here left join pg_ls_archive_statusdir() on name like '%%.ready' where not standby group by standby
union all select 'archive_queue_ratio', '{}', count(name) * 2 ^ 24 / current_setting('postgres_cluster.archive_queue_max', true)::float8
  from here left join pg_ls_archive_statusdir() on name ~ '^.{24}.ready' where not standby group by standby
union all select 'transactions_total', json_build_object('database', datname, 'result', 'commit'), xact_commit from used
union all select 'transactions_total', json_build_object('database', datname, 'result', 'rollback'), xact_rollback from used
union all select 'rows_written_total', json_build_object('database', datname), tup_inserted + tup_updated + tup_deleted from used
union all select 'rows_read_total', json_build_object('database', datname), tup_fetched from used
union all select 'deadlocks_total', json_build_object('database', datname), deadlocks from used
union all select 'temporary_bytes_total', json_build_object('database', datname), temp_bytes from used
union all select 'blocks_total', json_build_object('database', datname, 'from', 'cache'), blks_hit from used
union all select 'blocks_total', json_build_object('database', datname, 'from', 'outside'), blks_read from used
union all (select 'transaction_ids_used_ratio', json_build_object('database', datname),
    greatest(age(datfrozenxid), mxid_age(datminmxid)) / 2147483648.0 from here, pg_database where not standby order by 3 desc limit 1)
union all select 'checksum_failures', '{}', coalesce(sum(checksum_failures), 0) from pg_stat_database
"""

SIZES = """select 'database_bytes', json_build_object('database', datname), pg_database_size(oid)::float8 from pg_database
union all select 'wal', '{}', sum(size) from pg_ls_waldir()"""


# A sequence may have a larger range than the column that it fills: all sequences created before PostgreSQL 10 are `bigint`.
# Usage counts from the sequence's minimum, which may be high if its numbers begin with a year or a branch number.
SEQUENCES = """with filled as (
  select refobjid as sequence, adrelid as attrelid, adnum as attnum from pg_attrdef a
    join pg_depend on classid = 'pg_attrdef'::regclass and objid = a.oid and refclassid = 'pg_class'::regclass
  union all select objid, refobjid, refobjsubid from pg_depend
    where classid = 'pg_class'::regclass and refclassid = classid and deptype = 'a'
), narrow as (
  select sequence, min(2 ^ (8 * attlen - 1))::int8 as most from filled join pg_attribute using (attrelid, attnum)
    where atttypid in ('int2'::regtype, 'int4'::regtype) group by sequence
)
select 'sequence_used_ratio', json_build_object('database', current_database(), 'sequence', seqrelid::regclass::text),
    coalesce((pg_sequence_last_value(seqrelid) - first) / nullif(last - first, 0), 0)::float8
  from pg_sequence join pg_class c on c.oid = seqrelid left join narrow on sequence = seqrelid, lateral (
    select case when seqincrement > 0 then greatest(seqmin, 0) else least(seqmax, 0) end::numeric,
      case when seqincrement > 0 then least(seqmax, most) else greatest(seqmin, -most) end) as ends(first, last)
  where not seqcycle and relpersistence <> 't' and (seqincrement > 0 or seqmin < 0) order by 3 desc limit 1"""

# Reported as 0 when there is no value, so that graphs have no gaps.
ALWAYS_PRESENT = [
    "sessions",
    "longest_transaction_seconds",
    "idle_in_transaction_seconds",
    "lock_waits_seconds",
    "lock_queue_sessions",
    "replay_blocked_seconds",
    "replay_behind_seconds",
    "prepared_transaction_seconds",
    "wal_senders_used_ratio",
    "import_stands_seconds",
]

SUBSCRIBED_DATABASES = """select datname from pg_subscription join pg_database d on d.oid = subdbid
  where starts_with(subname, 'subscriber_')"""


class ServerMetrics:
    """Keeps its connection open: connecting costs ten times as much as the queries."""

    def __init__(self) -> None:
        self.sizes = Cached(lambda cursor: query_metrics(cursor, SIZES), time.monotonic)
        self.sequences = Cached(sequence_metrics, time.monotonic, 600)
        self.seen: dict[str, dict[str, float]] = {}
        self.queues = LockQueues(table_name)
        # On a standby: (time, received position) of each scrape whose WAL is not replayed yet.
        self.received: list[tuple[float, int]] = []
        self.copy_errors = RisingCounter(45)  # longer than the interval between two samples
        self.lock = threading.Lock()
        self.connection: Any = None

    def collect(self, standbys: list[str]) -> list[Metric]:
        """Returns no metrics while the server does not respond; Patroni's own metrics report that."""
        with self.lock:
            try:
                self.connection = self.connection or connect()
                with self.connection.cursor() as cursor:
                    return self.query_all(cursor, standbys)
            except (psycopg2.OperationalError, psycopg2.InterfaceError):
                self.connection = None
                return []

    def query_all(self, cursor: Any, standbys: list[str]) -> list[Metric]:
        found = query_metrics(cursor, QUERY, {"standbys": len(standbys), "names": standbys})
        sizes = self.sizes(cursor)
        always = list(ALWAYS_PRESENT)
        if any(each.name == "standbys_missing" for each in found):  # this is the primary
            always += ["sequence_used_ratio", "database_closed"]
            sequences = self.sequences([each.labels["database"] for each in sizes if each.labels])
            if any(each.value > 0.75 for each in sequences):  # an operator may be fixing the sequence
                self.sequences.expire_within(60)
            found += sequences
        found += self.blocking_metrics(
            cursor, next((each.labels for each in found if each.name == "replay_position"), None)
        )
        errors = next(each.value for each in found if each.name == "copy_errors")
        found.append(Metric("subscription_copy_fails_seconds", self.copy_failure_seconds(cursor, errors)))
        stalled = self.longest_seen("unimported", found)
        found += [Metric("import_stands_seconds", stalled, each.labels) for each in found if each.name == "unimported"]
        zeros = [Metric(name, 0) for name in always if all(each.name != name for each in found)]
        commits = Metric("commit_waits_seconds", self.longest_seen("waiting", found))
        return [
            *found,
            *zeros,
            *sizes,
            commits,
            Metric("subscription_stands_seconds", self.longest_seen("unapplied", found)),
        ]

    def copy_failure_seconds(self, cursor: Any, errors: float) -> float:
        """Returns to 0 as soon as all tables are copied. The error count alone would show that only when it has stopped rising."""
        seconds = self.copy_errors(errors, time.monotonic())
        if seconds and not any(has_uncopied_table(database) for (database,) in fetch(cursor, SUBSCRIBED_DATABASES)):
            self.copy_errors = RisingCounter(self.copy_errors.pause)
            return 0
        return seconds

    def blocking_metrics(self, cursor: Any, position: Any) -> list[Metric]:
        """Metrics on replay lag and lock queues. `position` has a standby's received and replayed positions. The time of the last replayed
        commit is no use here: it is old after every idle period."""
        now = time.monotonic()
        seen = [*self.received, (now, position["received"])] if position else []
        self.received = [(at, received) for at, received in seen if received > position["replayed"]]
        behind = now - self.received[0][0] if self.received else 0
        found = [Metric("replay_behind_seconds", behind)]
        blockers = fetch(cursor, REPLAY_BLOCKERS) if self.received else []
        if blockers and behind > 0:
            pid, user, _, database, conflict = blockers[0]  # the oldest transaction
            labels = {"pid": pid, "user": user, "database": database, "conflict": conflict}
            found.append(Metric("replay_blocked_seconds", behind, labels))
        sessions = [Session(*row) for row in fetch(cursor, SESSIONS)]
        # pg_blocking_pids() does not report what the startup process waits for.
        holders = [pid for pid, *_ in blockers]
        sessions = [
            each._replace(blocked_by=holders) if each.backend_type == "startup" and each.mode else each
            for each in sessions
        ]
        return [*found, *self.queues.metrics(sessions, now)]

    def longest_seen(self, name: str, found: list[Metric]) -> float:
        """Seconds for which a row named `name` has been in every scrape. PostgreSQL does not record since when a commit waits or a worker
        fails."""
        now = time.monotonic()
        present = [json.dumps(each.labels) for each in found if each.name == name]
        self.seen[name] = {each: self.seen.get(name, {}).get(each, now) for each in present}
        return max((now - since for since in self.seen[name].values()), default=0)


def connect(database: str = "postgres") -> Any:
    settings = "-c event_triggers=off -c statement_timeout=5s -c lock_timeout=1s -c jit=off"
    return connect_local(settings, dbname=database, application_name="measures", connect_timeout=3)


def query_metrics(cursor: Any, query: str, values: dict[str, Any] | None = None) -> list[Metric]:
    return [Metric(name, value, labels) for name, labels, value in fetch(cursor, query, values)]


def fetch(cursor: Any, query: str, values: dict[str, Any] | None = None) -> list[Any]:
    cursor.execute(query, values)
    return cursor.fetchall()


def table_name(database: str, oid: int) -> str:
    """Resolves a relation's OID in its own database, which may have no free connection, or a locked catalog."""
    with (
        contextlib.suppress(psycopg2.OperationalError, psycopg2.DataError),
        contextlib.closing(connect(database)) as server,
    ):
        return fetch(server.cursor(), "select %(oid)s::oid::regclass::text", {"oid": oid})[0][0]
    return f"the relation with OID {oid}"


def has_uncopied_table(database: str) -> bool:
    """True also if the database cannot be queried."""
    with contextlib.suppress(psycopg2.OperationalError), contextlib.closing(connect(database)) as server:
        return bool(
            fetch(server.cursor(), "select 1 from pg_subscription_rel where srsubstate not in ('s', 'r') limit 1")
        )
    return True


last_sequences: dict[str, list[Metric]] = {}


def sequence_metrics(databases: list[str]) -> list[Metric]:
    """The most used sequence of each database. For a database that cannot be queried, returns its previous result."""
    for database in databases:
        # The database may be dropped or closed, or have a locked sequence, or names in an unknown encoding.
        unknown = contextlib.suppress(psycopg2.OperationalError, psycopg2.DataError)
        with unknown, contextlib.closing(connect(database)) as server:
            last_sequences[database] = query_metrics(server.cursor(), SEQUENCES)
    return [each for database in databases for each in last_sequences.get(database, [])]
