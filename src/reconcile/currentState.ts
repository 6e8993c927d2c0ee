import { findHost } from "../model/addresses.ts";
import type { Change, Declared } from "../model/change.ts";
import { change } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { DeployedCluster } from "../plan/changes/compareDeployed.ts";
import type { Connections } from "../postgres/connections.ts";
import { Patroni, pendingChanges } from "../postgres/patroni.ts";
import type { ClusterRecord } from "../runtime/clusterRecord.ts";
import { formatBytes } from "../util/units.ts";
import { asYaml } from "../util/yaml.ts";
import { readDeployedContainers } from "./deployedContainers.ts";
import { listPendingRestarts } from "./rollingRestart.ts";

/** Reads what `plan` has to be compared with. */
export async function readDeployedCluster(record: ClusterRecord, plan: ClusterPlan): Promise<DeployedCluster> {
  const [applied, unfinished, containers, pendingRestarts] = await Promise.all([
    withCurrentSettings(record),
    Promise.all((record.unfinished ?? []).map(withCurrentSettings)),
    readDeployedContainers(plan),
    record.unfinished?.length ? readPendingRestarts(plan) : [],
  ]);
  return { applied, unfinished, containers, pendingRestarts };
}

async function readPendingRestarts(plan: ClusterPlan): Promise<Change[]> {
  const members = await Promise.all(plan.scopes.map((scope) => listPendingRestarts(new Patroni(plan, scope))));
  return members.flat().flatMap((member) => change("restart", pendingChanges(member), [member.name]));
}

/** The last applied plan, with its nodes where they are now: an unfinished `up` may have added or moved the current primary. */
export function locateNodes({ applied, unfinished, containers }: DeployedCluster): ClusterPlan {
  const { plan } = applied;
  const placed = unfinished
    .flatMap((each) => each.plan.nodes)
    .filter((node) => findHost(plan.hosts, node.host) && plan.scopes.some(({ name }) => name === node.scope))
    .filter((node) => containers.some(({ name, host }) => name === node.name && host === node.host));
  const nodes = [...new Map([...plan.nodes, ...placed].map((node) => [node.name, node])).values()];
  const namesIn = (scope: string) => nodes.filter((node) => node.scope === scope).map(({ name }) => name);
  return {
    ...plan,
    nodes,
    containers: [...nodes, ...plan.containers.filter(({ role }) => role !== "node")],
    scopes: plan.scopes.map((scope) => ({ ...scope, nodes: namesIn(scope.name) })),
  };
}

/** Replaces the last applied settings with Patroni's current ones, which a failed `up` may have changed. */
async function withCurrentSettings(applied: Declared): Promise<Declared> {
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
    if (primary && !scope.nodes.includes(primary.name)) return [`${primary.name} is the primary, but is being removed`];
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
