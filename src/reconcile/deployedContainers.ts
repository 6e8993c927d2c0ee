import type Docker from "dockerode";
import { imageNamePrefix, imageOf } from "../docker/buildImage.ts";
import { findUnreachableHosts } from "../docker/clusterContainers.ts";
import { Container, hasStatusCode, ignoreNotFound } from "../docker/container.ts";
import { engineAt } from "../docker/engine.ts";
import type { PortBinding } from "../docker/ports.ts";
import { covers } from "../features/allowList/feature.ts";
import { allHosts } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import { versionOf } from "../model/postgres/versions.ts";
import type { ContainerShape } from "../plan/containerShapes.ts";
import { imageVariantOf, sortPorts } from "../plan/containerShapes.ts";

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
  const specs = [...new Set(plan.nodes.map(versionOf))].map((postgres) => ({ ...plan, postgres }));
  const [prefix, variants] = [
    imageNamePrefix(),
    new Map(specs.map((each) => [imageOf(each).name, imageVariantOf(each)])),
  ];
  const variantOf = (image: string) => (image.startsWith(prefix) ? (variants.get(image) ?? image) : undefined);
  const perHost = hosts.filter(({ name }) => !unreachable.has(name)).map((host) => readOnHost(plan, host, variantOf));
  return (await Promise.all(perHost)).flat();
}

async function readOnHost(
  plan: ClusterPlan,
  host: HostSpec,
  variantOf: (image: string) => ContainerShape["image"],
): Promise<DeployedContainer[]> {
  const engine = engineAt(host.docker);
  const filters = { label: [`${labels.stack}=${plan.stack}`, labels.node] };
  const network = plan.subnet ? await engine.getNetwork(plan.network).inspect().catch(ignoreNotFound) : undefined;
  const actual = network?.IPAM?.Config?.find(({ Subnet }) => !Subnet?.includes(":"))?.Subnet;
  // An Engine may report 10.80.0.5/24 as 10.80.0.0/24.
  const isAsDeclared = actual && covers([actual], plan.subnet!) && covers([plan.subnet!], actual);
  const place = { host: host.name, subnet: isAsDeclared ? plan.subnet : actual };
  const inspected = (await engine.listContainers({ all: true, filters })).map(async ({ Id }) => {
    const handle = engine.getContainer(Id);
    const info = await handle.inspect().catch(ignoreNotFound);
    if (!info) return [];
    const container = new Container(info.Name.slice(1), engine, host);
    return {
      ...deployedShape(info, { ...place, image: variantOf(info.Config.Image) }),
      handle,
      container,
      isRunning: info.State.Running,
    };
  });
  return (await Promise.all(inspected)).flat();
}

function deployedShape(
  { Config, HostConfig }: Docker.ContainerInspectInfo,
  known: Pick<ContainerShape, "host" | "subnet" | "image">,
): ContainerShape {
  const bindings: Record<string, PortBinding[] | null> = HostConfig.PortBindings ?? {};
  const ports = Object.entries(bindings).flatMap(([port, all]) =>
    (all ?? []).map(({ HostIp, HostPort }) => ({
      address: HostIp,
      external: Number(HostPort),
      internal: Number.parseInt(port, 10),
    })),
  );
  return {
    ...known,
    name: Config.Labels[labels.node]!,
    command: Config.Cmd,
    ports: sortPorts(ports),
    folders: (HostConfig.Binds ?? [])
      .filter((bind) => bind.startsWith("/"))
      .map((bind) => bind.replace(/:r[ow]$/, ""))
      .sort(),
    logging: Config.Labels[labels.logging],
    shmSize: HostConfig.ShmSize,
  };
}

/** Stops a container that Pulumi is about to replace or remove, and may be stopping already. */
export async function stopDeployed({ handle }: DeployedContainer): Promise<void> {
  await handle.stop().catch((error) => hasStatusCode(error, 304) || ignoreNotFound(error));
}

export const isNode = ({ command }: ContainerShape): boolean => command[0] === "node";
