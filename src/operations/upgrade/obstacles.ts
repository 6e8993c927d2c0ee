import { containerOf } from "../../docker/clusterContainers.ts";
import { type DiskSpace, readDiskSpace, reservedDiskBytes } from "../../docker/diskSpace.ts";
import { schema } from "../../features/upgrade/publish.ts";
import { type Side, slotPrefix } from "../../features/upgrade/sides.ts";
import { type ClusterPlan, containersWithRole } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { paths } from "../../model/paths.ts";
import { isUserDatabase } from "../../postgres/server.ts";
import { fromUserTables, replicaTriggers } from "../../replication/catalogQueries.ts";
import { subscriberSlotPrefix } from "../../replication/subscription.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { formatBytes, pluralize } from "../../util/units.ts";

/** What prevents a database from replicating, or breaks it afterwards. Each query returns `name`, and optionally SQL as `remedy`. */
const databaseChecks: readonly { readonly why: string; readonly query: string }[] = [
  replicaTriggers,
  {
    why: "subscriptions are not carried over; drop these, or end the import that created them",
    query: `select subname as name from pg_subscription join pg_database d on d.oid = subdbid
      where datname = current_database() and subname !~ '^(${schema}$|${subscriberSlotPrefix})'`,
  },
  {
    why: "logical replication does not support the objects of these extensions",
    query: "select extname as name from pg_extension where extname in ('timescaledb', 'citus')",
  },
  {
    why: "since version 18, PostgreSQL refuses updates of a published table whose replica identity has a generated column; identify its rows by a key without one",
    query: `select distinct c.oid::regclass::text as name, (select format('alter table %s replica identity default', c.oid::regclass)
          from pg_index where indrelid = c.oid and indisprimary and attnum <> all(indkey)) as remedy
      from pg_publication p, pg_get_publication_tables(pubname) published, pg_class c join pg_attribute on attrelid = c.oid and attgenerated <> ''
      where (pubupdate or pubdelete) and not to_jsonb(p) ? 'pubgencols'
        and (c.oid = published.relid or c.oid in (select relid from pg_partition_tree(published.relid)))
        and (relreplident = 'f' or exists (select from pg_index where indexrelid = pg_get_replica_identity_index(c.oid) and attnum = any(indkey)))`,
  },
  {
    // A validated check is created with its table, so PostgreSQL picks another name by itself.
    why: "since version 18, a column's `not null` takes the name of these constraints; rename them, also in your migrations",
    query: `select format('%I on %s', conname, conrelid::regclass) as name,
        format('alter table %s rename constraint %I to %I', conrelid::regclass, conname, regexp_replace(conname, 'not_null$', 'notnull')) as remedy
      from pg_constraint join pg_class c on c.oid = conrelid join pg_attribute on attrelid = conrelid and attnotnull
      where conname = format('%s_%s_not_null', relname, attname) and not (contype = 'c' and convalidated)
        and current_setting('server_version_num')::int < 180000`,
  },
];

/** Lists what prevents replication from this side, each with its remedy. */
export async function findObstacles(side: Side): Promise<readonly string[]> {
  const psql = side.container.commands.psql;
  const databases = await side.databases();
  const check = async (database: string, why: string, query: string) => {
    const rows = await side.rows<{ name: string; remedy?: string | null }>(query, database);
    const remedies = rows.flatMap(({ remedy }) => remedy ?? []);
    const command = remedies.length > 0 ? `\n    ${psqlCommand(psql, database, remedies)}` : "";
    return rows.length === 0 ? [] : [`${database}: ${why}: ${rows.map(({ name }) => name).join(", ")}${command}`];
  };
  const obstacles = [
    ...checkLimits(side.plan.stack, databases.length, (await side.rows<Limits>(limitsQuery))[0]!),
    ...(await check(
      "postgres",
      "this database belongs to the cluster and is not copied; move these tables to another database, or drop them",
      `select c.oid::regclass::text as name ${fromUserTables} and nspname <> 'postgres_cluster'`,
    )),
    ...(await check(
      "postgres",
      "these databases do not allow connections, so they cannot be copied",
      `select datname as name, format('alter database %I allow_connections true', datname) as remedy from pg_database where not datallowconn and ${isUserDatabase}`,
    )),
  ];
  for (const database of databases)
    for (const { why, query } of databaseChecks) obstacles.push(...(await check(database, why, query)));
  return obstacles;
}

interface Limits {
  readonly settings: Readonly<Record<string, number>>;
  /** The number of replication slots that are not the upgrade's. */
  readonly slots: number;
}

const limitsQuery = `select (select json_object_agg(name, setting::int) from pg_settings where name ~ '^max_' and vartype = 'integer') as settings,
  (select count(*)::int from pg_replication_slots where not starts_with(slot_name, '${slotPrefix}')) as slots`;

/** Each database needs a slot, a WAL sender and a worker on both sides. Without them, its subscription would wait forever. */
export function checkLimits(stack: string, databases: number, { settings, slots }: Limits): readonly string[] {
  const needed = {
    max_logical_replication_workers: databases,
    max_worker_processes: databases + 4,
    max_replication_slots: databases + slots + 1,
    max_wal_senders: databases + slots + 1,
  };
  const tooLow = Object.entries(needed).filter(([name, minimum]) => settings[name]! < minimum);
  if (tooLow.length === 0) return [];
  const lines = tooLow.map(([name, minimum]) => `${name}: ${minimum}`).join(", ");
  return [
    `to replicate ${pluralize(databases, "database")}, add to \`parameters\` in ${stackConfigPath(stack)}: ${lines}`,
  ];
}

/** The size of one Patroni cluster, in bytes. */
export interface ScopeSize {
  readonly scope: string;
  readonly data: number;
  /** The minimum that each of its servers uses. */
  readonly memory: number;
}

export async function readScopeSize(side: Side): Promise<ScopeSize> {
  const query = `select (select sum(pg_database_size(oid)) from pg_database)::float8 as data,
    pg_size_bytes(current_setting('shared_memory_size'))::float8 + 100e6 as memory`;
  return { scope: side.scope.name, ...(await side.rows<Omit<ScopeSize, "scope">>(query))[0]! };
}

/** The free disk space and memory of a host, in bytes. */
export interface HostResources {
  readonly host: string | undefined;
  readonly disk: Pick<DiskSpace, "size" | "free">;
  readonly memory: number;
}

export const readHostResources = (plan: ClusterPlan): Promise<readonly HostResources[]> =>
  Promise.all(
    containersWithRole(plan, "arbiter").map(async ({ name, host }) => {
      const container = containerOf(plan, name);
      const kilobytes = await container.run(["awk", "/^MemAvailable/ { print $2 }", "/proc/meminfo"]);
      return { host, disk: (await readDiskSpace(container, paths.etcd))!, memory: 1024 * Number(kilobytes) };
    }),
  );

/**
 * Estimates what the second set of nodes needs on one host. Disk space: each node's data and WAL, and a compressed dump; on the backup host
 * also a new backup, its WAL, and the copy for its restore test. A rehearsal needs no more than that.
 */
export function estimateResources(
  plan: ClusterPlan,
  sizes: readonly ScopeSize[],
  { host, disk, memory }: HostResources,
) {
  const sum = (values: readonly number[]) => values.reduce((all, each) => all + each, 0);
  const nodes = plan.nodes.filter((node) => node.host === host);
  const nodeSizes = nodes.map(({ scope }) => sizes.find((size) => size.scope === scope)!);
  const largest = Math.max(...sizes.map(({ data }) => data));
  const keepsBackups = containersWithRole(plan, "backup").some((each) => each.host === host);
  // `disk` is the one with Docker's volumes, which a `storage.folder` need not be on.
  const inVolumes = nodeSizes.filter((_, index) => !nodes[index]!.dataFolder);
  const needed =
    sum(inVolumes.map(({ data }) => data + Math.min(data, 2 ** 30))) +
    largest * (keepsBackups ? 2.5 : Math.sign(nodes.length) / 2);
  const minimum = sum(nodeSizes.map((size) => size.memory));
  const maximum = sum(nodes.map(({ resources }) => resources.memory));
  const where = host ? ` on host ${host}` : "";
  const reserve = reservedDiskBytes(disk.size);
  return {
    costs: [
      `disk${where}: up to ${formatBytes(needed)} more, of ${formatBytes(disk.free)} that are free`,
      `memory${where}: ${formatBytes(minimum)} to ${formatBytes(maximum)} more, of ${formatBytes(memory)} that are available`,
    ],
    obstacles: [
      ...(needed + reserve > disk.free
        ? [
            `not enough disk space${where}: free ${formatBytes(needed + reserve - disk.free)} where Docker keeps its volumes`,
          ]
        : []),
      ...(minimum > memory
        ? [
            `not enough memory${where}: ${formatBytes(minimum - memory)} more are needed; lower \`shared_buffers\` during the upgrade`,
          ]
        : []),
    ],
  };
}
