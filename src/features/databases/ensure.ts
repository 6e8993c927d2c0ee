import pg, { type Client } from "pg";
import { findExistingDatabases } from "../../cluster/nodes/databaseRename.ts";
import { loginRole, repairRoles } from "../../cluster/repairRoles.ts";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import type { DatabaseSpec, RoleSpec } from "../../model/declaredObjects.ts";
import { dropSlot } from "../../replication/subscription.ts";
import { lookUp } from "../../util/lookUp.ts";
import { ensureDatabase } from "./create.ts";
import { dropRole } from "./dropRole.ts";
import { ensureExtensions } from "./extensions.ts";
import { reconcileOwners } from "./ownership.ts";
import { ensureRoles } from "./roles.ts";

/** Reconciles the declared databases with their owners, extensions and roles. Leaves undeclared objects and manual grants alone. */
export async function ensureDatabases(primary: PrimaryContext, repair: Repair): Promise<void> {
  const { plan, servesClients, withClient } = primary;
  // In mode logical, subscribers need only the extensions of the published database.
  const databases = plan.databases.filter(({ name }) => servesClients || name === plan.database);
  const roles = servesClients ? plan.roles : [];
  const others = databases.filter(({ name }) => name !== plan.database);
  const wanted = namesOf(others.filter(({ remove }) => !remove));
  const owners = wanted.map((name) => ({ ...loginRole(name, lookUp(primary.passwords, name)), owns: true as const }));
  await withClient(async (client) => {
    await dropRemoved(client, primary, others, roles, repair);
    await repairRoles(client, owners, repair);
    for (const name of wanted) await ensureDatabase(client, primary, name, repair);
    await ensureRoles(client, primary, roles, repair);
  });
  await reconcileOwners(primary, wanted, repair);
  const withExtensions = databases.filter(
    ({ remove, extensions, removedExtensions }) => !remove && (extensions.length > 0 || removedExtensions),
  );
  // In a dry run, a database may not exist yet.
  const present = await withClient((client) => findExistingDatabases(client, namesOf(withExtensions)));
  for (const database of withExtensions.filter(({ name }) => present.includes(name))) {
    await withClient((client) => ensureExtensions(client, primary, database, repair), database.name);
  }
}

const namesOf = (all: readonly { readonly name: string }[]): readonly string[] => all.map(({ name }) => name);

async function dropRemoved(
  client: Client,
  primary: PrimaryContext,
  databases: readonly DatabaseSpec[],
  roles: readonly RoleSpec[],
  repair: Repair,
): Promise<void> {
  const removed = namesOf(databases.filter(({ remove }) => remove));
  for (const name of await findExistingDatabases(client, removed)) {
    await repair(`remove database ${name}`, async () => {
      const slots = await client.query("select slot_name from pg_replication_slots where database = $1", [name]);
      for (const { slot_name } of slots.rows) await dropSlot(client, slot_name);
      // The owner may have marked the database as a template, which PostgreSQL refuses to drop.
      const template = await client.query("select from pg_database where datname = $1 and datistemplate", [name]);
      if (template.rowCount) await client.query(`alter database ${pg.escapeIdentifier(name)} is_template false`);
      await client.query(`drop database ${pg.escapeIdentifier(name)} with (force)`);
    });
  }
  const owners = await client.query("select oid, rolname as name from pg_roles where rolname = any($1)", [
    [...removed, ...namesOf(roles.filter(({ remove }) => remove))],
  ]);
  for (const { oid, name } of owners.rows) {
    await repair(`remove role ${name}`, async () => {
      await dropRole(client, primary, name);
      // PostgreSQL lets the sessions of a dropped role continue.
      await client.query("select pg_terminate_backend(pid) from pg_stat_activity where usesysid = $1", [oid]);
    });
  }
}
