import type { Client, QueryConfig } from "pg";
import { paths } from "../model/paths.ts";

/** The state of one running PostgreSQL server. Positions and lags are in bytes of WAL, times in seconds. */
export interface Server {
  /** By the node's clock, like `startedAt`; in seconds since the epoch. */
  readonly at: number;
  /** Counters can be compared only between samples with the same start time. */
  readonly startedAt: number;
  /** When the statistics were last reset, as they are after a crash; in seconds since the epoch. */
  readonly countsSince: number;
  readonly standby: boolean;
  /** Null on a standby that does not stream. */
  readonly timeline: number | null;
  /** The flushed WAL position; on a standby, what it has received and flushed. */
  readonly flushed: number | null;
  /** On a standby, also one that does not stream: the timeline of its newest WAL file, and what it has received or replayed. */
  readonly walEnd: { readonly timeline: number; readonly position: number } | null;
  /** On a primary that has earlier timelines: the position at which its history left each of them. */
  readonly timelineEnds: Readonly<Record<number, number>> | null;
  /** On a standby: the age of the last replayed commit; 0 if all received WAL is replayed. */
  readonly replayLagSeconds: number | null;
  readonly replayPaused: boolean;
  /** On a standby: the received WAL that is not replayed yet, and what the startup process waits for, such as `Lock:relation`. */
  readonly replay: { readonly bytes: number; readonly waitEvent: string | null } | null;
  readonly standbys: readonly Standby[];
  readonly slots: readonly Slot[];
  /** The current values of a few parameters. */
  readonly settings: Readonly<Record<string, string>>;
  /** The parameters in the configuration files, by lower-case name. */
  readonly configured: Readonly<Record<string, string>>;
  /** The parameters on the server's command line, which only a restart changes. */
  readonly startedWith: Readonly<Record<string, string>>;
  /** Errors in the configuration files and in pg_hba.conf. */
  readonly errors: readonly string[];
  /** Whether the server has loaded its configuration, pg_hba.conf and certificate since they were last written. */
  readonly loaded: boolean;
  /** Set by ALTER SYSTEM. */
  readonly altered: readonly string[];
  /** Patroni's dynamic configuration, as this node last saved it. */
  readonly dynamicConfiguration: Readonly<Record<string, unknown>> | null;
  /** Rules in pg_hba.conf that allow a login without TLS or without SCRAM. */
  readonly looseRules: readonly string[];
  readonly superusers: readonly string[];
  /** The superusers without LOGIN, and the roles that are members of a superuser. */
  readonly indirectSuperusers: readonly string[];
  /** `ALTER … RESET` targets that override synchronous_commit, with the value. */
  readonly commitOverrides: readonly { readonly target: string; readonly value: string }[];
  readonly checksumFailures: number;
  /** How many WAL files wait to be archived and since when, and the last one archived; times in seconds since the epoch. */
  readonly archiving: {
    readonly waiting: number;
    readonly since: number | null;
    readonly last: string | null;
    readonly lastAt: number | null;
  };
  /** The number of client sessions, and the maximum for ordinary roles. */
  readonly sessions: number;
  readonly mostSessions: number;
  /**
   * The origin of the node's data: a base backup of the primary, or the repository's backup named in `backup`. Null if
   * the cluster was initialised on this node.
   */
  readonly baseBackup: {
    readonly at: string;
    readonly bytes: number;
    readonly files: number;
    readonly backup?: string;
  } | null;
  /** Data directories that were set aside before a rewind or a clone, because they may have commits that the primary lacks. */
  readonly diverged: readonly Diverged[];
  /** Cumulative counters for the application's database. */
  readonly transactions: number;
  readonly rowsWritten: number;
  readonly rowsRead: number;
}

interface Diverged {
  readonly directory: string;
  /** 0 if the WAL could not be examined. */
  readonly transactions: number;
  readonly last: string;
  /** Whether an operator has accepted the loss by forcing a failover. Null if unknown. */
  readonly forced: boolean | null;
}

/** A standby, as its primary sees it. */
export interface Standby {
  readonly name: string;
  readonly state: string;
  readonly syncState: string;
  readonly slot: string | null;
  readonly tls: string | null;
  readonly flushLag: number | null;
  readonly replayLag: number | null;
}

export interface Slot {
  readonly name: string;
  /** For a logical slot: whether PostgreSQL synchronises it from the primary. Null for a physical slot. */
  readonly copied: boolean | null;
  /** `wal_status`. Also `lost` for an invalidated slot from which a standby still streams, which PostgreSQL calls `unreserved`. */
  readonly status: string | null;
  readonly active: boolean;
  /** The WAL that the slot retains, and how much more it may retain (null without a limit). */
  readonly kept: number | null;
  readonly left: number | null;
}

const jsonRows = (query: string) => `(select coalesce(json_agg(found), '[]') from (${query}) as found)`;
const jsonValues = (query: string) => `(select coalesce(json_agg(found), '[]') from (${query}) as each(found))`;

const query = `
with position as materialized (
  select pg_is_in_recovery() as standby, pg_last_wal_replay_lsn() as replayed,
    case when pg_is_in_recovery() then pg_last_wal_receive_lsn() else pg_current_wal_flush_lsn() end as flushed
)
select json_build_object(
  'at', extract(epoch from clock_timestamp()),
  'startedAt', extract(epoch from pg_postmaster_start_time()),
  'countsSince', (select extract(epoch from stats_reset) from pg_stat_bgwriter),
  'standby', standby,
  'timeline', case when standby then (select received_tli from pg_stat_wal_receiver)
    else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end,
  'flushed', flushed - '0/0'::pg_lsn,
  'walEnd', case when standby then json_build_object('position', greatest(flushed, replayed) - '0/0'::pg_lsn, 'timeline',
    (select ('x' || left(max(file), 8))::bit(32)::int from pg_ls_dir('pg_wal') as file where file ~ '^[0-9A-F]{24}$')) end,
  'timelineEnds', case when not standby then (select json_object_agg(line[1], line[2]::pg_lsn - '0/0'::pg_lsn)
    from regexp_matches(pg_read_file(format('pg_wal/%s.history', left(pg_walfile_name(flushed), 8)), true),
      '^([0-9]+)[[:blank:]]+([0-9A-F]+/[0-9A-F]+)', 'gn') as line) end,
  'replayLagSeconds', case when standby then
    case when flushed <= replayed then 0 else extract(epoch from now() - pg_last_xact_replay_timestamp()) end end,
  'replayPaused', standby and pg_is_wal_replay_paused(),
  'replay', (select json_build_object('bytes', greatest(0, flushed - replayed), 'waitEvent', wait_event_type || ':' || wait_event)
    from pg_stat_activity where standby and backend_type = 'startup'),
  'standbys', ${jsonRows(`
    select application_name as name, state, sync_state as "syncState", slot_name as slot, version as tls,
        greatest(0, flushed - flush_lsn) as "flushLag", greatest(0, flushed - replay_lsn) as "replayLag"
      from pg_stat_replication left join pg_stat_ssl using (pid) left join pg_replication_slots on active_pid = pid
      where application_name <> 'pg_basebackup' and slot_type is distinct from 'logical' order by 1`)},
  'slots', ${jsonRows(`select slot_name as name, case when invalidation_reason is null then wal_status else 'lost' end as status,
        active, case slot_type when 'logical' then synced end as copied, flushed - restart_lsn as kept, safe_wal_size as left
      from pg_replication_slots where not temporary`)},
  'settings', (select json_object_agg(name, setting) from pg_settings
    where name in ('synchronous_standby_names', 'synchronous_commit', 'data_checksums')),
  'configured', (select json_object_agg(lower(name), setting) from (
    select distinct on (lower(name)) name, setting from pg_file_settings where name is not null
      and sourcefile not like '%/postgresql.auto.conf' order by lower(name), seqno desc) as last),
  'startedWith', (select json_object_agg(lower(name), setting) from pg_settings where source = 'command line'),
  'errors', ${jsonValues(`select format('%s: %s', coalesce(name, sourcefile), error) from pg_file_settings
      where error is not null and error <> 'setting could not be applied'
    union all select format('line %s of pg_hba.conf: %s', line_number, error) from pg_hba_file_rules where error is not null`)},
  -- A file's time has no fraction of a second here.
  'loaded', pg_conf_load_time() >= greatest((pg_stat_file('postgresql.conf')).modification,
    (pg_stat_file('pg_hba.conf')).modification, (pg_stat_file('${paths.certificate}')).modification),
  'altered', ${jsonValues(`select format('%s = %s', name, setting) from pg_file_settings where sourcefile like '%/postgresql.auto.conf'`)},
  'dynamicConfiguration', pg_read_file('patroni.dynamic.json', true)::json,
  'looseRules', ${jsonValues(`
    select format('line %s: %s %s', line_number, type, auth_method) from pg_hba_file_rules
      where auth_method not in ('reject', 'peer', 'cert', 'scram-sha-256')
        or type not in ('local', 'hostssl') and auth_method <> 'reject'`)},
  'indirectSuperusers', ${jsonValues(`select rolname from pg_roles r where rolsuper and not rolcanlogin
    or not rolsuper and oid in (select member from pg_auth_members join pg_roles g on g.oid = roleid where g.rolsuper)`)},
  'superusers', ${jsonValues("select rolname from pg_roles where rolsuper and rolcanlogin and rolname <> 'postgres'")},
  'commitOverrides', ${jsonRows(`
    select case when setrole = 0 and setdatabase <> 0 then format('database %I', datname)
        else concat('role ', coalesce(quote_ident(rolname), 'all'), ' in database ' || quote_ident(datname)) end as target,
        split_part(setting, '=', 2) as value
      from pg_db_role_setting cross join unnest(setconfig) as setting
        left join pg_roles on pg_roles.oid = setrole left join pg_database on pg_database.oid = setdatabase
      where setting like 'synchronous\\_commit=%'`)},
  'archiving', (select json_build_object('waiting', count(name), 'since', extract(epoch from min(modification)),
      'last', last_archived_wal, 'lastAt', extract(epoch from last_archived_time))
    from pg_stat_archiver left join pg_ls_archive_statusdir() on name like '%.ready' group by last_archived_wal, last_archived_time),
  'checksumFailures', (select coalesce(sum(checksum_failures), 0) from pg_stat_database),
  'sessions', (select count(*) from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()),
  'mostSessions', current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - current_setting('reserved_connections')::int,
  'baseBackup', pg_read_file('${paths.dataVolume}/clone.json', true)::json,
  'diverged', ${jsonRows(`
    select directory, (report ->> 'transactions')::int as transactions, report ->> 'last' as last,
        (report ->> 'forced')::bool or report ->> 'timeline' = any(string_to_array(coalesce(pg_read_file('forced_failovers', true), ''), chr(10))) as forced
      from pg_ls_dir('${paths.dataVolume}') as found(directory),
        lateral (select pg_read_file(format('${paths.dataVolume}/%s/diverged.json', directory), true)::json) as file(report)
      where directory like 'diverged-%'`)},
  'transactions', xact_commit + xact_rollback,
  'rowsWritten', tup_inserted + tup_updated + tup_deleted,
  'rowsRead', tup_fetched
) as server from position left join pg_stat_database on datname = $1`;

/**
 * Reads a server's state in one round trip, as superuser. `client` should not be connected to `database`, or its own
 * activity is counted.
 */
export async function readServerState(client: Client, database: string): Promise<Server> {
  // The server may be frozen, and no other timeout applies.
  const { rows } = await client.query<{ server: Server }>({
    text: query,
    values: [database],
    query_timeout: 10_000,
  } as QueryConfig);
  return rows[0]!.server;
}
