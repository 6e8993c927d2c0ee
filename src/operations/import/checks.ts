import { posix } from "node:path";
import pg, { type Client } from "pg";
import { findDiskShortages } from "../../docker/diskNeeds.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { paths } from "../../model/paths.ts";
import { fromUserTables, isNotExtensionMember } from "../../replication/catalogQueries.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { createMissingRoles } from "../../replication/subscription.ts";
import { commandLine, shellQuote } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { isImportableRole, sourceOwnerOid } from "./privileges.ts";
import { asSuperuser, queryTarget, type Target } from "./target.ts";

/** Facts about the source database. */
export interface Source {
  /** In bytes. */
  readonly size: number;
  readonly isStandby: boolean;
  readonly extensions: readonly { readonly name: string; readonly schema: string }[];
  /** The roles that policies name or that have privileges in the database, and their members. */
  readonly roles: readonly SourceRole[];
  /** Event triggers, publications and subscriptions. They are not imported, since they would become active on the target. */
  readonly leftOut: readonly string[];
}

interface SourceRole {
  readonly name: string;
  /** The imported roles that this role is a member of. */
  readonly groups: readonly string[];
}

/** Includes roles that only own an object: on the target, they get privileges on it instead. */
const rolesQuery = `with recursive named as (
    select refobjid as oid from pg_shdepend where refclassid = 'pg_authid'::regclass
      and dbid = (select oid from pg_database where datname = current_database())
    union select setrole from pg_db_role_setting where setdatabase = (select oid from pg_database where datname = current_database())
    union select member from named join pg_auth_members on roleid = named.oid),
  chosen as (select r.oid, rolname from named join pg_roles r using (oid) where ${isImportableRole} and oid <> ${sourceOwnerOid})
  select rolname as name, (select coalesce(json_agg(g.rolname), '[]') from pg_auth_members join chosen g on g.oid = roleid where member = chosen.oid) as groups
    from chosen order by 1`;

const minServerVersionNum = 120_000;

const poolerAdvice =
  "Give the address of the server itself, which providers call the direct connection. If only a pooler is reachable, take a dump through it in session mode, never in transaction mode, and import the dump: pg_dump -Fc -f old.dump …";

export async function readSource(tools: ClientTools): Promise<Source> {
  // The client tools connect with `row_security=off`. If it is on, a connection pooler has dropped the startup options.
  const version = `select current_setting('server_version_num')::int as number, current_setting('row_security', true) = 'on' as pooled`;
  const server = await tools.row<{ number: number; pooled: boolean }>("source", version).catch((error: Error) => {
    throw error instanceof UserError ? new UserError(describeConnectionError(error.message)) : error;
  });
  if (server.pooled)
    throw new UserError(
      `The source address is a connection pooler, through which pg_dump would change the settings of your application's sessions. Nothing was changed.\n${poolerAdvice}`,
    );
  if (server.number < minServerVersionNum)
    throw new UserError(
      `The source is PostgreSQL ${Math.floor(server.number / 10_000)}. Only 12 and newer can be imported directly. For an older server, import a dump: pg_dump -Fc -f old.dump, and --from old.dump`,
    );
  const newest = await clientToolsVersion(tools);
  if (server.number >= (newest + 1) * 10_000 || (await needsNewerPgDump(tools)))
    throw new NewerSourceError(Math.floor(server.number / 10_000), newest);
  return tools.row<Source>(
    "source",
    `select pg_database_size(oid) as size, pg_is_in_recovery() as "isStandby",
       (select coalesce(json_agg(json_build_object('name', extname, 'schema', nspname) order by e.oid), '[]')
          from pg_extension e join pg_namespace n on n.oid = extnamespace where extname <> 'plpgsql') as extensions,
       (select coalesce(json_agg(r), '[]') from (${rolesQuery}) r) as roles,
       (select coalesce(json_agg(what), '[]') from (
          select 'event trigger ' || evtname from pg_event_trigger where not exists (select from pg_depend
             where classid = 'pg_event_trigger'::regclass and objid = pg_event_trigger.oid and deptype = 'e')
          union all select 'publication ' || pubname from pg_publication
          union all select 'subscription ' || subname from pg_subscription where subdbid = d.oid) x(what)) as "leftOut"
     from pg_database d where datname = current_database()`,
  );
}

/** Recent minor releases store a `pg_attver` column option, which an older pg_dump, even of a higher major, takes for a user's. */
async function needsNewerPgDump(tools: ClientTools): Promise<boolean> {
  const hasOption = await tools.text(
    "source",
    "select exists (select from pg_attribute where attoptions::text ~ 'pg_attver=')",
  );
  return hasOption === "t" && (await tools.run('grep -c pg_attver "$(command -v pg_dump)" || true')) === "0";
}

/** The major version of pg_dump, which is also the newest server version that it can dump. */
export const clientToolsVersion = async (tools: ClientTools): Promise<number> =>
  Number(/ (\d+)/.exec(await tools.run("pg_dump --version"))![1]);

/** The source is newer than the client tools. The message is shown only if newer tools cannot be built. */
export class NewerSourceError extends UserError {
  readonly version: number;

  /** `location`: of the data directory, if the source is a volume. */
  constructor(version: number, newest: number, location?: DataLocation) {
    super(describeNewerSource(version, newest, location));
    this.version = version;
  }
}

interface DataLocation {
  readonly volume: string;
  readonly folder: string;
}

/** Advises a plain dump: an older server can load its SQL, except for features that are new. */
function describeNewerSource(version: number, newest: number, location: DataLocation | undefined): string {
  const server = location ? "old-server" : "CONTAINER";
  const start = location && [
    `  docker run -d --name ${server} -v ${location.volume}:/old -e PGDATA=${posix.join("/old", location.folder)} postgres:${version}`,
    `  until docker exec ${server} pg_isready; do sleep 1; done`,
  ];
  return [
    `The source is PostgreSQL ${version}, which the available client programs (version ${newest}) cannot read. Nothing was changed.`,
    `Take a plain dump with the source's own pg_dump, and import that. The import then reports any features that ${newest} lacks, which you must remove first:`,
    ...(start ?? []),
    `  docker exec ${server} pg_dump -U USER --no-owner DATABASE > old.sql`,
    ...(location ? [`  docker rm -fv ${server}`] : []),
    `  ${commandLine("import")} … --from old.sql`,
  ].join("\n");
}

/** Adds advice to libpq's error from connecting to the source. */
export function describeConnectionError(libpqError: string): string {
  const reason = libpqError.replace(/\npassword retrieved from file .*/, "");
  const advice = /password|authentication/.test(reason)
    ? "Check the user and password. The password can also be given as PGPASSWORD."
    : /translate host name|refused|timeout|No route|unreachable/.test(reason)
      ? `The address must be reachable from the Docker host. Names of compose services resolve only in their own network: use 127.0.0.1 and the published port, or the address of the container:
  docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' CONTAINER
With Docker Desktop or Colima, 127.0.0.1 is their virtual machine: a server on this machine itself is at host.docker.internal. With rootless Docker, use this machine's address in its network.`
      : /startup parameter|command-line options/.test(reason)
        ? `The address is a connection pooler. ${poolerAdvice}`
        : "";
  return [`Cannot connect to the source. Nothing was changed. The error was:\n${reason}`, advice]
    .filter(Boolean)
    .join("\n");
}

/** Throws a UserError if the source user lacks the privilege to read a table or sequence. */
export async function requireReadableTables(tools: ClientTools): Promise<void> {
  const unreadable = await tools.rows<{ name: string; option: string }>(
    "source",
    `select distinct case when is_open then format('%I.%I', nspname, relname) else quote_ident(nspname) end as name,
        case when is_open then '--exclude-table' else '--exclude-schema' end as option
      from pg_class c join pg_namespace n on n.oid = relnamespace cross join has_schema_privilege(n.oid, 'usage') is_open
      where relkind in ('r', 'p', 'S') and nspname !~ '^pg_' and nspname <> 'information_schema' and not (is_open and has_table_privilege(c.oid, 'select'))
        and ${isNotExtensionMember} order by 2, 1`,
  );
  if (unreadable.length === 0) return;
  const shown = unreadable.slice(0, 20);
  throw new UserError(`The user in the --from address lacks the privilege to read ${shown.map(({ name }) => name).join(", ")}${unreadable.length > shown.length ? ", and more" : ""} on the source. Nothing was changed.
Use a role that can read them, such as their owner. If they are a provider's internal objects, import a dump that excludes them:
  pg_dump -Fc -f own.dump ${shown.map(({ name, option }) => `${option}=${shellQuote(name)}`).join(" ")} …`);
}

/** For a source that is a standby: throws a UserError if it has unlogged tables, whose rows only its primary has. */
export async function requireNoUnloggedTables(tools: ClientTools): Promise<void> {
  const unlogged = await tools.values(
    "source",
    `select format('%I.%I', nspname, relname) as name ${fromUserTables} and relpersistence = 'u' order by 1 limit 20`,
  );
  if (unlogged.length === 0) return;
  throw new UserError(`The source is a standby, which lacks the rows of unlogged tables: ${unlogged.join(", ")}. Nothing was changed.
Give the address of its primary. Or import a dump, in which they are empty: pg_dump -Fc -f old.dump --no-unlogged-table-data …`);
}

/** Adds advice if a recovery conflict may have ended one of the import's sessions, such as the one that holds the snapshot. */
export function withAdviceForStandby(error: unknown): unknown {
  if (!(error instanceof UserError && /conflict with recovery|snapshot|connection/.test(error.message))) return error;
  return new UserError(`${error.message}
The source is a standby, which ends sessions that conflict with recovery. Give the primary's address, or set \`max_standby_streaming_delay = -1\` on the standby for the duration of the import, which lets it lag. Then import again.`);
}

/** Creates the source's extensions as superuser, each in the same schema as on the source. */
export async function createExtensions(target: Target, { extensions }: Source): Promise<void> {
  await asSuperuser(target, async (client) => {
    const availableQuery = "select name, installed_version is not null as installed from pg_available_extensions";
    const isInstalled = new Map(
      (await client.query(availableQuery)).rows.map(({ name, installed }) => [name, installed]),
    );
    const missing = extensions.map(({ name }) => name).filter((name) => !isInstalled.has(name));
    if (missing.length > 0) throw missingExtensionsError(target, missing);
    for (const { name, schema } of extensions.filter((each) => !isInstalled.get(each.name))) {
      await ensureSchema(client, schema, target.owner);
      await client
        .query(`create extension if not exists ${pg.escapeIdentifier(name)} schema ${pg.escapeIdentifier(schema)}`)
        .catch((error: pg.DatabaseError) => {
          throw missingExtensionsError(target, [name], error.message);
        });
    }
  });
}

async function ensureSchema(client: Client, schema: string, owner: string): Promise<void> {
  const { rowCount } = await client.query("select from pg_namespace where nspname = $1", [schema]);
  if (rowCount === 0)
    await client.query(`create schema ${pg.escapeIdentifier(schema)} authorization ${pg.escapeIdentifier(owner)}`);
}

/** The stack file line that declares these extensions for the target database, in addition to those already declared. */
export function extensionsDeclaration({ plan, database }: Target, names: readonly string[]): string {
  const declared = plan.databases.find(({ name }) => name === database)?.extensions ?? [];
  const all = [...new Set([...declared, ...names])].join(", ");
  return `postgres-cluster:databases: [{ name: ${database}, extensions: [${all}] }]`;
}

/** `serverError`: why `create extension` failed, if the image has the extension's files. */
export function missingExtensionsError(target: Target, names: readonly string[], serverError?: string): UserError {
  const { plan } = target;
  const excludeAdvice = `
Debian has no packages for the in-house extensions of providers such as Supabase. If your application does not use them, import a dump without them, taken with pg_dump 17 or newer:
  pg_dump -Fc -f own.dump ${names.map((name) => `--exclude-extension=${shellQuote(name)}`).join(" ")} …`;
  return new UserError(`Cannot create the source's extensions ${names.join(", ")}: ${serverError ?? `not in the image of ${plan.stack}`}. Nothing was copied.
Declare them in ${stackConfigPath(plan.stack)}, run \`up\`, and import again:
  ${extensionsDeclaration(target, names)}${serverError ? "" : excludeAdvice}`);
}

/** Creates the source's missing roles, with their memberships and without login. Returns the names of the created roles. */
export async function createRoles(target: Target, roles: readonly SourceRole[]): Promise<readonly string[]> {
  return asSuperuser(target, async (client) => {
    const created = await createMissingRoles(
      client,
      roles.map(({ name }) => name),
    );
    for (const { name, groups } of roles.filter((each) => created.includes(each.name)))
      for (const group of groups.filter((each) => created.includes(each)))
        await client.query(`grant ${pg.escapeIdentifier(group)} to ${pg.escapeIdentifier(name)}`);
    return created;
  });
}

/** Throws a UserError unless each node's disk has space for a copy, and Docker's disk for the dump, which has no indexes. */
export async function requireDiskSpace(tools: ClientTools, { nodes }: Target, { size }: Source): Promise<void> {
  const indexes = await tools.text("source", "select sum(relpages) * 8192 from pg_class where relkind = 'i'");
  const shortages = await findDiskShortages([
    ...nodes.map((container) => ({ name: container.name, container, path: paths.dataVolume, bytes: size })),
    {
      name: "the temporary dump",
      container: tools.container,
      path: "/tmp",
      bytes: Math.max(0, size - Number(indexes)),
    },
  ]);
  if (shortages.length === 0) return;
  throw new UserError(
    `Not enough disk space. Nothing was copied. The source has ${formatBytes(size)}: ${shortages.join("; ")}.`,
  );
}

/**
 * Throws a UserError if the lock table is too small for the dry run, which creates and locks all objects in one transaction. A
 * server with a full lock table refuses new connections to every database.
 */
export async function requireLockCapacity(tools: ClientTools, target: Target): Promise<void> {
  const { needed } = await tools.row<{ needed: number }>(
    "source",
    `select (select count(*) + count(nullif(reltype, 0)) from pg_class where oid >= 16384 and relpersistence <> 't')
       + (select count(*) from pg_constraint where oid >= 16384 and contype in ('p', 'u', 'x', 'f')) as needed`,
  );
  const limits = `select current_setting('max_locks_per_transaction')::int as each,
    current_setting('max_connections')::int + current_setting('max_prepared_transactions')::int as sessions`;
  const { each, sessions } = (await queryTarget(target, limits, "postgres"))[0]!;
  if (needed <= each * sessions) return;
  const { stack } = target.plan;
  throw new UserError(`Creating the source's tables and indexes takes ${needed} locks, but the lock table of ${stack} holds only ${each * sessions}. Nothing was copied.
Add to the parameters in ${stackConfigPath(stack)}, run \`up\`, which restarts its nodes one at a time, and import again:
  postgres-cluster:parameters: { max_locks_per_transaction: ${Math.ceil((2 * needed) / sessions)} }`);
}
