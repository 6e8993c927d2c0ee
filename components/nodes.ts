import type * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { anyHostHasNodeContainers, findUnreachableHosts, hasNodeContainers } from "../src/docker/clusterContainers.ts";
import { withDockerHost } from "../src/docker/engine.ts";
import { isMultiHost } from "../src/model/addresses.ts";
import { containersWithRole } from "../src/model/clusterPlan.ts";
import { outputsOnly, preflightDrift } from "../src/pulumi/programVariables.ts";
import { awaitEtcd } from "../src/reconcile/awaitEtcd.ts";
import type { ClusterContext } from "./context.ts";
import { createContainer, type Infrastructure } from "./createContainer.ts";
import { runHook, taskCommand } from "./hook.ts";
import { hostOfContainer } from "./hosts.ts";
import { abort, log } from "./runtime.ts";

/** Creates one arbiter (etcd and the sentinel) on each host. */
export const createArbiters = (cluster: ClusterContext, infrastructure: Infrastructure): docker.Container[] =>
  containersWithRole(cluster.plan, "arbiter").map((arbiter) => createContainer(cluster, infrastructure, arbiter));

/**
 * Creates the PostgreSQL nodes. In an existing cluster they form a chain for rolling updates: the first node waits for
 * etcd, and each further one until its predecessor has rejoined. Nodes that serve nobody, such as new ones, wait only for
 * etcd: the others may need them to take over. In a new cluster, all start at once.
 */
export function createNodes(
  cluster: ClusterContext,
  infrastructure: Infrastructure,
  arbiters: readonly docker.Container[],
): docker.Container[] {
  const { plan, prefix, childOptions } = cluster;
  const exists = isMultiHost(plan)
    ? pulumi.output(anyHostHasNodeContainers(plan))
    : cluster.dockerHost.apply((address) => hasNodeContainers(plan.stack, address).catch(abort));
  const ifRolling = (resources: readonly pulumi.Resource[]) => exists.apply((yes) => (yes ? [...resources] : []));
  const containers: docker.Container[] = [];
  const afterEtcd = exists.apply((yes) =>
    yes ? onceEtcdIsHealthy(cluster, arbiters) : pulumi.output<pulumi.Resource[]>([]),
  );
  let after = afterEtcd;
  for (const [index, node] of plan.nodes.entries()) {
    const previous = after;
    const isEarly = cluster.rollout.apply((rollout) => rollout?.earlyNodes.includes(node.name) ?? false);
    const container = createContainer(
      cluster,
      infrastructure,
      node,
      isEarly.apply((yes) => (yes ? afterEtcd : previous)),
    );
    containers.push(container);
    const remaining = plan.nodes.slice(index + 1);
    if (remaining.length === 0) break;
    const environment = {
      NODE: node.name,
      CONTAINER: container.id,
      LATER: remaining.map((each) => each.container).join(" "),
      ENGINES: remaining.map((each) => hostOfContainer(cluster, each).docker ?? "").join(" "),
      ...hostOfContainer(cluster, node).environment,
    };
    // New nodes need not wait for each other. But the hook is also new for an existing node that was the last in `nodes`.
    const create = isEarly.apply((yes) => (yes ? ":" : taskCommand("await-joined")));
    const dependsOn = pulumi.all([isEarly, previous]).apply(([yes, before]) => [container, ...(yes ? before : [])]);
    const options = { ...childOptions, dependsOn, ignoreChanges: ["create"] };
    after = ifRolling([
      runHook(`${prefix}${node.name}-joined`, { task: "await-joined", environment, create }, options),
    ]);
  }
  return containers;
}

/** Resolves to the arbiters. Not a hook: `up --target` would refuse to create one in an existing stack. */
function onceEtcdIsHealthy(
  { plan, dockerHost }: ClusterContext,
  arbiters: readonly pulumi.Resource[],
): pulumi.Output<pulumi.Resource[]> {
  if (pulumi.runtime.isDryRun() || process.env[preflightDrift] === outputsOnly) return pulumi.output([...arbiters]);
  const unreachableHosts = findUnreachableHosts(plan);
  const say = (line: string) => void log("info", line);
  // A URN is known once Pulumi has created, replaced or skipped its resource.
  const deployed = pulumi.all(arbiters.map(({ urn }) => urn));
  return pulumi.all([dockerHost, deployed]).apply(async ([address]) => {
    await withDockerHost(address, async () => awaitEtcd(plan, await unreachableHosts, say)).catch(abort);
    return [...arbiters];
  });
}
