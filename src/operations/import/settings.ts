import pg from "pg";
import type { ClientTools } from "../../replication/clientTools.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { isImportableRole, sourceOwnerOid } from "./privileges.ts";
import { asSuperuser, importerRole, queryTarget, type Target } from "./target.ts";

/** A session default, as set by `alter database … set` or `alter role … set`. */
interface Setting {
  /** The role in the target; null for a setting of the whole database. */
  readonly role: string | null;
  readonly name: string;
  readonly value: string;
}

/**
 * The source roles that the application may log in as; the likelier one has the higher `rank`. They are the tables' owner, and
 * the user in the URL if that user acts as the owner while the tables belong to a superuser or a group role.
 */
const applicationRoles = `select oid, rolname, 1 as rank from pg_roles where oid = ${sourceOwnerOid}
  union all select me.oid, me.rolname, 2 from pg_roles me, pg_roles tables, pg_database d
    where me.rolname = session_user and tables.oid = ${sourceOwnerOid} and datname = current_database()
      and (tables.rolsuper or not tables.rolcanlogin) and (me.oid = datdba or pg_has_role(me.oid, tables.oid, 'member'))`;

/**
 * The stored settings for this database, general ones before those that override them. `owner` (SQL) gets the application's.
 * The source may have been made read-only for the migration, so only other roles keep that setting. `role` is skipped, since it
 * would change the role that applies the next setting.
 */
const storedSettingsQuery = (
  owner: string,
) => `select role, split_part(config, '=', 1) as name, substr(config, strpos(config, '=') + 1) as value
  from (select 0::oid as oid, null::name as role, 0 as rank
      union all select oid, rolname, 0 from pg_roles where ${isImportableRole} and oid <> ${sourceOwnerOid}
      union all select oid, ${owner}, rank from (${applicationRoles}) application) roles
    join pg_db_role_setting on setrole = roles.oid cross join unnest(setconfig) config
  where setdatabase in (0, (select oid from pg_database where datname = current_database()))
    and split_part(config, '=', 1) not in ('role', 'session_authorization')
    and (role <> ${owner} or not starts_with(config, 'default_transaction_read_only='))
  order by rank, setdatabase <> 0, config`;

/** The schema that `"$user"` stands for in the application's search_path. */
const userSchemaQuery = `select quote_ident(rolname) from (${applicationRoles}) application join pg_namespace on nspname = rolname order by rank desc limit 1`;

export const defaultPath = '"$user", public';

/**
 * Parameters from the server's configuration that affect query results, such as the time zone and the text search language. Empty
 * for a dump, whose temporary server does not have the original configuration: see `serveDump`.
 */
const serverConfigQuery = `select null as role, name, setting as value from pg_settings
  where current_user <> '${importerRole}' and context = 'user' and source in ('configuration file', 'command line', 'environment variable')
    and (category like 'Client Connection Defaults / %' or category like 'Version and Platform Compatibility / %')
    and name not in ('default_transaction_read_only', 'client_encoding')`;

/** One setting for each role and parameter: the most specific one. */
async function readSettingsToCopy(tools: ClientTools, target: Target): Promise<readonly Setting[]> {
  const server = await tools.rows<Setting>("source", serverConfigQuery, " options=''"); // without our startup options
  const defaults = await queryTarget(target, "select name, reset_val as value from pg_settings", "postgres");
  const differing = server.filter(({ name, value }) =>
    defaults.every((each) => each.name !== name || each.value !== value),
  );
  const { owner } = target;
  const all = [...differing, ...(await tools.rows<Setting>("source", storedSettingsQuery(pg.escapeLiteral(owner))))];
  const pathOf = (role: string | null) => all.findLast((each) => each.role === role && each.name === "search_path");
  const path = (pathOf(owner) ?? pathOf(null))?.value ?? defaultPath;
  const schema = await tools.text("source", userSchemaQuery);
  if (schema && path.includes('"$user"'))
    all.push({ role: owner, name: "search_path", value: path.replace('"$user"', () => schema) });
  return [...new Map(all.map((each) => [`${each.role} ${each.name.toLowerCase()}`, each])).values()];
}

/** The start of a statement that sets a parameter in a database, for one role or, with null, for all roles. */
export function alterSetting(database: string, role: string | null, name: string): string {
  const databaseClause = `database ${pg.escapeIdentifier(database)}`;
  const subject = role === null ? databaseClause : `role ${pg.escapeIdentifier(role)} in ${databaseClause}`;
  return `alter ${subject} set ${name.split(".").map(pg.escapeIdentifier).join(".")}`;
}

/** Copies the source's session defaults, as far as any role may set them, and the database's comment. */
export async function copySettings(tools: ClientTools, target: Target): Promise<void> {
  const wanted = await readSettingsToCopy(tools, target);
  const comment = await tools.text(
    "source",
    "select shobj_description(oid, 'pg_database') from pg_database where datname = current_database()",
  );
  await asSuperuser(target, async (client) => {
    const { rows } = await client.query("select name from pg_settings where context <> 'user'");
    const restricted = new Set(rows.map(({ name }) => name));
    for (const { role, name, value } of wanted.filter(({ name }) => !restricted.has(name))) {
      await client.query("begin");
      try {
        await client.query("select set_config($1, $2, true)", [name, value]);
        await client.query(`${alterSetting(target.database, role, name)} from current`);
        await client.query("commit");
      } catch {
        // `compareSettings` reports the setting as not copied.
        await client.query("rollback");
      }
    }
    if (comment)
      await client.query(`comment on database ${pg.escapeIdentifier(target.database)} is ${pg.escapeLiteral(comment)}`);
  });
}

/** The column that holds the locale depends on the PostgreSQL version. */
const localeQuery = `select coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale', datcollate) as locale from pg_database d`;

/** The language tag by which a locale sorts text; undefined for byte order. */
export function languageOf(locale: string): string | undefined {
  const name = locale.replace(/\..*$/, "").replaceAll("_", "-");
  return /^(C|POSIX)$/.test(name) ? undefined : name;
}

/** A warning with its remedy if the target sorts text differently from the source; otherwise undefined. */
export async function describeSortOrderChange(tools: ClientTools, target: Target): Promise<string | undefined> {
  const { database, owner, container } = target;
  const source = await tools.row<{ locale: string }>("source", `${localeQuery} where datname = current_database()`);
  // A database that does not exist yet will get the locale of template1.
  const targetQuery = `${localeQuery} where datname in ($1, 'template1') order by datname = $1 desc`;
  const inTarget = (await queryTarget<{ locale: string }>(target, targetQuery, "postgres", [database]))[0]!;
  const language = languageOf(source.locale);
  if (language === languageOf(inTarget.locale)) return undefined;
  const warning = `The sort order of text differs: the target has the locale ${inTarget.locale}, the source has ${source.locale}.`;
  if (language === undefined) return warning;
  const name = `${database}_sorted`;
  const statement = `create database "${name}" owner "${owner}" template template0 locale_provider icu icu_locale '${language}'`;
  return `${warning} To keep the source's order, create a database with that locale, and import with --into ${name}:
  ${psqlCommand(container.commands.psql, "postgres", [statement])}`;
}
