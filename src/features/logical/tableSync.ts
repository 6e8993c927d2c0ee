import type { Client } from "pg";
import { OwnerReader } from "../../postgres/asOwner.ts";
import {
  type Blocker,
  blockersQuery,
  inTransaction,
  maxLockWaitMs,
  type WatchedSession,
  withLockRetry,
} from "../../replication/lockWaits.ts";
import { describeLastWorkerError } from "../../replication/workerErrors.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { ddlPublication } from "./publications.ts";
import { deleteFromSql, psqlFor } from "./remedies.ts";
import { type Subscriber, subscriptionName } from "./subscriber.ts";

export interface PublishedTable {
  /** Schema-qualified and quoted. */
  readonly table: string;
  readonly definition: Definition;
}

interface Definition {
  /** The column list, as an array literal. Null for all columns, including those added later. */
  readonly columns: string | null;
  /** The row filter; null for all rows. */
  readonly filter: string | null;
  readonly operations: readonly string[];
}

/** Reads the tables that are published to a subscriber, whether by name, by schema or as the root of partitions. */
export async function readPublishedTables(
  subscriber: Pick<Subscriber, "publications"> & { readonly publisher: Pick<WatchedSession, "client"> },
): Promise<readonly PublishedTable[]> {
  const { publications, publisher } = subscriber;
  const { rows } = await publisher.client.query(
    `select format('%I.%I', schemaname, tablename) as table, jsonb_build_object(
        'columns', max(attnames::text) filter (where prattrs is not null),
        'filter', case when bool_and(rowfilter is not null) then string_agg(distinct rowfilter, ' or ') end,
        'operations', array_remove(array[case when bool_or(pubinsert) then 'insert' end, case when bool_or(pubupdate) then 'update' end,
          case when bool_or(pubdelete) then 'delete' end, case when bool_or(pubtruncate) then 'truncate' end], null)) as definition
      from pg_publication_tables join pg_publication p using (pubname)
      left join pg_publication_rel on prpubid = p.oid and prrelid = format('%I.%I', schemaname, tablename)::regclass
     where pubname = any($1) group by schemaname, tablename`,
    [[ddlPublication, ...publications]],
  );
  return rows;
}

/** Adds and removes subscribed tables, and synchronizes again only those whose published definition has changed. */
export async function reconcileSubscribedTables(subscriber: Subscriber): Promise<void> {
  const { node, local } = subscriber;
  const name = subscriptionName(node);
  const published = await readPublishedTables(subscriber);
  const { rows } = await local.client.query(
    `select format('%I.%I', nspname, relname) as table, definition
       from pg_subscription_rel join pg_subscription s on s.oid = srsubid
       join pg_class c on c.oid = srrelid join pg_namespace n on n.oid = relnamespace
       left join postgres_cluster.copies on relation = srrelid where subname = $1`,
    [name],
  );
  const subscribed = new Map<string, Definition | null>(rows.map(({ table, definition }) => [table, definition]));
  const added = published.filter(({ table }) => !subscribed.has(table));
  const removed = [...subscribed.keys()].filter((table) => published.every((each) => each.table !== table));
  if (added.length + removed.length > 0) {
    if (added.length > 0) local.say(`${node}: copying ${added.map(({ table }) => table).join(", ")}`);
    await inTransaction(local, async () => {
      await prepareTablesForSync(subscriber, added);
      // A table that is no longer replicated keeps its rows, which count as local from now on.
      await local.client.query("delete from postgres_cluster.copies where relation = any($1::text[]::regclass[])", [
        removed,
      ]);
      await recordCopies(local.client, added);
    });
    await withLockRetry(local, () => local.client.query(`alter subscription ${name} refresh publication`));
  }
  const outdated = published.filter(({ table, definition }) => {
    const copied = subscribed.get(table);
    return copied && isOutdated(copied, definition);
  });
  if (outdated.length > 0) await resyncTables(subscriber, outdated);
}

/** Records that a subscriber has missed changes of these tables, so that `reconcileSubscribedTables` copies them again. */
export async function markForResync(client: Client, tables: readonly string[]): Promise<void> {
  await client.query(
    `update postgres_cluster.copies set definition = definition || '{"operations": []}'
      where relation in (select to_regclass(name) from unnest($1::text[]) name)`,
    [tables],
  );
}

/** The tables of which the declared publications have changes that the `current` ones lack. */
export async function findUncoveredTables(subscriber: Subscriber, current: readonly string[]): Promise<string[]> {
  const received = await readPublishedTables({ ...subscriber, publications: current });
  const isCovered = ({ table, definition }: PublishedTable) =>
    received.some((each) => each.table === table && !isOutdated(each.definition, definition));
  return (await readPublishedTables(subscriber)).filter((each) => !isCovered(each)).map(({ table }) => table);
}

function isOutdated(copied: Definition, published: Definition): boolean {
  const selection = ({ columns, filter }: Definition) => JSON.stringify([columns, filter]);
  // The subscriber may have missed changes of an operation that was not published before.
  return (
    selection(copied) !== selection(published) || published.operations.some((each) => !copied.operations.includes(each))
  );
}

/** Empties tables and synchronizes them again. Other tables keep replicating meanwhile. */
async function resyncTables(subscriber: Subscriber, tables: readonly PublishedTable[]): Promise<void> {
  const { node, local } = subscriber;
  const names = tables.map(({ table }) => table);
  await waitForTableSync(subscriber);
  local.say(`${node}: copying ${names.join(", ")} again: the published columns, rows or operations changed`);
  const work = async () => {
    await local.client.query("select postgres_cluster.copy_again(variadic $1)", [names]);
    await recordCopies(local.client, tables);
  };
  await withLockRetry(local, () => inTransaction(local, work), maxLockWaitMs);
}

export async function recordCopies(client: Client, tables: readonly PublishedTable[]): Promise<void> {
  await client.query(
    `insert into postgres_cluster.copies select (e->>'table')::regclass, e->'definition' from jsonb_array_elements($1) e
       on conflict (relation) do update set definition = excluded.definition`,
    [JSON.stringify(tables)],
  );
}

/** Empties tables that hold rows of an earlier synchronization. Never deletes local rows: throws a UserError if a table has any. */
export async function prepareTablesForSync(
  { node, container, plan, local }: Subscriber,
  tables: readonly PublishedTable[],
): Promise<void> {
  const reader = await OwnerReader.of(local.client);
  for (const { table } of tables) {
    if (table === ddlQueueTable) continue;
    const [row] = await reader.read(table, `select 1 as filled from ${table} limit 1`);
    if (row === undefined) continue;
    const wasCopiedQuery = "select from postgres_cluster.copies where relation = $1::regclass";
    if ((await local.client.query(wasCopiedQuery, [table])).rowCount === 0) {
      throw new UserError(describeLocalRows({ node, container, plan }, table));
    }
    await local.client.query("select postgres_cluster.copy_again($1)", [table]);
  }
}

export const describeLocalRows = (
  { node, container, plan }: Pick<Subscriber, "node" | "container" | "plan">,
  table: string,
): string =>
  `${node}: ${table} must be copied from the publisher, but already has local rows. If they are not needed, delete them and run \`up\` again:
  ${psqlFor(container, plan, deleteFromSql(table))}`;

export const ddlQueueTable = "postgres_cluster.statements";

const syncStallTimeoutMs = 180_000;

/** Waits until table synchronization has finished for every subscribed table. */
export async function waitForTableSync(subscriber: Subscriber): Promise<void> {
  const { node, container, local, publisher } = subscriber;
  const query = `select count(*) filter (where srsubstate <> 'r')::int as missing, count(*)::int as tables,
      (select coalesce(sum(bytes_processed), 0) from pg_stat_progress_copy) as bytes
    from pg_subscription_rel join pg_subscription s on s.oid = srsubid where subname = $1`;
  // Each sync worker first creates a slot, which waits for the transactions that are open on the publisher at that moment.
  const blockingPids = "array(select unnest(pg_blocking_pids(pid)) from pg_stat_replication)";
  const readBlockers = async () => (await publisher.client.query<Blocker>(blockersQuery(blockingPids))).rows;
  const describe = (blocking: readonly Blocker[]) => blocking.map(({ who }) => `${who} on the publisher`).join("; ");
  let [progress, lastSummary, reportedIds, progressAt] = ["", "", "", 0];
  await until(
    async () => {
      const { missing, tables, bytes } = (await local.client.query(query, [subscriptionName(node)])).rows[0];
      if (missing === 0) return true;
      const summary = `${node}: ${tables - missing} of ${tables} tables copied`;
      if (summary !== lastSummary) local.say(summary);
      lastSummary = summary;
      if (progress !== `${summary} ${bytes}`) progressAt = performance.now();
      progress = `${summary} ${bytes}`;
      if (performance.now() - progressAt > 10_000 && (await restartStuckSync(subscriber)))
        progressAt = performance.now();
      const blocking = performance.now() - progressAt > 2_000 ? await readBlockers() : [];
      const ids = blocking.map(({ id }) => id).join();
      if (ids && ids !== reportedIds) local.say(`${node}: waits for ${describe(blocking)}`);
      reportedIds = ids || reportedIds;
      return undefined;
    },
    {
      // A large row counts as progress only once it has arrived completely.
      timeout: syncStallTimeoutMs,
      progress: () => progress,
      onTimeout: async () => {
        const blocking = await readBlockers();
        const reason =
          blocking.length > 0 ? `The copy waits for ${describe(blocking)}.` : await describeLastWorkerError(container);
        return new UserError(`${lastSummary}, with no progress for ${syncStallTimeoutMs / 1000} s. ${reason}`);
      },
    },
  );
}

/**
 * Restarts synchronizations that are stuck in their catch-up phase, and returns whether there were any. In that phase a worker reads the
 * changes of all tables, and fails forever on a table that has since been renamed or dropped. A new copy starts after those changes.
 */
async function restartStuckSync({ node, container, local }: Subscriber): Promise<boolean> {
  const { rows } = await local.client.query(
    "select srrelid::regclass::text as table from pg_subscription_rel join pg_subscription s on s.oid = srsubid where subname = $1 and srsubstate = 'f'",
    [subscriptionName(node)],
  );
  if (rows.length === 0 || !/relation ".*" does not exist/.test(await describeLastWorkerError(container))) return false;
  const tables = rows.map(({ table }) => table);
  local.say(`${node}: restarting the copy of ${tables.join(", ")}: other tables were renamed or dropped meanwhile`);
  await local.client.query("select postgres_cluster.copy_again(variadic $1)", [tables]);
  return true;
}
