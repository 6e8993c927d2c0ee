import { hostname } from "node:os";
import { containerOf, findUnreachableHosts } from "../docker/clusterContainers.ts";
import { type Container, ignoreNotRunning, ignoreUnreachableHost } from "../docker/container.ts";
import { type ClusterPlan, containersWithRole } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { commandLine } from "../util/commandLine.ts";
import { runCommand } from "../util/subprocess.ts";
import { formatMinute } from "../util/units.ts";
import type { RecordedResource } from "./state.ts";
import { withoutResources } from "./unreachableHosts.ts";

/** A cluster's part of Pulumi's state, with its secrets in plain text. Each arbiter's volume has one, for `adopt`: see ADR 0098. */
export interface StateCopy {
  /** The copy with the highest revision counts. */
  readonly revision: number;
  readonly machine: string;
  readonly savedAt: number;
  /** The URN of the PostgresCluster. */
  readonly cluster: string;
  readonly resources: readonly RecordedResource[];
}

/** An in-place restore empties this volume, except for hidden files. */
const file = `${paths.etcd}/.pulumi-state.json`;

async function findArbiters(plan: ClusterPlan): Promise<Container[]> {
  const unreachable = await findUnreachableHosts(plan);
  return containersWithRole(plan, "arbiter").flatMap(({ name, host }) =>
    unreachable.has(host) ? [] : containerOf(plan, name),
  );
}

export async function readStateCopy(plan: ClusterPlan): Promise<StateCopy | undefined> {
  const reads = (await findArbiters(plan)).map((each) => each.readFile(file).catch(ignoreUnreachableHost));
  const copies: StateCopy[] = (await Promise.all(reads)).flatMap((text) => (text ? JSON.parse(text) : []));
  return copies.toSorted((a, b) => b.revision - a.revision)[0];
}

/** The stack's current resources, with their secrets. */
export async function exportResources(stack: string, cwd = process.cwd()): Promise<readonly RecordedResource[]> {
  const args = ["stack", "export", "--show-secrets", "--non-interactive", "--stack", stack];
  return JSON.parse(await runCommand("pulumi", args, { cwd })).deployment.resources ?? [];
}

/** `name`: that of the PostgresCluster. An arbiter that is down keeps its previous copy. */
export async function saveStateCopy(
  plan: ClusterPlan,
  name: string,
  state: readonly RecordedResource[],
): Promise<void> {
  const cluster = state.find(({ urn }) => urn.endsWith(`postgres-cluster:index:PostgresCluster::${name}`))?.urn;
  if (!cluster) return;
  const [arbiters, previous] = await Promise.all([findArbiters(plan), readStateCopy(plan)]);
  const revision = (previous?.revision ?? 0) + 1;
  const copy: StateCopy = {
    revision,
    machine: hostname(),
    savedAt: Date.now(),
    cluster,
    resources: selectCluster(state, cluster),
  };
  const text = JSON.stringify(copy);
  // A connection that breaks looks like the end of the input.
  const write = `umask 077; cat > ${file}.new; [ $(wc -c < ${file}.new) = ${Buffer.byteLength(text)} ]; sync ${file}.new; mv ${file}.new ${file}; sync ${paths.etcd}`;
  await Promise.all(arbiters.map((each) => each.run(["sh", "-ec", write], text).catch(ignoreNotRunning)));
}

/** The URNs of a resource and its descendants. In a state, parents precede their children. */
export function subtreeOf(state: readonly RecordedResource[], root: string): Set<string> {
  const urns = new Set([root]);
  for (const { urn, parent } of state) if (urns.has(parent!)) urns.add(urn);
  return urns;
}

/** A cluster's resources, their providers, and the names of their ancestors. A program's other resources may have other secrets. */
export function selectCluster(state: readonly RecordedResource[], cluster: string): readonly RecordedResource[] {
  const whole = subtreeOf(state, cluster);
  const ancestors = new Set<string | undefined>();
  for (const { urn, parent, provider } of state.toReversed()) {
    if (whole.has(urn) && provider) whole.add(provider.slice(0, provider.lastIndexOf("::")));
    if (whole.has(urn) || ancestors.has(urn)) ancestors.add(parent);
  }
  const others = new Set(state.map(({ urn }) => urn).filter((urn) => !whole.has(urn) && !ancestors.has(urn)));
  return withoutResources(state, others).map((each) =>
    whole.has(each.urn) ? each : { urn: each.urn, type: each.type, ...(each.parent && { parent: each.parent }) },
  );
}

// Each adoption appends a new token to the ids of the hooks. An id has no meaning for a hook, and stays in the state for good.
const adoptionSuffix = /-adopted-\w+$/;

export const withAdoption = (resources: readonly RecordedResource[], token: string): RecordedResource[] =>
  resources.map((each) =>
    each.type === "command:local:Command"
      ? { ...each, id: `${each.id!.replace(adoptionSuffix, "")}-adopted-${token}` }
      : each,
  );

/** Returns a refusal if another state has adopted the cluster after this one. */
export async function describeLaterAdoption(
  plan: ClusterPlan,
  state: readonly RecordedResource[],
): Promise<string | undefined> {
  const copy = await readStateCopy(plan);
  const [suffix] = copy?.resources.flatMap(({ id = "" }) => adoptionSuffix.exec(id) ?? []) ?? [];
  if (!copy || !suffix || state.some(({ id }) => id?.endsWith(suffix))) return undefined;
  return `Another checkout has adopted ${plan.stack}, and last worked on it at ${formatMinute(copy.savedAt)}, on ${copy.machine}. This checkout could undo its changes.
Pull those changes from version control, then take the cluster over: ${commandLine("adopt")} --stack ${plan.stack}`;
}
