import { prepareNodeRemoval } from "../cluster/nodes/removeNode.ts";
import { awaitReplayed, membersSeenBy, switchOver } from "../cluster/nodes/switchover.ts";
import type { Container } from "../docker/container.ts";
import type { ClusterPlan, NodePlan } from "../model/clusterPlan.ts";
import { changesEtcdPorts, needsFullStop } from "../plan/containerShapes.ts";
import { withConnection } from "../postgres/connections.ts";
import type { Member } from "../postgres/patroni.ts";
import { isRunningPrimary, isServing, requestPatroni } from "../postgres/patroni.ts";
import { RecoveryWatch } from "../postgres/recoveryWatch.ts";
import { untilOrTimeout } from "../util/until.ts";
import { type DeployedContainer, isNode, stopDeployed } from "./deployedContainers.ts";

interface Update {
  /** Without the nodes on unreachable hosts. */
  readonly plan: ClusterPlan;
  readonly deployed: readonly DeployedContainer[];
  /** The names of the containers that Pulumi will replace. */
  readonly replaced: readonly string[];
  readonly isPartial: boolean;
  readonly say: (line: string) => void;
}

interface PreparedNodes {
  /** The nodes that serve nobody: new, stopped, not streaming, or no longer reachable at their declared ports. */
  readonly earlyNodes: string[];
  /** For each standby that was stopped with its primary: that primary, which may have later commits and so must start first. */
  readonly startAfter: Map<string, string>;
}

/**
 * New config files send clients and standbys to the declared nodes at their declared addresses. So this first moves each
 * primary away from a node that is removed or gets another address. Where no other node can take over, it stops the nodes in order.
 */
export async function prepareNodes(update: Update): Promise<PreparedNodes> {
  const { plan, deployed, replaced, isPartial, say } = update;
  const running = deployed.filter((each) => isNode(each) && each.isRunning);
  const plannedOf = ({ name }: DeployedContainer) => plan.nodes.find((node) => node.name === name);
  const missing = plan.nodes.filter(({ name }) => !running.some((each) => each.name === name));
  const prepared: PreparedNodes = { earlyNodes: missing.map(({ name }) => name), startAfter: new Map() };

  for (const old of running.filter((each) => !plannedOf(each)))
    await prepareNodeRemoval(old.container, old.name, plan, say);
  const isFullStop = !isPartial && needsFullStop(deployed, plan);
  if (isFullStop) {
    say("Stopping the cluster, to replace its containers. If this is interrupted, run `up` again.");
    const endpoints = deployed.filter((each) => !isNode(each) && /^(proxy|pool)/.test(each.name));
    // Pulumi would not start one that it does not replace.
    await Promise.all(endpoints.filter(({ name }) => replaced.includes(name)).map(stopDeployed));
  }

  for (const scope of plan.scopes.filter(({ nodes }) => nodes.some((name) => replaced.includes(name)))) {
    const nodes = running.filter(({ name }) => scope.nodes.includes(name));
    const views = await Promise.all(nodes.map(({ container }) => membersSeenBy(container)));
    const index = views.findIndex((members, at) => members.find(isRunningPrimary)?.name === nodes[at]!.name);
    if (index < 0) continue;
    const [primary, members] = [nodes[index]!, views[index]!];
    const hasNewPorts = (old: DeployedContainer) => !isPartial && getsOtherPorts(old, plannedOf(old)!);
    const staysPut = (old: DeployedContainer) => old.host === plannedOf(old)!.host && !hasNewPorts(old);
    const serves = (old: DeployedContainer, view: readonly Member[]) =>
      view.some((each) => each.name === old.name && isServing(each));
    const successor = nodes.find((each) => staysPut(each) && serves(each, members));

    if (isFullStop || (hasNewPorts(primary) && !successor)) {
      const standbys = running.filter(
        (each) =>
          each !== primary &&
          (plannedOf(each) ? nodes.includes(each) && replaced.includes(each.name) : serves(each, members)),
      );
      await stopInOrder(primary, standbys, say);
      prepared.earlyNodes.push(...scope.nodes);
      // In mode quorum, and with a new etcd, the election itself finds the node with every commit, and needs the others for that.
      if (plan.mode === "async" && !changesEtcdPorts(deployed, plan) && primary.host === plannedOf(primary)!.host)
        for (const name of scope.nodes.filter((each) => each !== primary.name))
          prepared.startAfter.set(name, primary.name);
      continue;
    }
    if (!staysPut(primary) && successor) {
      const promoted = await switchOver(primary.container, primary.name, successor.name, say);
      say(`${primary.name} gets another address: ${promoted} is now the primary`);
    }
    const idle = nodes.filter((each) => hasNewPorts(each) || !serves(each, views.flat()));
    prepared.earlyNodes.push(...idle.map(({ name }) => name));
  }
  return prepared;
}

/** Whether a node stays on its host, but the other hosts will look for it at other ports. */
const getsOtherPorts = (old: DeployedContainer, { host, published }: NodePlan): boolean =>
  host === old.host && published !== undefined && !old.ports.some(({ external }) => external === published.postgres);

/** The primary stops last, so that no failover happens. */
async function stopInOrder(
  primary: DeployedContainer,
  standbys: readonly DeployedContainer[],
  say: Update["say"],
): Promise<void> {
  say(`Stopping ${[...standbys, primary].map(({ name }) => name).join(", ")}.`);
  await withConnection(primary.container, async (client) => {
    for (const { name } of standbys) await awaitReplayed(client, name, say, async () => []);
  });
  await Promise.all(standbys.map(stopDeployed));
  await stopDeployed(primary);
}

/** Waits until a former primary leads again. */
export async function awaitPromotion(container: Container): Promise<void> {
  const recovery = new RecoveryWatch();
  const isPrimary = async () => {
    await recovery.poll([container]);
    return (await requestPatroni(container, "GET", "/primary"))?.status === 200 || undefined;
  };
  // The node may need the others for its election. The post-deploy hook reports a cluster that gets no primary.
  await untilOrTimeout(isPrimary, { timeout: 60_000, interval: 250, progress: () => recovery.progress });
}
