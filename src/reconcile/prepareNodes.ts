import { prepareNodeRemoval } from "../cluster/nodes/removeNode.ts";
import { membersSeenBy, switchOver } from "../cluster/nodes/switchover.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan, NodePlan } from "../model/clusterPlan.ts";
import { costOf } from "../plan/changes/containerImpact.ts";
import { changesEtcdPorts, needsFullStop } from "../plan/containerShapes.ts";
import { isRunningPrimary, isServing } from "../postgres/patroni.ts";
import { type DeployedContainer, isNode, stopDeployed } from "./deployedContainers.ts";
import { mayBePrimary } from "./losses.ts";
import { stopInOrder, validateNodeParameters } from "./orderedStop.ts";

interface Update {
  readonly declared: Declared;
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

/** The running nodes of one Patroni cluster. */
interface RunningScope {
  /** The declared nodes, whether they run or not. */
  readonly names: readonly string[];
  readonly nodes: readonly DeployedContainer[];
  readonly primary: DeployedContainer;
  /** The names of the primary and of its streaming standbys, including removed ones. */
  readonly serving: readonly string[];
  /** A serving node that keeps its address. */
  readonly successor: DeployedContainer | undefined;
}

/**
 * New config files send clients and standbys to the declared nodes at their declared addresses. So this first moves each
 * primary away from a node that is removed or gets another address. Where no other node can take over, it stops the nodes in order.
 */
export async function prepareNodes(update: Update): Promise<PreparedNodes> {
  const { plan, deployed, replaced, isPartial, say } = update;
  const running = deployed.filter((each) => isNode(each) && each.isRunning);
  const earlyNodes = plan.nodes.map(({ name }) => name).filter((name) => !running.some((each) => each.name === name));
  const startAfter = new Map<string, string>();
  for (const old of running.filter((each) => !plannedOf(update, each)))
    await prepareNodeRemoval(old.container, old.name, plan, say);

  const affected = plan.scopes.filter(({ nodes }) => nodes.some((name) => replaced.includes(name)));
  const scopes = (await Promise.all(affected.map(({ nodes }) => readScope(update, nodes)))).flatMap(
    (each) => each ?? [],
  );
  const isFullStop = !isPartial && needsFullStop(deployed, plan);
  const stopped = scopes.filter(
    ({ primary, successor }) => isFullStop || (getsOtherPorts(update, primary) && !successor),
  );
  if (stopped[0]) await validateNodeParameters(update.declared, stopped[0].primary);
  if (isFullStop) await stopEndpoints(update);

  for (const { names, primary, serving } of stopped) {
    const mustStop = (old: DeployedContainer) =>
      plannedOf(update, old) ? names.includes(old.name) && replaced.includes(old.name) : serving.includes(old.name);
    await stopInOrder(
      primary,
      running.filter((each) => each !== primary && mustStop(each)),
      say,
    );
    earlyNodes.push(...names);
    // In mode quorum, and with a new etcd, the election itself finds the node with every commit, and needs the others for that.
    if (plan.mode === "async" && !changesEtcdPorts(deployed, plan) && primary.host === plannedOf(update, primary)!.host)
      for (const name of names.filter((each) => each !== primary.name)) startAfter.set(name, primary.name);
  }
  for (const { nodes, primary, serving, successor } of scopes.filter((each) => !stopped.includes(each))) {
    if (!keepsAddress(update, primary) && successor) {
      const promoted = await switchOver(primary.container, primary.name, successor.name, say);
      say(`${primary.name} gets another address: ${promoted} is now the primary`);
    }
    const idle = nodes.filter((each) => getsOtherPorts(update, each) || !serving.includes(each.name));
    earlyNodes.push(...idle.map(({ name }) => name));
  }
  return { earlyNodes, startAfter };
}

/** Undefined if no node is a primary. */
async function readScope(update: Update, names: readonly string[]): Promise<RunningScope | undefined> {
  const nodes = update.deployed.filter(({ name, isRunning }) => isRunning && names.includes(name));
  const views = await Promise.all(nodes.map(({ container }) => membersSeenBy(container)));
  const primary = nodes.find(({ name }, index) => views[index]!.find(isRunningPrimary)?.name === name);
  if (primary) {
    const serving = views[nodes.indexOf(primary)]!.filter(isServing).map(({ name }) => name);
    const successor = nodes.find((each) => keepsAddress(update, each) && serving.includes(each.name));
    return { names, nodes, primary, serving, successor };
  }
  // Without etcd, Patroni lists no members, but its failsafe mode keeps the primary running.
  const answers = await Promise.all(nodes.map(({ container }) => mayBePrimary(container)));
  const writable = nodes[answers.indexOf(true)];
  return writable && { names, nodes, primary: writable, serving: names, successor: undefined };
}

/** Stops only the proxies and poolers that Pulumi replaces, because Pulumi would not start the others. */
async function stopEndpoints({ deployed, replaced, say }: Update): Promise<void> {
  say("Stopping the cluster, to replace its containers. If this is interrupted, run `up` again.");
  const endpoints = deployed.filter((each) => ["proxy", "pool"].includes(costOf(each)));
  await Promise.all(endpoints.filter(({ name }) => replaced.includes(name)).map(stopDeployed));
}

const plannedOf = ({ plan }: Update, { name }: DeployedContainer): NodePlan | undefined =>
  plan.nodes.find((node) => node.name === name);

const keepsAddress = (update: Update, old: DeployedContainer): boolean =>
  old.host === plannedOf(update, old)!.host && !getsOtherPorts(update, old);

/** Whether a node stays on its host, but the other hosts will look for it at other ports. */
function getsOtherPorts(update: Update, old: DeployedContainer): boolean {
  const { host, published } = plannedOf(update, old)!;
  if (update.isPartial || host !== old.host || !published) return false;
  return !old.ports.some(({ external }) => external === published.postgres);
}
