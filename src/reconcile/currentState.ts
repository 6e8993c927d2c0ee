import type { Declared } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { Connections } from "../postgres/connections.ts";
import { Patroni } from "../postgres/patroni.ts";
import { formatBytes } from "../util/units.ts";
import { asYaml } from "../util/yaml.ts";

/** Replaces the last applied settings with Patroni's current ones, which a failed `up` may have changed. */
export async function withCurrentSettings(applied: Declared): Promise<Declared> {
  const scopes = applied.plan.scopes.map(async (scope) => {
    const response = await new Patroni(applied.plan, scope).requestAny("GET", "/config");
    return response?.status === 200 ? { ...scope, settings: asYaml(JSON.parse(response.body)) } : scope;
  });
  return { ...applied, plan: { ...applied.plan, scopes: await Promise.all(scopes) } };
}

/** `archive` is null on a node of an earlier release. */
const sizeQuery = `select sum(pg_database_size(oid))::float8 as bytes,
    format('max_slot_wal_keep_size %s, max_wal_size %s', current_setting('max_slot_wal_keep_size'), current_setting('max_wal_size')) as wal,
    ', archive queue ' || replace(pg_size_pretty(current_setting('postgres_cluster.archive_queue_max', true)::int8), ' ', '') ||
      ', archiving processes ' || current_setting('postgres_cluster.archive_processes', true) as archive
  from pg_database`;

/** For a preview: names each scope's primary, which restarts last, its size, which a base backup has to read, and its limits. */
export async function describePrimaries(plan: ClusterPlan, connections: Connections): Promise<readonly string[]> {
  const lines = plan.scopes.map(async (scope) => {
    const patroni = new Patroni(plan, scope);
    const primary = await patroni.leader();
    const response =
      primary && (await connections.useIfUp(patroni.container(primary.name), (client) => client.query(sizeQuery)));
    if (!response) return [`${scope.name} has no primary`];
    const { bytes, wal, archive } = response.rows[0];
    return [
      `${primary!.name} is the primary, with ${formatBytes(bytes)}`,
      `limits on ${primary!.name}: ${wal}${(plan.backups && archive) ?? ""}`,
    ];
  });
  return (await Promise.all(lines)).flat();
}
