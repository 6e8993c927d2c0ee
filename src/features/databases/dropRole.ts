import pg, { type Client } from "pg";
import type { PrimaryContext } from "../../cluster/runtimeFeature.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { dependentObjectsStillExist } from "./extensionsInUse.ts";

type Primary = Pick<PrimaryContext, "plan" | "container" | "withClient">;

/** Throws a UserError while the role owns objects, or has privileges that `up` has not granted. */
export async function dropRole(client: Client, primary: Primary, name: string): Promise<void> {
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
    throw new UserError(
      (await describeDependents(primary, name)) ?? `Role ${name} can't be removed: ${detail ?? message}`,
    );
  }
}

/** The databases in which role $1 has objects or privileges, apart from CONNECT and from the databases $2. */
const dependentsQuery = `select distinct datname as database, pg_get_userbyid(datdba) as owner from pg_shdepend
    join pg_database on pg_database.oid in (dbid, case classid when 'pg_database'::regclass then objid end)
  where refclassid = 'pg_authid'::regclass and refobjid = (select oid from pg_roles where rolname = $1) and datname <> all($2)
    and (dbid <> 0 or deptype = 'o' or exists (select from aclexplode(datacl) where grantee = refobjid and privilege_type <> 'CONNECT'))`;

/** Why a role cannot be dropped once the removed databases are gone, with the remedy. Undefined if nothing depends on the role. */
export async function describeDependents(
  { plan, container, withClient }: Primary,
  name: string,
): Promise<string | undefined> {
  const role = pg.escapeIdentifier(name);
  const removed = plan.databases.filter(({ remove }) => remove).map((each) => each.name);
  const { rows } = await withClient((client) =>
    client.query<{ database: string; owner: string }>(dependentsQuery, [name, removed]),
  );
  if (rows.length === 0) return undefined;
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
  const databases = rows.map(({ database }) => database).join(", ");
  return `Role ${name} can't be removed: it owns objects or has privileges in database ${databases}.\nTo reassign its objects and revoke its privileges:${reassignCommands.join("")}`;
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
