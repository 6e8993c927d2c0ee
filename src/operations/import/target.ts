import { randomBytes } from "node:crypto";
import pg, { type Client, type QueryResultRow } from "pg";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { type ClusterPlan, clientScope } from "../../model/clusterPlan.ts";
import { internalHostName, paths } from "../../model/paths.ts";
import type { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { scramVerifier } from "../../postgres/scram.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { commandLine, psqlCommand } from "../../util/commandLine.ts";
import type { Progress } from "../../util/progress.ts";
import { UserError } from "../../util/userError.ts";

/** The database of the cluster that an import writes to. */
export interface Target {
  readonly plan: ClusterPlan;
  /** The primary's container, and the node's name. */
  readonly container: Container;
  readonly node: string;
  /** The containers of all nodes that can become primary. */
  readonly nodes: readonly Container[];
  readonly image: string;
  readonly connections: Connections;
  readonly database: string;
  /** The role that will own all imported objects. */
  readonly owner: string;
  /** Whether the database did not exist when the command started. */
  readonly isNew: boolean;
}

/** What the steps of one run work with. */
export interface ImportContext {
  readonly tools: ClientTools;
  readonly target: Target;
  readonly jobs: number;
  readonly progress: Progress;
}

/**
 * The role that restores the dump and owns the subscription. It is no superuser, because imported objects can run code.
 * During the initial copy, its comment names the target database, so that the next run recognizes an interrupted copy. That
 * database is read-only for other roles until the import is complete, so removing a partial copy never removes their data.
 */
export const importerRole = "postgres_cluster_import";

export const asSuperuser = <T>(
  { connections, container, database }: Target,
  work: (client: Client) => Promise<T>,
  inDatabase = database,
): Promise<T> => connections.use(container, work, inDatabase);

/** Runs one statement as superuser, by default in the target database, and returns its rows. */
export const queryTarget = <Row extends QueryResultRow>(
  target: Target,
  sql: string,
  database?: string,
  values?: unknown[],
): Promise<Row[]> => asSuperuser(target, async (client) => (await client.query<Row>(sql, values)).rows, database);

/** Locates `database` on the current primary. The database need not exist. */
export async function findTarget(plan: ClusterPlan, connections: Connections, database: string): Promise<Target> {
  const scope = clientScope(plan);
  const primary = await new Patroni(plan, scope).leader();
  if (!primary)
    throw new UserError(`${plan.stack} has no primary at the moment: ${commandLine("status")} --stack ${plan.stack}`);
  const container = containerOf(plan, primary.name);
  const existing = await connections.use(container, async (client) => {
    const owner = "select pg_get_userbyid(datdba) as owner from pg_database where datname = $1";
    return (await client.query(owner, [database])).rows[0];
  });
  const image = (await container.inspect())!.Config.Image;
  const owner: string = existing?.owner ?? plan.owner;
  const nodes = scope.nodes.map((each) => containerOf(plan, each));
  return { plan, container, node: primary.name, nodes, image, connections, database, owner, isNew: !existing };
}

/** The user-created objects of the database, whatever their owner. `pg_shdepend` alone would miss those of the superuser. */
const userObjectsQuery = `select pg_describe_object(classid, objid, 0) as what, case when not rolsuper then rolname end as owner,
    format('drop %s if exists %s cascade', case classid when 'pg_proc'::regclass then 'routine' else type end, identity) as removal
  from (select classid, objid, refobjid as owner from pg_shdepend where deptype = 'o' and refclassid = 'pg_authid'::regclass
      and dbid = (select oid from pg_database where datname = current_database())
    union select 'pg_class'::regclass, oid, relowner from pg_class where relkind in ('r', 'p', 'v', 'm', 'f', 'S')
    union select 'pg_proc'::regclass, oid, proowner from pg_proc) things
  join pg_roles r on r.oid = things.owner cross join pg_identify_object(classid, objid, 0)
  where objid >= 16384 and not exists (select from pg_depend d
    where (d.classid, d.objid, d.objsubid) = (things.classid, things.objid, 0) and (deptype in ('e', 'i') or deptype = 'a' and type = 'sequence'))
  order by classid <> 'pg_class'::regclass, 1`;

/** Throws a UserError if the database has user-created objects. The caller first removes those of an interrupted copy. */
export async function requireEmptyDatabase(target: Target): Promise<void> {
  const { plan, database } = target;
  const rows = await queryTarget<{ what: string; owner: string | null; removal: string }>(target, userObjectsQuery);
  if (rows.length === 0) return;
  const shown = rows.slice(0, 5).map(({ what }) => what);
  const names = [...shown, ...(rows.length > 5 ? [`${rows.length - 5} more`] : [])].join(", ");
  const owners = [...new Set(rows.flatMap(({ owner }) => (owner === null ? [] : [pg.escapeIdentifier(owner)])))];
  const removals = [
    ...(owners.length > 0 ? [`drop owned by ${owners.join(", ")} cascade`] : []),
    ...rows.filter(({ owner }) => owner === null).map(({ removal }) => removal),
  ];
  throw new UserError(`Database ${database} of ${plan.stack} is not empty: it has ${names}. Nothing was changed.
An import never overwrites existing objects. To import into a separate database, add: --into NAME
To drop the existing objects instead: ${psqlCommand(target.container.commands.psql, database, removals)}`);
}

/** The database whose initial copy was started and has not been completed. The cluster has one such mark: the importer role's comment. */
export async function findUnfinishedCopy(target: Target): Promise<string | undefined> {
  const query =
    "select datname from pg_roles r join pg_database on datname = shobj_description(r.oid, 'pg_authid') where rolname = $1";
  return (await queryTarget(target, query, "postgres", [importerRole]))[0]?.datname;
}

/** Allows one import per cluster at a time. The advisory lock is held by a session that ends with this process. */
export async function withImportLock<T>(target: Target, work: () => Promise<T>): Promise<T> {
  const lockAndRun = async (client: Client) => {
    const { rows } = await client.query("select pg_try_advisory_lock(hashtext('postgres_cluster_import')) as free");
    if (!rows[0].free) throw new UserError(`Another import into ${target.plan.stack} is already running.`);
    return work();
  };
  return asSuperuser(target, lockAndRun, "postgres");
}

/**
 * Creates the importer role, or resets its password. The client tools then reach the primary as that role, as `service=target`.
 * `beginsCopy`: marks all contents of the database as a partial copy, until `dropImporter` or `markCopyComplete` clears the mark.
 */
export async function createImporter(tools: ClientTools, target: Target, beginsCopy: boolean): Promise<void> {
  const { plan, container, node, database, owner } = target;
  const password = randomBytes(24).toString("base64url");
  const configureRole = async (client: Client) => {
    const { rowCount } = await client.query("select from pg_roles where rolname = $1", [importerRole]);
    await client.query(`${rowCount ? "" : `create role ${importerRole};`}
      alter role ${importerRole} login bypassrls password ${pg.escapeLiteral(scramVerifier(password))};
      alter role ${importerRole} set wal_compression = lz4;
      alter role ${importerRole} set idle_session_timeout = 0;
      alter role ${importerRole} set transaction_timeout = 0;
      alter role ${importerRole} set temp_file_limit = -1;
      alter role ${importerRole} set default_transaction_read_only = off;
      ${beginsCopy ? `alter database ${pg.escapeIdentifier(database)} set default_transaction_read_only = on;` : ""}
      comment on role ${importerRole} is ${beginsCopy ? pg.escapeLiteral(database) : "null"};
      grant ${pg.escapeIdentifier(owner)} to ${importerRole}`);
  };
  await asSuperuser(target, configureRole, "postgres");
  const address = (await container.inspect())!.NetworkSettings.Networks[plan.network]!.IPAddress;
  const conninfo = {
    host: internalHostName(node),
    hostaddr: address,
    port: "5432",
    dbname: database,
    user: importerRole,
    password,
    sslmode: "verify-full",
    // The import waits for the standbys once, at its end: see `dropImporter`.
    options: "-c synchronous_commit=local",
  };
  await tools.define("target", conninfo, { sslrootcert: await container.run(["cat", paths.ca]) });
}

/**
 * Makes the target writable and drops the importer role, unless the role owns another database's subscription. The last commit
 * waits for the synchronous standbys like an application's, so they also have everything that the import wrote before.
 */
export async function dropImporter(target: Target): Promise<void> {
  const ownedSubscriptions = `select from pg_subscription where subowner = (select oid from pg_roles where rolname = '${importerRole}')`;
  const drop = async (client: Client) => {
    if ((await client.query(ownedSubscriptions)).rowCount === 0)
      await client.query(`drop role if exists ${importerRole}`);
    else await client.query(`comment on role ${importerRole} is null`);
  };
  await openForWrites(target);
  await queryTarget(target, revokeFromImporterSql);
  await asSuperuser(target, drop, "postgres");
}

/** Revokes what `grantConfigTables` has granted. */
export const revokeFromImporterSql = `do $$ begin drop owned by ${importerRole}; exception when undefined_object then null; end $$`;

/** The statement that makes a database writable again. */
export const reopenSql = (database: string): string =>
  `alter database ${pg.escapeIdentifier(database)} reset default_transaction_read_only`;

export async function openForWrites(target: Target): Promise<void> {
  await queryTarget(target, reopenSql(target.database), "postgres");
}

/** Ends the initial copy of an online migration. The importer role stays, because it owns the subscription. */
export async function markCopyComplete(target: Target): Promise<void> {
  await queryTarget(target, `comment on role ${importerRole} is null`, "postgres");
}
