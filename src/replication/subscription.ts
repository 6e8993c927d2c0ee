import pg, { type Client } from "pg";
import { say } from "../util/progress.ts";
import { formatBytes } from "../util/units.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { type WatchedSession, withLockRetry } from "./lockWaits.ts";

/** A connection, or a function that runs SQL and returns one value. External servers are queried through psql, which has their address. */
type Queryable = Client | ((sql: string) => Promise<string>);

/** Returns the value of the last statement in `sql`, as text. `sql` must end with a semicolon. */
async function queryValue(server: Queryable, sql: string): Promise<string> {
  if (typeof server === "function") return server(sql);
  const last = [await server.query(sql)].flat().at(-1)!;
  return Object.values<string>(last.rows[0])[0]!;
}

/** Whether the slot exists and has not been invalidated, so that the publisher still has all WAL after the slot's position. */
export async function hasValidSlot(publisher: Client, slot: string): Promise<boolean> {
  const { rowCount } = await publisher.query(
    "select from pg_replication_slots where slot_name = $1 and wal_status <> 'lost' and invalidation_reason is null",
    [slot],
  );
  return rowCount === 1;
}

/** Creates a logical failover slot, replacing any slot of that name. Its subscriber must then copy all tables again. */
export async function recreateSlot(publisher: WatchedSession, name: string): Promise<void> {
  await dropSlot(publisher.client, name);
  await withLockRetry(publisher, () =>
    publisher.client.query("select pg_create_logical_replication_slot($1, 'pgoutput', failover => true)", [name]),
  );
}

/** Drops slots, terminating their WAL senders first: a remaining client is dead, no longer declared, or about to start over. */
export async function dropSlot(publisher: Queryable, ...slots: readonly string[]): Promise<void> {
  const fromSlots = `from pg_replication_slots where slot_name in (${slots.map(pg.escapeLiteral).join(", ")})`;
  const drop = `do $$ declare slot record; begin
      for slot in select slot_name, active_pid ${fromSlots} loop
        if slot.active_pid is null then perform pg_drop_replication_slot(slot.slot_name); else perform pg_terminate_backend(slot.active_pid); end if;
      end loop;
    exception when object_in_use or undefined_object then null; -- the client has reconnected, or the slot was dropped when it left
    end $$;
    select count(*) ${fromSlots};`;
  await until(async () => (await queryValue(publisher, drop)) === "0" || undefined, {
    timeout: 30_000,
    interval: 20,
    onTimeout: () => new UserError(`Cannot drop replication slot ${slots[0]}: it is still in use.`),
  });
}

/** Drops a subscription, and leaves its slot on the publisher. */
export async function dropSubscription(subscriber: Client, name: string): Promise<void> {
  await subscriber.query(`alter subscription ${name} disable`);
  await subscriber.query(`alter subscription ${name} set (slot_name = none)`);
  await subscriber.query(`drop subscription ${name}`);
}

/**
 * Waits until the client of `slot` has confirmed everything that the publisher has committed so far, and reports the lag in bytes. Throws a
 * UserError, with the result of `diagnose` appended, if the slot does not advance for `stallTimeoutMs`.
 */
export async function waitForCatchUp(
  publisher: Queryable,
  slot: string,
  diagnose: () => Promise<string> = async () => "",
  stallTimeoutMs = 30_000,
  reportLag: (bytes: number) => void = lagReporter(slot),
): Promise<void> {
  const targetLsn = await queryValue(publisher, "select pg_logical_emit_message(true, 'postgres-cluster', '')::text;");
  let lag = "";
  await until(
    async () => {
      lag = await queryValue(
        publisher,
        `select coalesce((select greatest('${targetLsn}'::pg_lsn - coalesce(confirmed_flush_lsn, '0/0'), 0)::text
           from pg_replication_slots where slot_name = '${slot}'), 'gone');`,
      );
      if (lag === "gone") throw new UserError(`Replication slot ${slot} no longer exists: its client must resync.`);
      reportLag(Number(lag));
      return lag === "0" || undefined;
    },
    {
      timeout: stallTimeoutMs,
      interval: 10,
      progress: () => lag,
      onTimeout: async () => {
        const reason = await diagnose();
        return new UserError(`${slot}: replication stalled for ${stallTimeoutMs / 1000} s. ${reason}`.trimEnd());
      },
    },
  );
}

/** Logs the lag every 15 s, so a short wait logs nothing. */
function lagReporter(slot: string): (bytes: number) => void {
  let reportedAt = performance.now();
  return (bytes) => {
    if (performance.now() - reportedAt < 15_000) return;
    reportedAt = performance.now();
    say(`${slot}: replication lag is ${formatBytes(bytes)} of WAL`);
  };
}

/** Values are decimal integers of up to 64 bits. `from` is null if the sequence had never been used. */
interface AdvancedSequence {
  /** Schema-qualified and quoted. */
  readonly name: string;
  readonly from: string | null;
  readonly to: string;
}

/**
 * Reads the last value of every used sequence, as JSON for `advanceSequences`. After `alter sequence … restart`, `pg_sequences` shows no
 * last value; the value before the restart value is returned instead. Sequences of extensions are skipped: each node has its own.
 */
export const sequenceValuesQuery = `select coalesce(jsonb_agg(jsonb_build_array(name, value::text)), '[]')::text as values
  from pg_sequences, format('%I.%I', schemaname, sequencename) name, lateral (select coalesce(last_value,
      case when schemaname !~ '^pg_' and has_schema_privilege(schemaname, 'usage') and has_sequence_privilege(name, 'select') then
        nullif(substring(query_to_xml('select last_value from ' || name, false, true, '')::text from '<last_value>(-?[0-9]+)')::numeric, start_value)
          - increment_by end) offset 0) last(value)
  where value between min_value and max_value and schemaname <> 'postgres_cluster' and not exists (select from pg_depend
    where classid = 'pg_class'::regclass and objid = name::regclass and deptype = 'e')`;

export const readSequenceValues = (source: Queryable): Promise<string> => queryValue(source, `${sequenceValuesQuery};`);

/**
 * Advances sequences to the result of `readSequenceValues`, because PostgreSQL does not replicate them. Never moves one backwards, so no
 * value is issued twice. Skips sequences that the subscriber lacks. Returns the sequences that were advanced.
 */
export async function advanceSequences(subscriber: Client, values: string): Promise<readonly AdvancedSequence[]> {
  const { rows } = await subscriber.query(
    `select name, last_value::text as from, value::text as to, setval(name::regclass, value) from (
        select value->>0 as name, (value->>1)::bigint as value from jsonb_array_elements($1::jsonb) value) new
      join pg_sequences on name = format('%I.%I', schemaname, sequencename)
      where last_value is null or case when increment_by > 0 then value > last_value else value < last_value end
      order by name`,
    [values],
  );
  return rows.map(({ name, from, to }) => ({ name, from, to }));
}

/** Creates missing roles without login or privileges, so that a schema can refer to them. Returns the names of the new roles. */
export async function createMissingRoles(client: Client, names: readonly string[]): Promise<readonly string[]> {
  const missingRolesQuery =
    "select name from unnest($1::text[]) name where not exists (select from pg_roles where rolname = name)";
  const created: string[] = (await client.query(missingRolesQuery, [names])).rows.map(({ name }) => name);
  for (const name of created) await client.query(`create role ${pg.escapeIdentifier(name)} nologin`);
  return created;
}

export const subscriberSlotPrefix = "subscriber_";
