import { isDeepStrictEqual } from "node:util";
import type Docker from "dockerode";
import { imageNamePrefix, imageOf } from "../docker/buildImage.ts";
import type { PortBinding } from "../docker/ports.ts";
import { withSni } from "../model/buildArgs.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan, PortPlan } from "../model/clusterPlan.ts";
import { allContainers } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import { otherVersionOf, versionOf } from "../model/postgres/versions.ts";
import { containerArgs, imageVersionOf } from "./containerArgs.ts";

/** A planned or deployed container, reduced to what a stack file can change and Docker cannot change in place. */
export interface ContainerShape {
  readonly name: string;
  readonly host: string | undefined;
  readonly image: string;
  readonly command: readonly string[];
  readonly ports: readonly Omit<PortPlan, "key">[];
  /** Each as `source:path`. */
  readonly volumes: readonly string[];
  readonly logging: string | undefined;
  /** In megabytes. Undefined in a plan means that any value will do, as for `subnet`. */
  readonly shmSize: number | undefined;
  readonly subnet: string | undefined;
}

/** `containerArgs` returns plain values for plain inputs. */
interface PlainArgs extends Pick<ContainerShape, "image" | "command" | "shmSize"> {
  readonly ports?: readonly { readonly ip: string; readonly external: number; readonly internal: number }[];
  readonly volumes: readonly {
    readonly volumeName?: string;
    readonly hostPath?: string;
    readonly containerPath: string;
  }[];
  readonly labels: readonly { readonly label: string; readonly value: string }[];
}

const sortPorts = (ports: ContainerShape["ports"]) => ports.toSorted((a, b) => a.external - b.external);

/** From the same arguments that Pulumi gets. */
export function plannedShapes({ spec, plan }: Declared): ContainerShape[] {
  const versions = [versionOf(spec), otherVersionOf(spec) ?? []].flat();
  const images = new Map(versions.map((postgres) => [postgres, imageOf({ ...spec, postgres }).name]));
  return allContainers(plan).map((planned) => {
    const { name, host, volumeMount } = planned;
    const own = { [name]: { name: volumeMount?.volume ?? "" } };
    const volumes = { config: { name: plan.configVolume }, alive: { name: plan.aliveVolume }, own };
    const image = images.get(imageVersionOf(spec, planned))!;
    const args = containerArgs({ plan, image, network: plan.network, volumes }, planned) as PlainArgs;
    return {
      name,
      host,
      image,
      command: args.command,
      ports: sortPorts((args.ports ?? []).map(({ ip, external, internal }) => ({ address: ip, external, internal }))),
      volumes: args.volumes.map((each) => `${each.volumeName ?? each.hostPath}:${each.containerPath}`).sort(),
      logging: args.labels.find(({ label }) => label === labels.logging)?.value,
      shmSize: args.shmSize,
      subnet: plan.subnet,
    };
  });
}

export function deployedShape(
  { Config, HostConfig }: Docker.ContainerInspectInfo,
  place: Pick<ContainerShape, "host" | "subnet">,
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
    ...place,
    name: Config.Labels[labels.node]!,
    image: Config.Image,
    command: Config.Cmd,
    ports: sortPorts(ports),
    volumes: (HostConfig.Binds ?? []).map((bind) => bind.split(":", 2).join(":")).sort(),
    logging: Config.Labels[labels.logging],
    shmSize: HostConfig.ShmSize! / 2 ** 20,
  };
}

/** For each existing container that `declared` replaces, by name: the properties that differ. */
export function findReplacements(
  existing: readonly ContainerShape[],
  declared: Declared,
): Record<string, (keyof ContainerShape)[]> {
  const entries = plannedShapes(declared).flatMap((planned) => {
    const old = existing.find(({ name }) => name === planned.name);
    if (!old) return [];
    const { staysConnected } = allContainers(declared.plan).find(({ name }) => name === planned.name)!;
    const wanted: ContainerShape = {
      ...planned,
      shmSize: planned.shmSize ?? old.shmSize,
      subnet: planned.subnet ?? old.subnet,
      ...(staysConnected &&
        old.image.startsWith(imageNamePrefix()) &&
        sufficesForPooler(declared.spec, old.image) && { image: old.image }),
    };
    const keys = (Object.keys(wanted) as (keyof ContainerShape)[]).filter(
      (key) => !isDeepStrictEqual(old[key], wanted[key]),
    );
    return keys.length > 0 ? [[planned.name, keys] as const] : [];
  });
  return Object.fromEntries(entries);
}

/** Whether a pooler can keep an image of the current sources. */
export const sufficesForPooler = ({ serverCertificate }: ClusterSpec, image: string): boolean =>
  !serverCertificate || image.includes(withSni);

/** Whether no node can keep running: the network is replaced, or all ports between the hosts change. */
export function needsFullStop(existing: readonly ContainerShape[], { containers, subnet }: ClusterPlan): boolean {
  return existing.some((old) => {
    const etcdPort = containers.find(({ name }) => name === old.name)?.published?.etcd;
    return (subnet && subnet !== old.subnet) || (etcdPort && !old.ports.some(({ external }) => external === etcdPort));
  });
}
