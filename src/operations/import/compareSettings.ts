import pg, { type Client } from "pg";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { isImportableRole, sourceOwnerOid } from "./privileges.ts";
import { alterSetting, defaultPath } from "./settings.ts";
import { asSuperuser, importerRole, type Target } from "./target.ts";

// Compares all session defaults of source and target, independently of which ones `copySettings` has chosen to copy.

/** Values by parameter name, in lower case. */
type Values = Readonly<Record<string, string>>;

interface Role {
  readonly name: string;
  /** Whether the role owns most tables, and whether the import logs in as it: the application may have used either role. */
  readonly isOwner: boolean;
  readonly isLogin: boolean;
  /** Whether an import may create the role: see `isImportableRole`. */
  readonly isOrdinary: boolean;
  /** As SQL: the schema that `"$user"` stands for. */
  readonly schema: string | null;
  readonly own: Values;
}

/** The defaults of one side. A role's values override the database's, which override the server's. */
interface SessionDefaults {
  readonly server: Values;
  readonly database: Values;
  readonly roles: readonly Role[];
}

const storedSettingsOf = (
  role: string,
) => `(select coalesce(jsonb_object_agg(lower(option_name), option_value order by setdatabase), '{}')
  from pg_db_role_setting, pg_options_to_table(setconfig)
  where setrole = ${role} and setdatabase in (0, (select oid from pg_database where datname = current_database())))`;

const storedSettingsQuery = `select ${storedSettingsOf("0")} as database, (select json_agg(roles order by name) from (
    select rolname as name, oid = ${sourceOwnerOid} as "isOwner", rolname = session_user as "isLogin", ${isImportableRole} as "isOrdinary",
      (select quote_ident(nspname) from pg_namespace where nspname = rolname) as schema, ${storedSettingsOf("r.oid")} as own
    from pg_roles r) roles) as roles`;

const allSettingsQuery = "select coalesce(json_object_agg(lower(name), current_setting(name)), '{}') from pg_settings";

/** User-settable parameters from the server's configuration. Empty for a dump, whose temporary server is not the user's. */
const serverConfigQuery = `${allSettingsQuery} where context = 'user' and source in ('configuration file', 'command line', 'environment variable')
  and session_user <> '${importerRole}'`;

export interface SettingDifferences {
  /** Statements that apply the missing settings, by the source role that has them; null for those of the database. */
  readonly statements: ReadonlyMap<string | null, readonly string[]>;
  /** Messages about differences that no such statement fixes. */
  readonly notes: readonly string[];
}

/** Finds the session defaults that the source has and the target lacks. */
export async function compareSettings(tools: ClientTools, target: Target): Promise<SettingDifferences> {
  // Both servers are queried without startup options, which would hide their own values.
  const source: SessionDefaults = {
    ...(await tools.row<SessionDefaults>("source", storedSettingsQuery)),
    server: JSON.parse(await tools.text("source", serverConfigQuery, " options=''")),
  };
  const server = JSON.parse(await target.container.run(["psql", "-XAt", "-d", "postgres", "-c", allSettingsQuery]));
  return asSuperuser(target, async (client) => {
    const inTarget = { ...(await client.query<SessionDefaults>(storedSettingsQuery)).rows[0]!, server };
    // Ignored: the source is made read-only for the cutover, and the target is read-only until then.
    const readOnly = "default_transaction_read_only";
    const shared = { ...inTarget.server, ...without(inTarget.database, readOnly) };
    const missingForAll = (wanted: Values) => missingValues(client, without(wanted, readOnly), shared);
    const statement = (role: string | null, [name, value]: Entry) =>
      `${alterSetting(target.database, role, name)} = ${valueInSql(name, value)}`;
    const ofDatabase = (await missingForAll(source.database)).map((entry) => statement(null, entry));
    const statements = new Map<string | null, string[]>([[null, ofDatabase]]);
    const uncopied: string[] = [];
    for (const role of source.roles) {
      const counterparts = inTarget.roles.filter(({ name }) =>
        name === target.owner
          ? role.isOwner || role.isLogin || name === role.name
          : name === role.name && role.isOrdinary && !role.isOwner,
      );
      const names = Object.keys(role.own);
      if (counterparts.length === 0 && names.length > 0) uncopied.push(`${role.name} (${names.join(", ")})`);
      for (const counterpart of counterparts) {
        // The target's owner has no other role to switch to.
        const wanted = without(roleValues(source, role), counterpart.name === target.owner ? "role" : "");
        const missing = await missingValues(client, wanted, { ...shared, ...roleValues(inTarget, counterpart) });
        const more = missing.map((entry) => statement(counterpart.name, entry));
        statements.set(role.name, [...(statements.get(role.name) ?? []), ...more]);
      }
    }
    const parameters = (await missingForAll(source.server)).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
    const notes = [
      parameters.length > 0 &&
        `The source server has different parameters. If you need them, add them to \`parameters\` in ${stackConfigPath(target.plan.stack)}, and run \`up\`: ${parameters.join(", ")}`,
      uncopied.length > 0 && `These roles were not copied, and neither were their settings: ${uncopied.join(", ")}.`,
    ];
    return { statements, notes: notes.filter((note) => note !== false) };
  });
}

/** A role's own values, with `"$user"` in its search_path resolved: under another role name, it would mean another schema. */
function roleValues({ server, database }: SessionDefaults, { own, schema }: Role): Values {
  const path = own.search_path ?? database.search_path ?? server.search_path ?? defaultPath;
  return schema && path.includes('"$user"') ? { ...own, search_path: path.replace('"$user"', () => schema) } : own;
}

type Entry = readonly [name: string, value: string];

const without = (all: Values, name: string): Values =>
  Object.fromEntries(Object.entries(all).filter(([each]) => each !== name));

/** The entries of `wanted` that `actual` lacks, ignoring notation: `420s` equals `7min`. */
async function missingValues(client: Client, wanted: Values, actual: Values): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (const [name, value] of Object.entries(wanted)) {
    const current = actual[name];
    if (current === undefined || (current !== value && current !== (await normalizeValue(client, name, value))))
      entries.push([name, value]);
  }
  return entries;
}

/** The value as `show` prints it; undefined if this server rejects the parameter or the value. */
async function normalizeValue(client: Client, name: string, value: string): Promise<string | undefined> {
  try {
    // The setting is local, so it ends with this statement.
    return (await client.query("select set_config($1, $2, true) as shown", [name, value])).rows[0].shown;
  } catch (error) {
    if (error instanceof pg.DatabaseError) return undefined;
    throw error;
  }
}

/** PostgreSQL stores list parameters in SQL syntax already, so they are not quoted again. */
const valueInSql = (name: string, value: string): string =>
  /^(search_path|temp_tablespaces|.*_preload_libraries)$/.test(name) ? value || "''" : pg.escapeLiteral(value);
