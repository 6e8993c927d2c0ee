import { isDeepStrictEqual } from "node:util";
import { describeLogging } from "../features/logging/feature.ts";
import { servicePorts } from "../model/addresses.ts";
import type { ImageSpec } from "../model/buildArgs.ts";
import { buildArgsOf, withSni } from "../model/buildArgs.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan, ContainerPlan, PortPlan } from "../model/clusterPlan.ts";
import { allContainers, bindMountsOf } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { otherVersionOf, versionOf, versionOfNode } from "../model/postgres/versions.ts";

/** A planned or deployed container, reduced to what a stack file can change and Docker cannot change in place. */
export interface ContainerShape {
  readonly name: string;
  readonly host: string | undefined;
  /** As from `imageVariantOf`, or the name of an undeclared variant. Undefined for an image of another release. */
  readonly image: string | undefined;
  readonly command: readonly string[];
  readonly ports: readonly Omit<PortPlan, "key">[];
  /** The bind mounts, each as `folder:path`. */
  readonly folders: readonly string[];
  readonly logging: string | undefined;
  /** In bytes. Undefined in a plan means that any value will do, as for `subnet`. */
  readonly shmSize: number | undefined;
  readonly subnet: string | undefined;
}

export const sortPorts = (ports: ContainerShape["ports"]) => ports.toSorted((a, b) => a.external - b.external);

/** Tells apart the images that the current sources produce. */
export const imageVariantOf = (spec: ImageSpec): string => JSON.stringify(buildArgsOf(spec));

/** A property test compares this with the arguments that Pulumi gets (components/containers.ts). */
export function plannedShapes({ spec, plan }: Declared): ContainerShape[] {
  return allContainers(plan).map((planned) => ({
    name: planned.name,
    host: planned.host,
    image: imageVariantOf({ ...spec, postgres: imageVersionOf(spec, planned) }),
    command: planned.command,
    ports: sortPorts(planned.ports.map(({ key: _, ...port }) => port)),
    folders: [...bindMountsOf([planned]), planned.installs ?? []]
      .flat()
      .map(({ host, path }) => `${host}:${path}`)
      .sort(),
    logging: plan.logging && describeLogging(plan),
    shmSize: plan.nodes.find(({ name }) => name === planned.name)?.resources.shmSize,
    subnet: plan.subnet,
  }));
}

/** The PostgreSQL version of a container's image. It differs from the cluster's only during a major upgrade. */
export function imageVersionOf(spec: ClusterSpec, { name, startsServers, staysConnected }: ContainerPlan): number {
  const node = spec.nodes.find((each) => each.name === name);
  if (node) return versionOfNode(spec, node);
  if (staysConnected) return versionOf(spec);
  // Other containers keep the older image until the upgrade is done, because replacing a proxy drops connections.
  return startsServers ?? Math.min(versionOf(spec), otherVersionOf(spec) ?? Infinity);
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
        old.image !== undefined &&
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
export const needsFullStop = (existing: readonly ContainerShape[], plan: ClusterPlan): boolean =>
  existing.some((old) => plan.subnet && plan.subnet !== old.subnet) || changesEtcdPorts(existing, plan);

/** etcd then starts without its data. */
export function changesEtcdPorts(existing: readonly ContainerShape[], { containers }: ClusterPlan): boolean {
  return existing.some((old) => {
    const port = containers.find(({ name }) => name === old.name)?.published?.etcd;
    return port && !old.ports.some(({ internal, external }) => internal === servicePorts.etcd && external === port);
  });
}
