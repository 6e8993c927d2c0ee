import pg, { type Client } from "pg";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import { UserError } from "../../util/userError.ts";

/** The catalogs of objects whose owner no command can change, or that only a superuser can own. */
const unchangeableCatalogs = ["default_acl", "user_mapping", "extension", "event_trigger"]
  .map((kind) => `'pg_${kind}'::regclass`)
  .join(", ");

/** For databases created before they were declared, by hand or by an import: the previous owners that still own objects in them. */
const previousOwnersQuery = `select datname as database, pg_get_userbyid(datdba) as owner,
    array(select distinct rolname::text from pg_shdepend join pg_roles r on r.oid = refobjid
      where refclassid = 'pg_authid'::regclass and deptype = 'o' and dbid = pg_database.oid and classid not in (${unchangeableCatalogs})
        and rolname <> datname and (refobjid = datdba or rolname = $2)) as others
  from pg_database where datname = any($1)`;

/**
 * Transfers each declared database to its declared owner, since only owners can create and alter tables. That includes the
 * objects of its previous owner, and those of the application's role, which owns the databases that imports create.
 */
export async function reconcileOwners(
  { plan, withClient }: PrimaryContext,
  names: readonly string[],
  repair: Repair,
): Promise<void> {
  const ownership = await withClient((client) =>
    client.query<{ database: string; owner: string; others: string[] }>(previousOwnersQuery, [names, plan.owner]),
  );
  for (const { database, owner, others } of ownership.rows) {
    if (owner === database && others.length === 0) continue;
    const quoted = pg.escapeIdentifier(database);
    const transfer = async (client: Client) => {
      await client.query("begin");
      await client.query("set local lock_timeout = '30s'");
      if (owner !== database) await client.query(`alter database ${quoted} owner to ${quoted}`);
      for (const previous of others) await transferOwnership(client, database, previous);
      await client.query("commit");
    };
    const transferNotes = others.map(
      (previous) => ` (give ${database} the objects of ${previous}, whose sessions there then run as ${database})`,
    );
    await repair(`owner of database ${database}${transferNotes.join("")}`, () =>
      withClient(transfer, database).catch((error: pg.DatabaseError) => {
        if (error.code !== lockNotAvailable) throw error;
        throw new UserError(
          `Cannot transfer the tables of database ${database} to its declared owner ${database}: another session has held a lock for 30 s. Run \`up\` again when the load is lower.`,
        );
      }),
    );
  }
}

const lockNotAvailable = "55P03";

/** The keyword for `alter …`, where it differs from the object's type. */
const objectKind = `case classid when 'pg_proc'::regclass then 'routine' when 'pg_statistic_ext'::regclass then 'statistics' else type end`;
const ownedObjectsQuery = `select format('alter %s %s', ${objectKind}, identity) as start from pg_shdepend d
    cross join pg_identify_object(classid, objid, 0)
  where refclassid = 'pg_authid'::regclass and refobjid = $1::regrole and d.deptype = 'o'
    and dbid = (select oid from pg_database where datname = current_database())
    and classid not in (${unchangeableCatalogs})
    and not exists (select from pg_depend p where (p.classid, p.objid, p.objsubid) = (d.classid, d.objid, 0)
      and (p.deptype in ('e', 'i') or p.deptype = 'a' and type = 'sequence'))`;

/** Copies from role $1 to role $2 what has no owner to change: default privileges and user mappings. */
const defaultsAndMappingsQuery = `with given as (
    select defaclobjtype, defaclnamespace, defaclacl,
      format('alter default privileges for role %s ', $2::regrole) || case defaclnamespace when 0 then '' else format('in schema %s ', defaclnamespace::regnamespace) end as start,
      case defaclobjtype when 'r' then 'tables' when 'S' then 'sequences' when 'f' then 'functions' when 'T' then 'types' else 'schemas' end as things
    from pg_default_acl where defaclrole = $1::regrole)
  select format('%s grant %s on %s to %s%s', start, privilege_type, things, case grantee when 0 then 'public' else grantee::regrole::text end,
      case when is_grantable then ' with grant option' end) as statement
    from given cross join aclexplode(defaclacl) where grantee <> $1::regrole
  union all select format('%s revoke all on %s from public', start, things) from given
    where defaclnamespace = 0 and defaclobjtype in ('f', 'T') and not exists (select from aclexplode(defaclacl) where grantee = 0)
  union all select format('create user mapping if not exists for %s server %I%s', $2::regrole, srvname,
      (select format(' options (%s)', string_agg(format('%I %L', option_name, option_value), ', ')) from pg_options_to_table(umoptions) having count(*) > 0))
    from pg_user_mappings where umuser = $1::regrole`;

/**
 * Transfers all of a role's objects in this database, and in no other, to the role of the database's name. Clients that log in as the
 * previous owner keep working, and run as the new owner here from their next connection on. The caller holds a transaction.
 */
async function transferOwnership(client: Client, database: string, previous: string): Promise<void> {
  const [from, to] = [previous, database].map(pg.escapeIdentifier);
  const { rows } = await client.query<{ start: string }>(ownedObjectsQuery, [from]);
  for (const { start } of rows) await client.query(`${start} owner to ${to}`);
  const others = await client.query<{ statement: string }>(defaultsAndMappingsQuery, [from, to]);
  for (const { statement } of others.rows) await client.query(statement);
  await client.query(`grant ${to} to ${from}`);
  await client.query(`alter role ${from} in database ${pg.escapeIdentifier(database)} set role = ${to}`);
}
