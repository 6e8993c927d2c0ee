import pg from "pg";
import { psqlCommand } from "../core/command.ts";
import { formerOwner, isUsersRole } from "./rights.ts";
import { asSuperuser, importer, type Target } from "./target.ts";
import type { Toolbox } from "./toolbox.ts";

/** How sessions begin: `alter database … set`, `alter role … set`. */
interface Setting {
  /** As in the source; null if it is for everybody. */
  readonly role: string | null;
  readonly isOwner: boolean;
  readonly name: string;
  readonly value: string;
}

/**
 * What holds in this database, the more general before what overrides it. A closed source is set to be read-only, and `role` would
 * change who sets the next one.
 */
const stored = `select rolname as role, coalesce(setrole = ${formerOwner}, false) as "isOwner", split_part(config, '=', 1) as name,
    substr(config, strpos(config, '=') + 1) as value
  from pg_db_role_setting left join pg_roles r on r.oid = setrole cross join unnest(setconfig) config
  where setdatabase in (0, (select oid from pg_database where datname = current_database()))
    and split_part(config, '=', 1) not in ('default_transaction_read_only', 'role', 'session_authorization')
    and (setrole in (0, ${formerOwner}) or ${isUsersRole})
  order by setdatabase <> 0, config`;

/**
 * What its server's own file says of what queries return: the time zone, the language of text search. A dump is served by one that
 * knows nothing of that: see `serveDump`.
 */
const configured = `select null as role, false as "isOwner", name, setting as value from pg_settings
  where current_user <> '${importer}' and context = 'user' and source in ('configuration file', 'command line', 'environment variable')
    and (category like 'Client Connection Defaults / %' or category like 'Version and Platform Compatibility / %')
    and name not in ('default_transaction_read_only', 'client_encoding')`;

/** By the role and the parameter, so that what comes later overrides what came before. */
async function wantedSettings(tools: Toolbox, target: Target): Promise<readonly Setting[]> {
  const server = await tools.rows<Setting>("source", configured, " options=''"); // as if it had chosen no setting for itself
  const defaults = await asSuperuser(
    target,
    async (client) => (await client.query("select name, reset_val as value from pg_settings")).rows,
    "postgres",
  );
  const differing = server.filter(({ name, value }) =>
    defaults.every((each) => each.name !== name || each.value !== value),
  );
  const all = [...differing, ...(await tools.rows<Setting>("source", stored))];
  return [...new Map(all.map((each) => [`${each.role} ${each.name.toLowerCase()}`, each])).values()];
}

const whose = ({ database, owner }: Target, { role, isOwner }: Setting): string => {
  const place = `database ${pg.escapeIdentifier(database)}`;
  return role === null ? place : `role ${pg.escapeIdentifier(isOwner ? owner : role)} in ${place}`;
};

const parameter = (name: string) => name.split(".").map(pg.escapeIdentifier).join(".");

/** Has sessions of the target begin as those of the source, as far as any role may set that for itself. The database's comment is kept. */
export async function takeSettings(tools: Toolbox, target: Target): Promise<void> {
  const wanted = await wantedSettings(tools, target);
  const comment = await tools.text(
    "source",
    "select shobj_description(oid, 'pg_database') from pg_database where datname = current_database()",
  );
  await asSuperuser(target, async (client) => {
    const { rows } = await client.query("select name from pg_settings where context <> 'user'");
    const restricted = new Set(rows.map(({ name }) => name));
    for (const setting of wanted.filter(({ name }) => !restricted.has(name))) {
      const { name, value } = setting;
      await client.query("begin");
      try {
        await client.query("select set_config($1, $2, true)", [name, value]);
        await client.query(`alter ${whose(target, setting)} set ${parameter(name)} from current`);
        await client.query("commit");
      } catch {
        // `missingSettings` names it.
        await client.query("rollback");
      }
    }
    if (comment)
      await client.query(`comment on database ${pg.escapeIdentifier(target.database)} is ${pg.escapeLiteral(comment)}`);
  });
}

/** Statements for what the target does not have, as it was in the source. */
export async function missingSettings(tools: Toolbox, target: Target): Promise<string[]> {
  const wanted = await wantedSettings(tools, target);
  const found = await asSuperuser(target, async (client) => {
    const { rows } = await client.query<{ role: string | null; config: string }>(
      `select rolname as role, config from pg_db_role_setting left join pg_roles r on r.oid = setrole cross join unnest(setconfig) config
        where setdatabase = (select oid from pg_database where datname = current_database())`,
    );
    return rows.map(({ role, config }) => `${role} ${config}`.toLowerCase());
  });
  return wanted
    .filter(({ role, isOwner, name, value }) => {
      const text = `${isOwner && role !== null ? target.owner : role} ${name}=${value}`;
      return !found.includes(text.toLowerCase());
    })
    .map((setting) => `alter ${whose(target, setting)} set ${parameter(setting.name)} = ${valueInSql(setting)}`);
}

/** PostgreSQL keeps lists as they are written in SQL. */
const valueInSql = ({ name, value }: Setting): string =>
  /^(search_path|temp_tablespaces|.*_preload_libraries)$/.test(name) ? value || "''" : pg.escapeLiteral(value);

/** PostgreSQL's versions have the locale in different columns. */
const query = `select coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale', datcollate) as locale from pg_database d`;

/** Pure. By which language text is sorted; undefined if it is by its bytes. */
export function languageOf(locale: string): string | undefined {
  const name = locale.replace(/\..*$/, "").replaceAll("_", "-");
  return /^(C|POSIX)$/.test(name) ? undefined : name;
}

/** As a text for the user, with the way out; undefined if text is sorted as in the source. */
export async function saySorting(tools: Toolbox, target: Target): Promise<string | undefined> {
  const { database, owner, container } = target;
  const source = await tools.row<{ locale: string }>("source", `${query} where datname = current_database()`);
  const here = await asSuperuser(
    target,
    async (client) => {
      // A new one is made as template1 is.
      const which = `${query} where datname in ($1, 'template1') order by datname = $1 desc`;
      return (await client.query<{ locale: string }>(which, [database])).rows[0]!;
    },
    "postgres",
  );
  const language = languageOf(source.locale);
  if (language === languageOf(here.locale)) return undefined;
  const way = `Text is sorted in another way: here as ${here.locale} does, and on the source as ${source.locale} did.`;
  if (language === undefined) return way;
  const name = `${database}_sorted`;
  const statement = `create database "${name}" owner "${owner}" template template0 locale_provider icu icu_locale '${language}'`;
  return `${way} To have it as before, make a database for that, and import with --into ${name}:
  ${psqlCommand(container.commands.psql, "postgres", [statement])}`;
}
