import pg, { type Client } from "pg";
import { createUnlessLost, type MissingObject } from "../../cluster/lostObjects.ts";
import { findExistingDatabases } from "../../cluster/nodes/databaseRename.ts";
import { awaitSyncedSlots } from "../../cluster/nodes/syncedSlots.ts";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { withLockRetry } from "../../replication/lockWaits.ts";
import { dropSlot } from "../../replication/subscription.ts";
import { say } from "../../util/progress.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import type { SlotSpec } from "./feature.ts";

export interface ExistingSlot {
  readonly name: string;
  readonly plugin: string;
  readonly database: string;
  readonly failover: boolean;
}

/** Creates and removes the declared CDC slots. They are failover slots, which PostgreSQL synchronizes to the standbys. */
export async function ensureSlots(primary: PrimaryContext, repair: Repair): Promise<void> {
  const { plan, scope, container, connections, withClient } = primary;
  if (plan.slots.length === 0) return;
  const existingSlots = await withClient(readSlots);
  for (const slot of plan.slots) {
    const existing = existingSlots.find(({ name }) => name === slot.name);
    if (slot.remove) {
      if (existing) await repair(`remove slot ${slot.name}`, () => withClient((client) => dropSlot(client, slot.name)));
      await dropPublication({ ...slot, database: existing?.database ?? slot.database }, primary, repair);
    } else if (existing === undefined) {
      const standbys = scope.nodes.filter((node) => containerOf(plan, node).name !== container.name);
      const absent: MissingObject = {
        name: `slot ${slot.name}`,
        isDeclaredIn: ({ slots }) => slots.some(({ name, remove }) => name === slot.name && !remove),
        contents: "the changes that its CDC client had not read",
      };
      await createUnlessLost(primary, repair, absent, async () => {
        await createSlot(slot, primary);
        await awaitSyncedSlots([slot.name], new Patroni(plan, scope), standbys, connections, slotSyncTimeoutMs, () =>
          advanceSlot(slot, primary),
        );
      });
    } else if (existing.plugin !== slot.plugin || existing.database !== slot.database) {
      const what = `slot ${slot.name} with the plugin ${slot.plugin}, in database ${slot.database}`;
      await repair(what, () => Promise.reject(new UserError(describeSlotMismatch(existing))));
    } else if (!existing.failover) {
      await repair(`slot ${slot.name}: enable synchronization to standbys`, () => enableFailover(slot, primary));
    }
  }
}

export async function readSlots(client: Client): Promise<ExistingSlot[]> {
  const query = "select slot_name as name, plugin, database, failover from pg_replication_slots";
  return (await client.query<ExistingSlot>(query)).rows;
}

async function createSlot({ name, plugin, database }: SlotSpec, { container, withClient }: PrimaryContext) {
  const query = "select pg_create_logical_replication_slot($1, $2, failover => true)";
  await withClient(async (client) => {
    if (plugin === "pgoutput") await ensurePublication(client, name);
    await withClient((watcher) =>
      withLockRetry({ client, watcher, node: container.name, say }, () => client.query(query, [name, plugin])),
    );
  }, database);
}

/**
 * pgoutput decodes each change with the publications that existed at its time, so a client could never get past changes that are
 * older than its publication. The publication is therefore created before the slot, empty; the tables' owner adds them.
 */
async function ensurePublication(client: Client, name: string): Promise<void> {
  const { rows } = await client.query(
    `select pg_get_userbyid(datdba) as owner, exists (select from pg_publication where pubname = $1) as present
     from pg_database where datname = current_database()`,
    [name],
  );
  if (rows[0].present) return;
  const [publication, owner] = [name, rows[0].owner].map(pg.escapeIdentifier);
  await client.query(
    `begin; create publication ${publication}; alter publication ${publication} owner to ${owner};
     comment on publication ${publication} is '${createdWithSlot}'; commit`,
  );
}

/** The comment on a publication that `up` has created. Stored in databases. */
const createdWithSlot = "created with the slot of this name";

/** Drops the publication of a removed slot, unless a user has created it. Earlier releases left no comment, so an empty one counts too. */
async function dropPublication(
  { name, database }: SlotSpec,
  { withClient }: PrimaryContext,
  repair: Repair,
): Promise<void> {
  // In a dry run, the database may not exist yet.
  if ((await withClient((client) => findExistingDatabases(client, [database]))).length === 0) return;
  const query = `select from pg_publication p where pubname = $1 and coalesce(obj_description(oid, 'pg_publication') = $2,
    not puballtables and oid not in (select prpubid from pg_publication_rel union select pnpubid from pg_publication_namespace))`;
  await withClient(async (client) => {
    if ((await client.query(query, [name, createdWithSlot])).rowCount === 0) return;
    await repair(`remove publication ${name}`, () => client.query(`drop publication ${pg.escapeIdentifier(name)}`));
  }, database);
}

/** How long to wait for a new slot to reach the standbys. A long transaction can delay that further, which `verify` reports. */
const slotSyncTimeoutMs = 30_000;

/** Advances a slot that has no client yet: a standby cannot synchronize a slot that is behind the position at which it began. */
async function advanceSlot({ name, database }: SlotSpec, { withClient }: PrimaryContext): Promise<void> {
  const query = "select pg_log_standby_snapshot(), pg_replication_slot_advance($1, pg_current_wal_flush_lsn())";
  await withClient((client) => client.query(query, [name]), database).catch((error) => {
    if (error.code !== objectInUse) throw error; // a client is connected already
  });
}

const objectInUse = "55006";

export const describeSlotMismatch = ({ name, plugin, database }: ExistingSlot): string =>
  `Slot ${name} exists with the plugin ${plugin} in database ${database}, and neither can be changed. To replace the slot, declare it with \`remove: true\` first. Its CDC client then has to start over.`;

/** Makes a client-created slot a failover slot. That needs an inactive slot, so its client is disconnected, and reconnects by itself. */
async function enableFailover({ name, database }: SlotSpec, { container, withClient }: PrimaryContext) {
  const psql = ["psql", "-Xqd", `dbname=${database} replication=database`, "-c"];
  let reason = "";
  await until(
    async () => {
      const terminateClient = "select pg_terminate_backend(active_pid) from pg_replication_slots where slot_name = $1";
      await withClient((client) => client.query(terminateClient, [name]));
      const { exitCode, stderr } = await container.exec([...psql, `ALTER_REPLICATION_SLOT ${name} (FAILOVER true)`]);
      reason = stderr.trim();
      return exitCode === 0 || undefined;
    },
    { timeout: 30_000, onTimeout: () => new UserError(`Cannot synchronize slot ${name} to standbys: ${reason}`) },
  );
}
