import { etcdctl } from "../../cluster/etcdMembers.ts";
import { provideDataVolume } from "../../cluster/nodes/dataFolder.ts";
import { pickNewestNodes, surveyVolumes } from "../../cluster/nodes/volumes.ts";
import { containerOf, engineOf } from "../../docker/clusterContainers.ts";
import { type Container, ignoreNotRunning } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import {
  type ClusterPlan,
  type ContainerPlan,
  containersWithRole,
  dockerCommand,
  type NodePlan,
} from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { siteOf } from "../../model/sites.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { say } from "../../util/progress.ts";

/** The program in the image that moves data directories on the volumes. */
const swapProgram = ["python3", "/usr/local/lib/postgres-cluster/exchange.py"];

/** Reads each scope's primary and its timeline; undefined for a scope without a primary. */
export function readPrimaries(plan: ClusterPlan) {
  return Promise.all(
    plan.scopes.map(async (scope) => {
      const leader = await new Patroni(plan, scope).leader();
      return leader && { name: leader.name, timeline: leader.timeline };
    }),
  );
}

export type Primaries = Awaited<ReturnType<typeof readPrimaries>>;

/** Chooses the node of each scope that receives the restored data and keeps its old data aside. The other nodes clone that node. */
export async function chooseSeedNodes(plan: ClusterPlan, image: string, primaries: Primaries): Promise<string[]> {
  if (primaries.every((leader) => leader !== undefined)) return primaries.map(({ name }) => name);
  const surveys = await onEachHost(plan, "survey", image, (job) => surveyVolumes(job));
  const newest = pickNewestNodes(Object.assign({}, ...surveys), plan.nodes);
  return plan.scopes.map(({ name, nodes }, index) => primaries[index]?.name ?? newest.get(name) ?? nodes[0]!);
}

/** Removes restored data that was never swapped in. Returns those of `resumable` that keep a partial copy for the next attempt. */
export async function discardRestored(
  plan: ClusterPlan,
  image: string,
  resumable: readonly string[] = [],
): Promise<string[]> {
  const kept = await onEachHost(plan, "discard", image, (job) => job.run([...swapProgram, "discard", ...resumable]));
  return kept.flatMap((output) => output.split("\n")).filter(Boolean);
}

/**
 * Runs `work` in a job on each host that has volumes of the cluster. The job mounts that host's existing volumes: the nodes' below
 * /volumes, and the arbiter's at its usual path. Missing volumes are not mounted, or Docker would create them.
 */
async function onEachHost<T>(
  plan: ClusterPlan,
  purpose: string,
  image: string,
  work: (job: JobContainer, nodes: readonly NodePlan[], host: string | undefined) => Promise<T>,
): Promise<readonly T[]> {
  const results = plan.hosts.map(async (host) => {
    const engine = engineOf(plan, host.name);
    // A folder may have data although its volume is gone, and the next `up` would adopt that data.
    for (const node of plan.nodes.filter((each) => each.dataFolder && each.host === host.name))
      await provideDataVolume({ engine, stack: plan.stack, image }, node);
    const { Volumes } = await engine.listVolumes();
    const containersOnHost = plan.containers.filter((each) => each.host === host.name);
    const mounts = containersOnHost.flatMap(({ name, role, volumeMount }) => {
      const exists = volumeMount && Volumes.some(({ Name }) => Name === volumeMount.volume);
      if (!exists || role === "backup") return [];
      return [[role === "node" ? `/volumes/${name}` : volumeMount.path, volumeMount.volume] as const];
    });
    const nodes = plan.nodes.filter(({ name }) => mounts.some(([path]) => path === `/volumes/${name}`));
    if (mounts.length === 0) return [];
    const jobOptions = { stack: plan.stack, purpose, image, volumes: Object.fromEntries(mounts) };
    await using job = await JobContainer.start(jobOptions, engine);
    return [await work(job, nodes, host.name)];
  });
  return (await Promise.all(results)).flat();
}

/**
 * Stops the cluster, and swaps the restored data with the current data in one step. After an interruption before that step, `up` starts the
 * cluster as it was; after that step, the restored cluster.
 */
export async function swapData(plan: ClusterPlan, image: string, seedNodes: readonly string[]): Promise<void> {
  say("Stopping the cluster.");
  const isSeed = ({ name }: { readonly name: string }) => seedNodes.includes(name);
  // Primaries stop after their standbys, so that no failover happens, and archive their last WAL as they stop. After that the backup
  // container is stopped too, because its state describes the old data.
  const stopAll = (containers: readonly ContainerPlan[]) =>
    Promise.all(containers.map(({ name }) => stop(containerOf(plan, name))));
  await stopAll(plan.nodes.filter((node) => !isSeed(node)));
  await stopAll(plan.nodes.filter(isSeed));
  const emptied = await deleteEtcdKeys(plan);
  await stopAll(plan.containers.filter(({ role }) => role === "arbiter" || role === "backup"));
  const asideName = `before-${new Date().toISOString().slice(0, 19).replaceAll(":", "-")}`;
  // On all hosts before any swap, so that the restored data never starts beside old data after an interruption.
  await onEachHost(plan, "clear", image, async (job, nodes, host) => {
    // The arbiter must not remember anything about the old data.
    const files = emptied.some((arbiter) => arbiter.host === host) ? "!(data|address)" : "*";
    await job.run(["bash", "-O", "extglob", "-ec", `rm -rf ${paths.etcd}/${files}; sync --file-system ${paths.etcd}`]);
    // The other nodes re-clone the restored one. On a new machine they have no volume yet.
    for (const { name } of nodes.filter((node) => !isSeed(node))) await job.run([...swapProgram, "remove", name]);
  });
  const kept = await onEachHost(plan, "exchange", image, async (job, nodes) => {
    const swapped: string[] = [];
    for (const { name } of nodes.filter(isSeed)) {
      if ((await job.run([...swapProgram, "swap", name, asideName])) !== "") swapped.push(name);
    }
    return swapped;
  });
  for (const node of kept.flat()) {
    say(`${node}: the previous data is kept in ${paths.dataVolume}/${asideName}. To delete it:`);
    say(`  ${dockerCommand(plan, "exec", node)} rm -r ${paths.dataVolume}/${asideName}`);
  }
}

/**
 * Deletes all keys of each etcd that has several members, all of them healthy, and returns those members. Deleting their files instead
 * is not atomic: after an interruption, the emptied members would form a new cluster, which the others could never join.
 */
async function deleteEtcdKeys(plan: ClusterPlan): Promise<ContainerPlan[]> {
  const deleteThrough = async ({ name }: ContainerPlan) => {
    const result = await containerOf(plan, name)
      .exec([...etcdctl, "del", "--from-key", ""])
      .catch(ignoreNotRunning);
    return result?.exitCode === 0;
  };
  const emptied: ContainerPlan[] = [];
  for (const members of Map.groupBy(containersWithRole(plan, "arbiter"), (each) => siteOf(plan, each)).values()) {
    if (members.length > 1 && (await Promise.all(members.map(deleteThrough))).every(Boolean)) emptied.push(...members);
  }
  return emptied;
}

async function stop(container: Container): Promise<void> {
  const state = (await container.inspect())?.State;
  if (state?.Paused) await container.handle.unpause();
  if (state?.Running) await container.handle.stop();
}
