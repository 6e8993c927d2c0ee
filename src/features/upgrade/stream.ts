import pg from "pg";
import { upgradeRole } from "../../cluster/config/patroni.ts";
import type { Server } from "../../postgres/server.ts";
import { renderConninfo } from "../../replication/conninfo.ts";
import { addEqualityOperators, dropEqualityOperators } from "../../replication/equality.ts";
import { inTransaction } from "../../replication/lockWaits.ts";
import { dropSlot, dropSubscription, hasValidSlot } from "../../replication/subscription.ts";
import { describeWorkerError, parseWorkerErrors } from "../../replication/workerErrors.ts";
import { formatBytes } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { publications, schema } from "./publish.ts";
import { type Link, slotFor } from "./sides.ts";

/** SQL that finds the upgrade's subscription of database `$1`. Works from any database. */
const fromSubscription = `from pg_subscription s join pg_database d on d.oid = subdbid where subname = '${schema}' and datname = $1`;

export const isSubscribed = async (server: Server, database: string): Promise<boolean> =>
  (await server.rows(`select ${fromSubscription}`, "postgres", [database])).length > 0;

/** Detects an apply worker in a crash loop. PostgreSQL restarts the worker at once, so the publisher nearly always shows an active slot. */
export async function isApplyFailing(server: Server, database: string): Promise<boolean> {
  const query = `select from pg_stat_subscription_stats errors where subid = (select s.oid ${fromSubscription}) and apply_error_count > 0
    and not exists (select from pg_stat_subscription join pg_stat_activity using (pid)
      where subid = errors.subid and backend_start < now() - interval '3 s')`;
  return (await server.rows(query, "postgres", [database])).length > 0;
}

export const isReplicating = async ({ from, to, database }: Link): Promise<boolean> =>
  (await isSubscribed(to, database)) && hasValidSlot(await from.client(), slotFor(database));

/**
 * Subscribes the target to its slot on the source, from the LSN `since` if given. Commits do not wait for standbys, or the target could not
 * keep up with many clients; the comparison finds what a failover of the target loses that way. The subscription's tables come from the
 * target's copy of the publications, because the source's may have changed since.
 */
export async function subscribe({ from, to, database }: Link, since?: string): Promise<void> {
  const client = await to.client(database);
  await inTransaction({ client }, async () => {
    await addEqualityOperators(client);
    await client.query(`create subscription ${schema} connection ${pg.escapeLiteral(renderConninfo(from.conninfo(database, upgradeRole)))}
        publication ${publications} with (connect = false, slot_name = ${slotFor(database)}, failover = true, streaming = off);
      alter subscription ${schema} owner to ${upgradeRole};
      select ${schema}.let_owners_write()`);
    await client.query(
      `insert into pg_subscription_rel (srsubid, srrelid, srsubstate) select (select s.oid ${fromSubscription}), prrelid, 'r'
         from pg_publication_rel join pg_publication p on p.oid = prpubid where starts_with(pubname, '${schema}')`,
      [database],
    );
    if (since)
      await client.query(`select pg_replication_origin_advance('pg_' || s.oid, $2) ${fromSubscription}`, [
        database,
        since,
      ]);
    await client.query(`alter subscription ${schema} enable`);
  });
}

/** Drops the subscription on the target and its slot on the source. */
export async function unsubscribe({ from, to, database }: Link): Promise<void> {
  if (await isSubscribed(to, database)) {
    const client = await to.client(database);
    await dropEqualityOperators(client);
    await dropSubscription(client, schema);
  }
  await dropSlot(await from.client(), slotFor(database));
}

/** Writes a marker to the WAL, and returns its LSN, which is after every commit so far. */
export async function markLsn(server: Server): Promise<string> {
  const client = await server.client();
  const results = await client.query(
    `set synchronous_commit = local; select pg_logical_emit_message(true, 'postgres-cluster', '') as at`,
  );
  await client.query("set synchronous_commit = on");
  return [results].flat().at(-1)!.rows[0].at;
}

/** Returns how far a slot's subscriber is behind `position`. A subscriber reports applied WAL at once, and flushed WAL only later. */
export async function readLagBytes(server: Server, slot: string, position: string): Promise<number> {
  const query = `select greatest($2::pg_lsn - greatest(write_lsn, confirmed_flush_lsn), 0)::float8
    from pg_replication_slots left join pg_stat_replication on pid = active_pid where slot_name = $1`;
  const [bytes] = await server.values<number>(query, "postgres", [slot, position]);
  if (bytes === undefined) throw new UserError(`Replication slot ${slot} no longer exists.`);
  return bytes;
}

/** The apply worker fails with the same error at every attempt. */
export class ReplicationStalled extends UserError {
  override name = "ReplicationStalled";
}

async function describeStall({ container }: Server): Promise<ReplicationStalled> {
  const last = parseWorkerErrors(await container.logTail(200)).at(-1);
  if (!last) return new ReplicationStalled(`replication has stopped; check the log: ${container.commands.logs}`);
  return new ReplicationStalled(`replication has stopped: ${describeWorkerError(last)}`);
}

/** A single replicated change can take long, such as an index build. */
const applyTimeoutMs = 30 * 60_000;
/** More apply errors without progress than a failover causes. */
const maxApplyErrors = 20;

/** Waits until the target has applied everything that is committed on the source now. Throws ReplicationStalled. */
export async function catchUp({ from, to, database }: Link, update: (detail: string) => void): Promise<void> {
  const errors = `select apply_error_count::int from pg_stat_subscription_stats where subid = (select s.oid ${fromSubscription})`;
  const position = await markLsn(from);
  let best = { lagBytes: Number.POSITIVE_INFINITY, errors: 0 };
  const hasCaughtUp = async () => {
    const lagBytes = await readLagBytes(from, slotFor(database), position);
    if (lagBytes === 0) return true;
    update(`${formatBytes(lagBytes)} of WAL still to apply`);
    const [count = 0] = await to.values<number>(errors, "postgres", [database]);
    if (lagBytes < best.lagBytes) best = { lagBytes, errors: count };
    if (count > best.errors + maxApplyErrors) throw await describeStall(to);
    return undefined;
  };
  const onTimeout = () =>
    new UserError(
      `${database}: ${to.node} has applied no changes for 30 minutes. Check its log: ${to.container.commands.logs}`,
    );
  await until(hasCaughtUp, { timeout: applyTimeoutMs, interval: 20, progress: () => best.lagBytes, onTimeout });
}
