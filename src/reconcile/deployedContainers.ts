import { findUnreachableHosts } from "../docker/clusterContainers.ts";
import { Container, hasStatusCode, ignoreNotFound } from "../docker/container.ts";
import { engineAt } from "../docker/engine.ts";
import { allHosts } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import type { ContainerShape } from "../plan/containerShapes.ts";
import { deployedShape } from "../plan/containerShapes.ts";

export interface DeployedContainer extends ContainerShape {
  /** Refers to the container by its id, and so never to its replacement. */
  readonly handle: Container["handle"];
  readonly container: Container;
  readonly isRunning: boolean;
}

/** The cluster's containers on its reachable hosts, whether they are declared or not. */
export async function readDeployedContainers(plan: ClusterPlan): Promise<DeployedContainer[]> {
  const hosts = allHosts(plan);
  const unreachable = await findUnreachableHosts({ hosts });
  const perHost = hosts.filter(({ name }) => !unreachable.has(name)).map((host) => readOnHost(plan, host));
  return (await Promise.all(perHost)).flat();
}

async function readOnHost(plan: ClusterPlan, host: HostSpec): Promise<DeployedContainer[]> {
  const engine = engineAt(host.docker);
  const filters = { label: [`${labels.stack}=${plan.stack}`, labels.node] };
  const network = plan.subnet ? await engine.getNetwork(plan.network).inspect().catch(ignoreNotFound) : undefined;
  const place = { host: host.name, subnet: network?.IPAM?.Config?.[0]?.Subnet };
  const inspected = (await engine.listContainers({ all: true, filters })).map(async ({ Id }) => {
    const handle = engine.getContainer(Id);
    const info = await handle.inspect().catch(ignoreNotFound);
    if (!info) return [];
    const container = new Container(info.Name.slice(1), engine, host);
    return { ...deployedShape(info, place), handle, container, isRunning: info.State.Running };
  });
  return (await Promise.all(inspected)).flat();
}

/** Stops a container that Pulumi is about to replace or remove, and may be stopping already. */
export async function stopDeployed({ handle }: DeployedContainer): Promise<void> {
  await handle.stop().catch((error) => hasStatusCode(error, 304) || ignoreNotFound(error));
}

export const isNode = ({ command }: ContainerShape): boolean => command[0] === "node";
