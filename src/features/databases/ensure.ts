import pg, { type Client } from "pg";
import { findExistingDatabases } from "../../cluster/nodes/databaseRename.ts";
import { loginRole, repairRoles } from "../../cluster/repairRoles.ts";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import type { DatabaseSpec, RoleSpec } from "../../model/declaredObjects.ts";
import { dropSlot } from "../../replication/subscription.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { lookUp } from "../../util/lookUp.ts";
import { UserError } from "../../util/userError.ts";
import { ensureDatabase } from "./create.ts";
import { ensureExtensions } from "./extensions.ts";
import { dependentObjectsStillExist } from "./extensionsInUse.ts";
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

async function dropRole(client: Client, { plan, container, withClient }: PrimaryContext, name: string): Promise<void> {
  const role = pg.escapeIdentifier(name);
  try {
    // `up` may have granted CONNECT. Revoke and drop in one transaction, so that a role that cannot be dropped keeps it.
    const granted = await client.query<{ revoke: string }>(
      `select format('revoke connect on database %I from %s;', datname, $1::text) as revoke
       from pg_database, aclexplode(datacl) where grantee = $1::text::regrole and privilege_type = 'CONNECT'`,
      [role],
    );
    await client.query(`${granted.rows.map(({ revoke }) => revoke).join(" ")} drop role ${role}`);
  } catch (error) {
    const { code, message, detail } = error as pg.DatabaseError;
    if (code !== dependentObjectsStillExist) throw error;
    const { rows } = await client.query(
      `select distinct datname as database, pg_get_userbyid(datdba) as owner from pg_shdepend
         join pg_database on pg_database.oid in (dbid, case classid when 'pg_database'::regclass then objid end)
       where refclassid = 'pg_authid'::regclass and refobjid = (select oid from pg_roles where rolname = $1)`,
      [name],
    );
    const reassignCommands: string[] = [];
    for (const { database, owner } of rows) {
      const delegated = await withClient((db) => db.query<{ revoke: string }>(delegatedGrants, [role]), database);
      const statements = [
        ...delegated.rows.map(({ revoke }) => revoke),
        // The role may own that database itself.
        `reassign owned by ${role} to ${pg.escapeIdentifier(owner === name ? plan.owner : owner)}`,
        `drop owned by ${role}`,
      ];
      reassignCommands.push(`\n  ${psqlCommand(container.commands.psql, database, statements)}`);
    }
    throw new UserError(
      `Role ${name} can't be removed: ${detail ?? message}\nTo reassign its objects and revoke its privileges:${reassignCommands.join("")}`,
    );
  }
}

/** Revokes what roles other than an object's owner have granted to role $1. `drop owned` leaves that: only the grantor can revoke. */
const delegatedGrants = `select distinct format('set role %s; revoke all%s on %s %s from %s cascade; reset role',
      grantor::regrole, ' (' || quote_ident(attname) || ')', kind, (pg_identify_object(class, oid, 0)).identity, grantee::regrole) as revoke
  from (select 'table', tableoid, oid, null::name, relowner, relacl from pg_class
        union all select 'table', c.tableoid, c.oid, attname, relowner, attacl from pg_attribute join pg_class c on c.oid = attrelid where not attisdropped
        union all select 'schema', tableoid, oid, null, nspowner, nspacl from pg_namespace
        union all select 'routine', tableoid, oid, null, proowner, proacl from pg_proc
        union all select 'type', tableoid, oid, null, typowner, typacl from pg_type
        union all select 'database', tableoid, oid, null, datdba, datacl from pg_database where datname = current_database()
       ) things (kind, class, oid, attname, owner, acl), aclexplode(acl)
  where grantee = $1::text::regrole and grantor not in (owner, grantee)`;
