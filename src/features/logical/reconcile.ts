import type { Client } from "pg";
import { repairRoles } from "../../cluster/repairRoles.ts";
import type { Container } from "../../docker/container.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { Connections } from "../../postgres/connections.ts";
import { inTransaction, maxLockWaitMs, type WatchedSession, withLockRetry } from "../../replication/lockWaits.ts";
import { dropSlot, subscriberSlotPrefix } from "../../replication/subscription.ts";
import { say } from "../../util/progress.ts";
import { UserError } from "../../util/userError.ts";
import { seedFromBaseBackup, subscribeAfterBaseBackup } from "./baseBackup.ts";
import { dryRunChanges } from "./dryRun.ts";
import { installLogicalSchema, subscriberRole } from "./install.ts";
import type { LogicalSpec } from "./keys.ts";
import { findOversizedRow } from "./largeRows.ts";
import {
  dropUndeclaredPublications,
  findTablesWithoutIdentity,
  reconcilePublications,
  withStackKey,
} from "./publications.ts";
import {
  applyFile,
  finishFiles,
  groupIntoTransactions,
  isSameFile,
  readOwnerContext,
  readSchemaFiles,
  type SchemaFile,
} from "./schemaFiles.ts";
import { onPrimary, publicationsOf, type Subscriber, subscribersOf, subscriptionName } from "./subscriber.ts";
import { readSubscriptionState } from "./subscriptionState.ts";
import { reconcileSubscriber } from "./subscriptions.ts";
import { markForResync } from "./tableSync.ts";

/**
 * Reconciles the schema, publications and subscriptions with the stack file. Each step reads the current state first, so a run can be
 * interrupted at any point and the next run completes it. `plan` lacks the nodes on unreachable hosts, which `fullPlan` has: such a
 * subscriber keeps its slot and its publications.
 */
export async function reconcileLogical(
  plan: ClusterPlan,
  fullPlan: ClusterPlan,
  connections: Connections,
): Promise<void> {
  const spec = plan.logical!;
  const subscribers = subscribersOf(fullPlan);
  try {
    await reconcile(plan, spec, connections);
    await onPrimary(plan, spec.publisher, connections, async (client) => {
      await dropOrphanedSlots(client, subscribers);
      if (subscribersOf(plan).length === subscribers.length) await dropUndeclaredPublications(client, spec);
    });
  } catch (error) {
    // An out-of-memory crash can make any step fail, so report that as the cause.
    const row = await findOversizedRow(plan, connections);
    throw row ? new UserError(`${row.node}: ${row.problem}.\nTo fix this, ${row.remedy}.`, { cause: error }) : error;
  }
}

async function reconcile(plan: ClusterPlan, spec: LogicalSpec, connections: Connections): Promise<void> {
  const withSession = <T>(scope: string, work: (session: WatchedSession, container: Container) => Promise<T>) =>
    onPrimary(plan, scope, connections, (client, container, node) =>
      connections.use(container, (watcher) => work({ client, watcher, node, say }, container), plan.database),
    );
  const files = await readSchemaFiles(spec.schema);
  const subscribers = subscribersOf(plan);
  await withSession(spec.publisher, async (publisher, container) => {
    const { client } = publisher;
    await installLogicalSchema(client, plan.owner);
    // A cluster from an earlier release may have `replica identity full` on tables whose rows cannot be compared.
    await withLockRetry(publisher, () => client.query("select postgres_cluster.identify_all_rows()"), maxLockWaitMs);
    const tolerated = await findTablesWithoutIdentity(client);
    for (const node of subscribers) await withSession(node, (local) => recordMissedChanges(spec, node, client, local));
    const author = await readOwnerContext(client, plan.owner);
    const added = await findUnappliedFiles(client, files);
    const applyPublications = () => reconcilePublications(client, spec, tolerated);
    const apply = async (batch: readonly SchemaFile[]) => {
      say(`${spec.publisher}: applying ${batch.map(({ path }) => path).join(", ")}`);
      for (const file of batch) await withStackKey(stackKeyOf(files, file), () => applyFile(client, author, file));
      await withStackKey("schema", () => finishFiles(client, author));
    };
    if (added.length === files.length && files.length > 0 && !files.some(({ addsEnumValue }) => addsEnumValue)) {
      // No client uses the schema yet, so files and publications are applied in one transaction: all or nothing.
      await inTransaction(publisher, () => apply(added).then(applyPublications));
      return;
    }
    // On a live database, transactions are kept short to release locks early, so everything is validated in a dry run first.
    if (added.length > 0) {
      await dryRunChanges(plan, client, container, async (dryRun) => {
        for (const batch of groupIntoTransactions(added)) {
          const commits = batch.some(({ addsEnumValue }) => addsEnumValue);
          // The dry run's server lacks referenced rows, which must not make the commit fail.
          if (commits) await dryRun.query("set constraints all immediate");
          for (const file of batch)
            await withStackKey(stackKeyOf(files, file), () => applyFile(dryRun, author, file, { dryRun: true }));
          if (commits) await finishFiles(dryRun, author).then(() => dryRun.query("commit and chain"));
        }
        await reconcilePublications(dryRun, spec, tolerated);
      });
      for (const batch of groupIntoTransactions(added))
        await withLockRetry(publisher, () => inTransaction(publisher, () => apply(batch)), maxLockWaitMs);
    }
    await withLockRetry(publisher, () => inTransaction(publisher, applyPublications), maxLockWaitMs);
  });
  await Promise.all(
    subscribers.map(async (node) => {
      const publications = publicationsOf(spec, node);
      const withSubscriber = (work: (subscriber: Subscriber) => Promise<void>) =>
        withSession(node, (local, container) =>
          withSession(spec.publisher, (publisher) => work({ plan, node, container, publications, local, publisher })),
        );
      await withSubscriber(seedFromBaseBackup);
      await withSubscriber(async (subscriber) => {
        // A base backup has the publisher's roles.
        await repairRoles(
          subscriber.local.client,
          [subscriberRole(plan.owner, false)],
          async (_, work) => void (await work()),
        );
        await installLogicalSchema(subscriber.local.client, plan.owner);
        await subscribeAfterBaseBackup(subscriber);
        await reconcileSubscriber(subscriber);
      });
    }),
  );
}

/**
 * Marks the tables whose changes a subscriber has missed, so that later steps synchronize them again, even after an interruption. Must run
 * before publications are reconciled: once a publication is recreated or a table is added back, the gap can no longer be detected.
 */
async function recordMissedChanges(
  spec: LogicalSpec,
  node: string,
  publisher: Client,
  { client }: WatchedSession,
): Promise<void> {
  const { rowCount } = await client.query("select from pg_subscription where subname = $1", [subscriptionName(node)]);
  if (rowCount === 0) return;
  const { lostPublications, noLongerPublished } = await readSubscriptionState(spec, node, publisher, client);
  if (lostPublications.length > 0) {
    say(`${node}: publication ${lostPublications.join(", ")} was dropped, so the replication slot is no longer usable`);
    await dropSlot(publisher, subscriptionName(node));
  }
  await markForResync(client, noLongerPublished);
}

async function findUnappliedFiles(publisher: Client, files: readonly SchemaFile[]): Promise<readonly SchemaFile[]> {
  const { rows } = await publisher.query("select path, sha256 from postgres_cluster.files");
  const applied = new Map(rows.map(({ path, sha256 }) => [path, sha256]));
  for (const [index, { path, text }] of files.entries()) {
    if (applied.has(path) && !isSameFile(text, applied.get(path))) {
      throw new UserError(`schema[${index}] = ${path}: the file was edited after it had been applied. Applied files must not change:
restore it (git log -- configs/${path}), and put the change into a new file.`);
    }
  }
  return files.filter(({ path }) => !applied.has(path));
}

const stackKeyOf = (files: readonly SchemaFile[], file: SchemaFile) => `schema[${files.indexOf(file)}] = ${file.path}`;

/** Drops the slots of subscribers that are no longer declared, which would retain WAL forever. */
async function dropOrphanedSlots(publisher: Client, subscribers: readonly string[]): Promise<void> {
  const { rows } = await publisher.query(
    `select slot_name as name from pg_replication_slots
      where slot_type = 'logical' and not temporary and starts_with(slot_name, $1) and slot_name <> all($2)`,
    [subscriberSlotPrefix, subscribers.map(subscriptionName)],
  );
  for (const { name } of rows) await dropSlot(publisher, name);
}
