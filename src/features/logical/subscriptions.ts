import pg, { type Client } from "pg";
import { remedyText } from "../../model/finding.ts";
import { inTransaction, maxLockWaitMs, withLockRetry } from "../../replication/lockWaits.ts";
import { dropSubscription, hasValidSlot, recreateSlot, waitForCatchUp } from "../../replication/subscription.ts";
import { describeLastWorkerError, parseWorkerErrors, rowLookupFailed } from "../../replication/workerErrors.ts";
import { UserError } from "../../util/userError.ts";
import { dropNotValidChecks } from "./notValidChecks.ts";
import { ddlPublication } from "./publications.ts";
import { copyAgainSql, quoteTableName, remedyFor } from "./remedies.ts";
import { copySchema, reassignToOwner, replayMissedDdl } from "./schemaCopy.ts";
import { readOwnerContext } from "./schemaFiles.ts";
import { publisherConninfo, type Subscriber, subscriptionName } from "./subscriber.ts";
import { repairTables } from "./tableDrift.ts";
import {
  ddlQueueTable,
  findUncoveredTables,
  markForResync,
  type PublishedTable,
  prepareTablesForSync,
  readPublishedTables,
  reconcileSubscribedTables,
  recordCopies,
  waitForTableSync,
} from "./tableSync.ts";

/** Reconciles one subscriber with the stack file, and copies what it lacks: the schema, and the rows of individual tables. */
export async function reconcileSubscriber(subscriber: Subscriber): Promise<void> {
  const { plan, node, local, publisher, container } = subscriber;
  await copySchema(subscriber);
  await reassignToOwner(subscriber);
  await local.client.query(guardCronJobsSql);
  const { searchPath } = await readOwnerContext(publisher.client, plan.owner);
  await local.client.query("select postgres_cluster.pin_search_paths($1)", [searchPath]);
  const name = subscriptionName(node);
  const canResume = (await hasSubscription(local.client, name)) && (await hasValidSlot(publisher.client, name));
  if (!canResume) await subscribe(subscriber);
  const dropped = [await dropNotValidChecks(subscriber)];
  await setSubscribedPublications(subscriber);
  if (!(await shouldUseBinary(subscriber))) await setBinary(subscriber, false); // or catching up would fail
  const published = await readPublishedTables(subscriber);
  const readLastError = async () => parseWorkerErrors(await container.logTail(200)).at(-1);
  const diagnose = async () => {
    const error = await readLastError();
    const remedy = /conflicting key|duplicate key/.test(error?.message ?? "")
      ? `What to do: ${remedyText(remedyFor(plan, node, container, error))}`
      : "Run `verify` for a remedy.";
    return `${await describeLastWorkerError(container)}\n${remedy}`;
  };
  const catchUp = () => waitForCatchUp(publisher.client, name, diagnose);
  // DDL that is still queued may repeat a repair. The subscriber then skips that statement (setup.sql).
  const repairAndRetry = (selectTables: () => Promise<readonly PublishedTable[]>) => async (error: unknown) => {
    if (!(error instanceof UserError) || !(await repairTables(subscriber, await selectTables()))) throw error;
    await catchUp();
  };
  // The table in the worker's error is repaired first. Others may only be lagging, and need schemas or types that are still queued.
  const failingTables = async () => {
    const name = (await readLastError())?.table;
    return published.filter(({ table }) => name !== undefined && quoteTableName(table) === quoteTableName(name));
  };
  // The publisher rejects changes whose row a subscriber cannot look up (replicaIdentity.sql), but one may already be in the WAL.
  // Synchronizing the table again starts after that change.
  const resynced = new Set<string>();
  const resyncOnLookupError = async (error: unknown): Promise<void> => {
    const { message = "" } = (await readLastError()) ?? {};
    const [failing] = await failingTables();
    if (!(error instanceof UserError) || !rowLookupFailed.test(message) || !failing || resynced.has(failing.table))
      throw error;
    resynced.add(failing.table);
    local.say(`${node}: copying ${failing.table} again, because a change cannot be applied: ${message}`);
    await withLockRetry(local, () => local.client.query(copyAgainSql(failing.table)), maxLockWaitMs);
    await catchUp().catch(resyncOnLookupError);
  };
  await catchUp()
    .catch(repairAndRetry(failingTables))
    .catch(repairAndRetry(async () => published))
    .catch(resyncOnLookupError);
  await repairTables(subscriber, published, catchUp);
  await setBinary(subscriber, await shouldUseBinary(subscriber));
  await reconcileSubscribedTables(subscriber);
  dropped.push(await dropNotValidChecks(subscriber));
  await waitForTableSync(subscriber);
  if (dropped.includes(true)) await repairTables(subscriber, await readPublishedTables(subscriber), catchUp);
}

/** `subscriber` writes all tables and bypasses their policies, so code that it runs could otherwise schedule a superuser's job. */
const guardCronJobsSql = `do $$ begin
  if exists (select from pg_extension where extname = 'pg_cron')
     and not exists (select from pg_trigger where tgrelid = to_regclass('cron.job') and tgname = 'postgres_cluster_guard') then
    create trigger postgres_cluster_guard before insert or update on cron.job when (current_user = 'subscriber')
      execute function postgres_cluster.refuse_others();
    alter table cron.job enable always trigger postgres_cluster_guard;
  end if; end $$`;

async function hasSubscription(client: Client, name: string): Promise<boolean> {
  return (await client.query("select from pg_subscription where subname = $1", [name])).rowCount === 1;
}

/** Creates the slot and the subscription from scratch. Tables that were copied before are copied again. */
async function subscribe(subscriber: Subscriber): Promise<void> {
  const { node, local, publisher } = subscriber;
  const name = subscriptionName(node);
  if (await hasSubscription(local.client, name)) {
    local.say(`${node}: the replication slot is lost, so all tables are copied again`);
    await dropSubscription(local.client, name);
  }
  await recreateSlot(publisher, name);
  await replayMissedDdl(subscriber);
  const tables = await readPublishedTables(subscriber);
  await repairTables(subscriber, tables);
  await inTransaction(local, async () => {
    await prepareTablesForSync(subscriber, tables);
    await createSubscription(subscriber, "copy_data = true");
    // The DDL queue needs no synchronization: the subscriber has its rows already, and ignores duplicates.
    await local.client.query("update pg_subscription_rel set srsubstate = 'r' where srrelid = $1::regclass", [
      ddlQueueTable,
    ]);
    await recordCopies(local.client, tables);
  });
  local.say(`${node}: subscribed`);
}

/** A transient error must not disable the subscription. The last two options let a role that is not a superuser own it. */
export const subscriptionOptions = (slot: string): string =>
  `create_slot = false, slot_name = ${slot}, failover = true, streaming = parallel, disable_on_error = false, run_as_owner = true, password_required = false`;

/** Creates the subscription on the existing slot. */
export async function createSubscription(subscriber: Subscriber, options: string): Promise<void> {
  const { plan, node, publications, local } = subscriber;
  const name = subscriptionName(node);
  const binary = await shouldUseBinary(subscriber);
  await local.client.query(`create subscription ${name} connection ${pg.escapeLiteral(publisherConninfo(plan))}
    publication ${nameList([ddlPublication, ...publications])}
    with (${subscriptionOptions(name)}, binary = ${binary}, ${options})`);
  await local.client.query(`alter subscription ${name} owner to subscriber`);
}

/** Changing the option restarts the apply worker, which resumes at the same LSN. */
async function setBinary({ node, local }: Subscriber, binary: boolean): Promise<void> {
  const name = subscriptionName(node);
  const query = "select from pg_subscription where subname = $1 and subbinary <> $2";
  const { rowCount } = await local.client.query(query, [name, binary]);
  if (rowCount === 1) await local.client.query(`alter subscription ${name} set (binary = ${binary})`);
}

/**
 * Sets the subscription's publications. Logical decoding sees the catalog as of each change, and fails if a publication did not exist yet.
 * So a new publication is added only after all older changes have been consumed, including those of transactions that are still open:
 * creating a temporary slot waits for them.
 */
async function setSubscribedPublications(subscriber: Subscriber): Promise<void> {
  const { node, publications, container, local, publisher } = subscriber;
  const name = subscriptionName(node);
  const wanted = [ddlPublication, ...publications];
  const { rows } = await local.client.query("select subpublications as read from pg_subscription where subname = $1", [
    name,
  ]);
  const current: readonly string[] = rows[0].read;
  if (wanted.length === current.length && wanted.every((each) => current.includes(each))) return;
  if (wanted.some((each) => !current.includes(each))) {
    // A table that moves from a remaining publication to a new one has been in none of the subscription's meanwhile.
    await markForResync(local.client, await findUncoveredTables(subscriber, current));
    const barrier = `${name}_passing`;
    await withLockRetry(publisher, () =>
      publisher.client.query("select pg_create_logical_replication_slot($1, 'pgoutput', temporary => true)", [barrier]),
    );
    await publisher.client.query("select pg_drop_replication_slot($1)", [barrier]);
    await waitForCatchUp(publisher.client, name, () => describeLastWorkerError(container));
  }
  await local.client.query(`alter subscription ${name} set publication ${nameList(wanted)} with (refresh = false)`);
}

const nameList = (names: readonly string[]): string => names.map(pg.escapeIdentifier).join(", ");

/**
 * Whether to replicate in binary format. For `bytea`, that saves 40 % of memory on the publisher, which holds several copies of a row per
 * subscriber. No other type gains, and every column needs binary I/O functions and the same type on both sides.
 */
async function shouldUseBinary(subscriber: Subscriber): Promise<boolean> {
  const tables = (await readPublishedTables(subscriber)).map(({ table }) => table);
  const originals = await readColumns(subscriber.publisher.client, tables);
  const copies = await readColumns(subscriber.local.client, tables);
  return (
    [...originals.values()].some(({ type }) => type === "bytea") &&
    [...originals].every(([name, { type, binaryIo }]) => binaryIo && [type, undefined].includes(copies.get(name)?.type))
  );
}

interface Column {
  readonly type: string;
  readonly binaryIo: boolean;
}

async function readColumns(client: Client, tables: readonly string[]): Promise<ReadonlyMap<string, Column>> {
  const { rows } = await client.query(columnsQuery, [tables]);
  return new Map(rows.map(({ name, ...column }) => [name, column]));
}

/** A type supports binary format only if all of its component types do. */
const columnsQuery = `
  with recursive parts(name, type, part) as (
    select format('%s.%I', relation, attname), format_type(atttypid, -1), atttypid
      from unnest($1::text[]) relation join pg_attribute on attrelid = to_regclass(relation)
     where attnum > 0 and not attisdropped and attgenerated = ''
    union select name, type, inner_part from parts join pg_type t on t.oid = part cross join lateral (
      select typbasetype union all select typelem where typlen = -1
      union all select rngsubtype from pg_range where part in (rngtypid, rngmultitypid)
      union all select atttypid from pg_attribute where attrelid = typrelid and attnum > 0 and not attisdropped) i(inner_part)
     where inner_part <> 0)
  select name, type, bool_and(typsend <> 0 and typreceive <> 0) as "binaryIo" from parts join pg_type t on t.oid = part group by 1, 2`;
