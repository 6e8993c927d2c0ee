import type { Client } from "pg";

/** A session that waits for a lock, or that blocks another session. */
export interface QueuedSession {
  readonly pid: number;
  readonly database: string | null;
  /** The role, or the type of a background process. */
  readonly role: string;
  readonly state: string | null;
  readonly query: string;
  /** The sessions ahead in the queue; 0 stands for a prepared transaction. Empty for a session that only blocks others. */
  readonly blockedBy: readonly number[];
  /** How long the session has waited or, if it only blocks others, how long its transaction has been open. */
  readonly seconds: number | null;
}

/** The sessions in lock queues: first those that only block others, then those that have waited longest. */
export async function readLockQueues(client: Client): Promise<QueuedSession[]> {
  // pg_blocking_pids() ignores the process that replays WAL on a standby. That process only waits for exclusive locks on tables.
  const { rows } = await client.query(`with locks as materialized (table pg_locks), waiting as materialized (
      select pid, waitstart, array(
               select unnest(pg_blocking_pids(wanted.pid))
               union select held.pid from locks held
                where backend_type = 'startup' and held.granted and (held.database, held.relation) = (wanted.database, wanted.relation)
               order by 1) as blockers
        from locks wanted join pg_stat_activity using (pid) where not granted)
    select pid, datname as database, coalesce(usename, backend_type) as role, state, query, coalesce(blockers, '{}') as "blockedBy",
           date_part('epoch', clock_timestamp() - coalesce(waitstart, xact_start)) as seconds
      from pg_stat_activity left join waiting using (pid)
     where blockers <> '{}' or pid in (select unnest(blockers) from waiting)
     order by blockers is not null, seconds desc nulls last`);
  return rows;
}
