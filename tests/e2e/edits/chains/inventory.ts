import { engineAt } from "../../../../src/docker/engine.ts";
import { type ClusterPlan, loginsOf } from "../../../../src/model/clusterPlan.ts";
import { labels } from "../../../../src/model/labels.ts";
import { withConnection } from "../../../../src/postgres/connections.ts";
import type { TestCluster } from "../../../support/cluster.ts";

/** Each query returns one line for each object. */
const onEachNode = [
  `select format('setting %s %s%s', name, reset_val, case when pending_restart then ' (pending)' end) from pg_settings
    where source <> 'client' and context <> 'internal' and name !~ '^(primary_|recovery_|restore_|transaction_|synchroni[sz]ed_standby|synchronous_standby)'`,
  "select concat_ws(' ', 'hba', type, database, user_name, address, netmask, auth_method, options) from pg_hba_file_rules",
];
const onEachPrimary = [
  "select format('role %s %s', rolname, to_jsonb(r) - 'oid') from pg_roles r",
  `select concat_ws(' ', 'role', pg_get_userbyid(member), 'in', pg_get_userbyid(roleid), admin_option, inherit_option, set_option)
     from pg_auth_members`,
  "select format('database %s owner %s', datname, pg_get_userbyid(datdba)) from pg_database",
  `select format('database %s grants %s to %s', datname, privilege_type, grantee::regrole) from pg_database, aclexplode(datacl)`,
  `select concat_ws(' ', 'slot', slot_name, plugin, database, failover) from pg_replication_slots where slot_type = 'logical'`,
  "select format('physical slots: %s', count(*)) from pg_replication_slots where slot_type = 'physical' and not temporary",
  "select format('quorum %s', substring(current_setting('synchronous_standby_names') from '^ANY \\d+'))",
  `select concat_ws(' ', 'subscription', subname, subenabled, array(select unnest(subpublications) order by 1)) from pg_subscription`,
];
const inEachDatabase = [
  "select format('extension %s ', extname) from pg_extension",
  "select format('publication %s %s', pubname, to_jsonb(p) - 'oid' - 'pubowner') from pg_publication p",
  "select concat_ws(' ', 'publication', pubname, tablename, attnames, rowfilter) from pg_publication_tables",
  `select format('role %s executes %s', pg_get_userbyid(grantee), p.oid::regprocedure) from pg_proc p, aclexplode(proacl)
    where grantee >= 16384 and pronamespace <> 'public'::regnamespace`,
  `select format('role %s has %s on %s', pg_get_userbyid(grantee), privilege_type, nspname) from pg_namespace, aclexplode(nspacl)
    where grantee >= 16384`,
];

/** Describes a cluster as lines of the form `where: what`, which do not depend on which node is the primary. */
export async function takeInventory(cluster: TestCluster): Promise<string[]> {
  const { plan } = cluster;
  const read = (where: string, node: string, queries: readonly string[], database?: string) =>
    withConnection(
      cluster.container(node),
      async (client) => {
        const { rows } = await client.query<[string]>({ text: queries.join(" union all "), rowMode: "array" });
        return rows.map(([line]) => `${where}: ${line}`);
      },
      database,
    );
  const lines = await listDockerObjects(plan);
  for (const { name } of plan.nodes) lines.push(...(await read(name, name, onEachNode)));
  for (const scope of plan.scopes) {
    const primary = await cluster.primary(scope.nodes);
    lines.push(...(await read(scope.name, primary, onEachPrimary)));
    const isSubscriber = plan.logical && scope.name !== plan.logical.publisher;
    const declared = isSubscriber ? [] : plan.databases.filter(({ remove }) => !remove).map(({ name }) => name);
    for (const database of new Set(["postgres", plan.database, ...declared]))
      lines.push(...(await read(`${scope.name}/${database}`, primary, inEachDatabase, database)));
  }
  return lines.filter((line) => !mayDiffer(plan, line)).sort();
}

async function listDockerObjects({ stack, hosts, subnet }: ClusterPlan): Promise<string[]> {
  const filters = { label: [`${labels.stack}=${stack}`] };
  const perHost = hosts.map(async ({ name = "docker", docker }) => {
    const engine = engineAt(docker);
    const lines = (await engine.listVolumes({ filters })).Volumes.map(({ Name }) => `volume ${Name}`);
    for (const { Name, IPAM } of await engine.listNetworks({ filters }))
      lines.push(`network ${Name} ${subnet ? IPAM?.Config?.[0]?.Subnet : ""}`);
    for (const { Id } of await engine.listContainers({ all: true, filters })) {
      const { Name, State, Config, HostConfig } = await engine.getContainer(Id).inspect();
      // Both 0 and -1 mean that there is no limit.
      const properties = {
        ...Config,
        ...HostConfig,
        CpuQuota: Math.max(0, HostConfig.CpuQuota!),
        Status: State.Status,
      };
      lines.push(
        ...Object.entries(properties).map(([key, value]) => `container ${Name} ${key} ${JSON.stringify(value)}`),
      );
    }
    return lines.map((line) => `${name}: ${line}`);
  });
  return (await Promise.all(perHost)).flat();
}

/** The list "What an edit leaves behind" of docs/reference/configuration.md. */
function mayDiffer(plan: ClusterPlan, line: string): boolean {
  const [where = "", kind, name = ""] = line.split(/:? /);
  const isIn = (list: readonly { readonly name: string }[]) => list.some((each) => each.name === name);
  const isOfCluster = /^(pg_|template|subscriber|(postgres|postgres_cluster|app|replicator|rewind|monitor|backup)$)/;
  switch (kind) {
    case "volume":
      return (
        /-(data|backups)$/.test(name) &&
        !plan.containers.some(({ host = "docker", volumeMount }) => host === where && volumeMount?.volume === name)
      );
    case "setting":
      return /^(max_slot_wal_keep_size|max_wal_size|postgres_cluster\.archive_queue_max|shared_preload_libraries|pgaudit\..*)$/.test(
        name,
      );
    case "role":
      if (name === "postgres_cluster_pool") return !plan.pooling;
      if (plan.logical && where.split("/")[0] !== plan.logical.publisher) return !isOfCluster.test(name);
      return !isOfCluster.test(name) && !isIn([...loginsOf(plan), ...plan.roles, ...plan.databases]);
    case "database":
      if (line.endsWith(" postgres_cluster_pool")) return !plan.pooling;
      return !isOfCluster.test(name) && !isIn(plan.databases);
    case "extension":
      return !plan.databases.some(
        (each) =>
          where.endsWith(`/${each.name}`) && [...each.extensions, ...(each.removedExtensions ?? [])].includes(name),
      );
    case "slot":
      return !isOfCluster.test(name) && !isIn(plan.slots);
    case "publication":
      return /^(s+|0)$/.test(name) && !isIn(plan.slots);
    default:
      return false;
  }
}
