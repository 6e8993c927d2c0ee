import pg, { type Client } from "pg";
import { Container } from "../docker/container.ts";
import { installLogicalSchema } from "../features/logical/install.ts";
import type { LogicalSpec } from "../features/logical/keys.ts";
import { publicationsOf, publisherConninfo, subscriptionName } from "../features/logical/subscriber.ts";
import { type ClusterPlan, slotOf } from "../model/clusterPlan.ts";
import { withConnection } from "../postgres/connections.ts";

/**
 * Migrates the subscriptions and their metadata from format 0. The old servers must still be running, because only then
 * can a subscription change its slot. If interrupted, it resumes where it stopped. Each subscription continues from its
 * position, so no table is copied again.
 */
export async function migrateLogical(plan: ClusterPlan, logical: LogicalSpec): Promise<void> {
  const subscriptions = plan.nodes
    .filter(({ name }) => name !== logical.publisher)
    .map(({ name, container }) => ({
      container,
      oldName: slotOf(name),
      newName: subscriptionName(name),
      publications: publicationsOf(logical, name),
      conninfo: publisherConninfo(plan),
    }));
  await onOldNode(plan, `${plan.stack}-${logical.publisher}`, async (publisher) => {
    const { rows } = await publisher.query("select system_identifier::text as id from pg_control_system()");
    for (const subscription of subscriptions) {
      await onOldNode(plan, subscription.container, async (subscriber) => {
        await subscriber.query(recordOrigin, [rows[0].id]);
        await subscriber.query(migrateCopiedTables);
        const { oldName } = subscription;
        const existing = await subscriber.query("select from pg_subscription where subname = $1", [oldName]);
        if (existing.rowCount === 1) {
          await subscriber.query(`alter subscription ${oldName} disable`);
          await publisher.query(copySlot(subscription));
          for (const statement of migrateSubscription(subscription)) await subscriber.query(statement);
        }
        await subscriber.query(dropOldMetadata);
      });
    }
    await publisher.query(migrateSchemaFiles);
    await publisher.query(dropSlots, [subscriptions.map(({ oldName }) => oldName)]);
    await publisher.query(dropOldMetadata);
  });
}

/** Runs `work` on a node that still has format 0 metadata, after creating the current tables. Skips other nodes. */
async function onOldNode(plan: ClusterPlan, container: string, work: (client: Client) => Promise<void>): Promise<void> {
  await withConnection(
    new Container(container),
    async (client) => {
      if (!(await client.query(hasOldMetadata)).rows[0].found) return;
      await installLogicalSchema(client, plan.owner);
      await work(client);
    },
    plan.database,
  );
}

// SQL that migrates mode logical's metadata in the application's database. It runs after features/logical/setup.sql.

interface SubscriptionMigration {
  /** The name of the subscription, and of its slot on the publisher, in format 0. */
  readonly oldName: string;
  readonly newName: string;
  readonly publications: readonly string[];
  /** The connection string for the publisher after the migration. */
  readonly conninfo: string;
}

/** Whether the format 0 metadata exists. It is dropped last, so this is true until the node is fully migrated. */
const hasOldMetadata = "select to_regclass('postgres_cluster.schema_files') is not null as found";

/** On a subscriber: records the publisher's system identifier (`$1`). */
const recordOrigin =
  "insert into postgres_cluster.origin (publisher) select $1 where not exists (select from postgres_cluster.origin)";

/** On a subscriber: records the columns, row filter and operations with which each table was copied. */
const migrateCopiedTables = `
insert into postgres_cluster.copies
select to_regclass(format('%I.%I', table_schema, table_name)), jsonb_build_object(
    'columns', '{' || (select string_agg(name, ',') from jsonb_array_elements_text(nullif(it->'columns', 'null')) name) || '}',
    'filter', it->'where', 'operations', it->'operations')
  from postgres_cluster.copied_tables cross join lateral (select definition::jsonb as it) d
 where table_schema <> 'postgres_cluster' and to_regclass(format('%I.%I', table_schema, table_name)) is not null
on conflict do nothing`;

/** On the publisher. A slot can't be renamed, but its copy has the same position. */
const copySlot = ({ oldName, newName }: SubscriptionMigration) => `
select pg_copy_logical_replication_slot(slot_name, '${newName}') from pg_replication_slots
 where slot_name = '${oldName}' and not exists (select from pg_replication_slots where slot_name = '${newName}')`;

/**
 * On a subscriber, with the subscription disabled. The first statements are sent separately, because they contact the
 * publisher, which is not allowed in a transaction.
 */
const migrateSubscription = ({ oldName, newName, publications, conninfo }: SubscriptionMigration) => [
  `alter subscription ${oldName} set (slot_name = ${newName})`,
  `alter subscription ${oldName} set (failover = true)`,
  `alter subscription ${oldName} set (disable_on_error = false, run_as_owner = true, password_required = false, origin = any);
   alter subscription ${oldName} set publication ${publications.map(pg.escapeIdentifier).join(", ")} with (refresh = false);
   alter subscription ${oldName} connection ${pg.escapeLiteral(conninfo)};
   alter subscription ${oldName} owner to subscriber;
   alter subscription ${oldName} enable;
   alter subscription ${oldName} rename to ${newName}`,
];

/** On the publisher, at the end: records the schema files that have been applied. */
const migrateSchemaFiles = `
insert into postgres_cluster.files (path, sha256, at)
  select path, sha256, applied_at from postgres_cluster.schema_files on conflict do nothing`;
const dropSlots = "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = any($1)";

const dropOldMetadata = `
drop publication if exists postgres_cluster;
drop table if exists postgres_cluster.marker, postgres_cluster.parity_point, postgres_cluster.publications,
  postgres_cluster.copied_tables, postgres_cluster.schema_files;
drop function if exists postgres_cluster.await_parity_look`;
