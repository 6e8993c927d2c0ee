import { once } from "node:events";
import { text } from "node:stream/consumers";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import { serviceAddress } from "../../model/addresses.ts";
import { containerPlanOf, repositoryContainers } from "../../model/clusterPlan.ts";
import { internalRoles } from "../../model/keys/schemas.ts";
import { paths } from "../../model/paths.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { inTransaction } from "../../replication/lockWaits.ts";
import { hasValidSlot, recreateSlot } from "../../replication/subscription.ts";
import { until } from "../../util/until.ts";
import { UserError, userMessage } from "../../util/userError.ts";
import { publisherConninfo, type Subscriber, subscriptionName } from "./subscriber.ts";
import { createSubscription } from "./subscriptions.ts";
import { readPublishedTables, recordCopies } from "./tableSync.ts";

/** From this size on, a base backup is faster than table synchronization (docs/reference/benchmarks.md). */
const minPublishedBytes = 400_000_000;

/**
 * Seeds a new, empty subscriber from a base backup of the publisher, if most of the data is published to it. The subscriber restarts, so
 * `subscribeAfterBaseBackup` continues on a new connection. If seeding is unsuitable or fails, the subscriber's data is unchanged and
 * ordinary table synchronization is used.
 */
export async function seedFromBaseBackup(subscriber: Subscriber): Promise<void> {
  const { plan, node, container, local, publisher } = subscriber;
  if (!(await isEmpty(subscriber)) || !(await isWorthwhile(subscriber))) return;
  local.say(`${node}: seeding from a base backup, because most of the publisher's data is published to this node`);
  // A job container stages the backup in the node's volume. It survives the node's restart, and exits with this process.
  const options = {
    stack: plan.stack,
    purpose: `${node}-data`,
    image: (await container.inspect())!.Image,
    network: plan.network,
    volumes: {
      [paths.dataVolume]: plan.nodes.find(({ name }) => name === node)!.volumeMount.volume,
      [paths.config]: `${plan.configVolume}:ro`,
    },
  };
  await using job = await JobContainer.start(options, container.engine);
  await recreateSlot(publisher, subscriptionName(node));
  const [problem, lock] = await Promise.all([stageBaseBackup(subscriber, job.container), deleteBackups(subscriber)]);
  using _backupLock = lock;
  // A client may have created tables in the meantime.
  if (!problem && (await isEmpty(subscriber))) {
    await swapDataDirectory(subscriber, job.container);
  } else {
    local.say(
      `${node}: base backup not used; tables are copied instead: ${problem ?? "the node now has local tables"}`,
    );
    await job.container.run(["rm", "-rf", stagingDir]);
  }
}

/** Where the image's `seed` program stages the new data directory. */
const stagingDir = `${paths.dataVolume}/copy`;

/** Whether the subscriber has no local relations or databases. */
async function isEmpty({ local }: Subscriber): Promise<boolean> {
  const { rows } = await local.client.query(`select not exists (
      select from pg_class where oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'S', 'f')
        and relnamespace is distinct from to_regnamespace('postgres_cluster'))
    and not exists (select from pg_database where not datistemplate and datname not in ('postgres', current_database())) as empty`);
  return rows[0].empty;
}

/** Whether to seed from a base backup. It copies everything, so unpublished data that is not easy to remove afterwards rules it out. */
async function isWorthwhile(subscriber: Subscriber): Promise<boolean> {
  const published = await readPublishedTables(subscriber);
  if (published.some(({ definition }) => definition.columns ?? definition.filter)) return false;
  const { rows } = await subscriber.publisher.client.query(
    `select published >= $2 and published >= (select sum(pg_database_size(oid)) from pg_database) / 2
        and current_setting('max_prepared_transactions') = '0'
        and not exists (select from pg_subscription)
        and not exists (select from pg_largeobject_metadata)
        and not exists (select from pg_inherits join pg_class on oid = inhparent where relkind = 'r')
        and not exists (select from pg_database where not datistemplate and datname not in ('postgres', current_database()))
        as worthwhile
      from (select coalesce(sum(pg_total_relation_size(coalesce(relid, relation))), 0) as published
              from unnest($1::text[]::regclass[]) relation left join pg_partition_tree(relation) on true) sizes`,
    [published.map(({ table }) => table), minPublishedBytes],
  );
  return rows[0].worthwhile;
}

/** Stages a base backup next to the subscriber's data directory. Returns the error message if that fails. */
async function stageBaseBackup({ plan, node, local, publisher }: Subscriber, job: Container) {
  const source = `${publisherConninfo(plan, "replicator", serviceAddress(plan.hosts, containerPlanOf(plan, publisher.node), "postgres"))} application_name=${node}`;
  const seeding = job.runStreaming(["seed", source, plan.database], (line) => local.say(`${node}: ${line}`));
  return seeding.then(() => undefined, userMessage);
}

/** Deletes the backups of the still empty subscriber. No new backup starts until the result is disposed of. */
async function deleteBackups({ plan, node }: Subscriber): Promise<Disposable> {
  const { stanza } = plan.scopes.find(({ name }) => name === node)!;
  using locks = new DisposableStack();
  for (const name of repositoryContainers(plan)) {
    const container = containerOf(plan, name);
    const { input, output, errors } = await container.open(["backup", "forget", stanza]);
    locks.defer(() => input.destroy());
    await once(output, "readable");
    if (output.read() === null) throw new UserError(`${container.name}: ${(await text(errors)).trim()}`);
  }
  return locks.move();
}

/** Swaps the directories atomically while the server is down. After an interruption, the node has either the old data or the new. */
async function swapDataDirectory({ plan, node, container }: Subscriber, job: Container): Promise<void> {
  // A clean shutdown would wait for the WAL archive, which has been deleted.
  await container.handle.kill();
  await job.run(["sh", "-ec", 'sync -f "$0"; mv --exchange -T "$0" "$1"; sync -f "$1"', stagingDir, paths.data]);
  await container.handle.start();
  await job.run(["rm", "-rf", stagingDir]);
  const patroni = new Patroni(plan, plan.scopes.find(({ name }) => name === node)!);
  await until(() => patroni.leader(), {
    timeout: 120_000,
    onTimeout: async () => new UserError(`${node} did not start from the base backup:\n${await container.logTail(15)}`),
  });
}

/** Removes the unpublished data that came with a base backup, and subscribes from the LSN at which the backup ends. */
export async function subscribeAfterBaseBackup(subscriber: Subscriber): Promise<void> {
  const { plan, node, local, publisher } = subscriber;
  const { rows } = await local.client.query("select position from postgres_cluster.origin where position is not null");
  if (rows.length === 0) return;
  const name = subscriptionName(node);
  const published = await readPublishedTables(subscriber);
  const names = published.map(({ table }) => table);
  const missing = await local.client.query("select from unnest($1::text[]) name where to_regclass(name) is null", [
    names,
  ]);
  const canSubscribe = missing.rowCount === 0 && (await hasValidSlot(publisher.client, name));
  await inTransaction(local, async () => {
    const { rows: cleanups } = await local.client.query(cleanupQuery, [names, [...internalRoles, plan.owner]]);
    for (const { statement } of cleanups) await local.client.query(statement);
    await recordCopies(local.client, published);
    if (canSubscribe) {
      await createSubscription(subscriber, "copy_data = false, enabled = false");
      await local.client.query(
        "select pg_replication_origin_advance('pg_' || oid, $2) from pg_subscription where subname = $1",
        [name, rows[0].position],
      );
      await local.client.query(`alter subscription ${name} enable`);
    }
    await local.client.query("update postgres_cluster.origin set position = null");
  });
  if (canSubscribe) local.say(`${node}: subscribed`);
}

/** Generates statements that reduce a base backup to what a copy of the schema and the published tables ($1) would contain. */
const cleanupQuery = `
  select format('drop publication %I', pubname) as statement from pg_publication
  union all select format('alter role %I nologin', rolname) from pg_roles where rolcanlogin and rolname <> all($2)
  union all select format('refresh materialized view %s with no data', oid::regclass) from pg_class where relkind = 'm'
  union all select format('select postgres_cluster.copy_again(%L)', oid::regclass) from pg_class c
     where oid >= 16384 and relkind = 'r' and relnamespace <> 'postgres_cluster'::regnamespace
       and oid <> all($1::text[]::regclass[])
       and not exists (select from pg_partition_ancestors(oid) where relid = any($1::text[]::regclass[]))
       and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')`;
