import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { findPingError } from "../src/docker/clusterContainers.ts";
import { engineAt } from "../src/docker/engine.ts";
import { sshOptions } from "../src/docker/ssh.ts";
import { nameOnHost, splitHostKey } from "../src/model/addresses.ts";
import type { ContainerPlan } from "../src/model/clusterPlan.ts";
import type { HostSpec } from "../src/model/clusterSpec.ts";
import type { ClusterContext, Host } from "./context.ts";
import { unknownOutput } from "./inputs.ts";
import { createReleaseHook, releasedBy } from "./machines.ts";

export type PerHost<T> = ReadonlyMap<Host, T>;

export function createHost(cluster: Omit<ClusterContext, "hosts">, spec: HostSpec): Host {
  const { childOptions, driftSummary, engineRecord } = cluster;
  const resourceName = (base: string) => `${cluster.prefix}${nameOnHost(base, spec)}`;
  const machine = cluster.survey?.machines.find(({ host }) => host === spec.name);
  const hook = machine && createReleaseHook(cluster, resourceName, spec, machine);
  const createProvider = (address: string) => {
    const args = {
      host: driftSummary.apply(() => splitHostKey(address).url),
      // An unreachable host must not block the update of the others.
      disableDockerDaemonCheck: true,
      ...(address.startsWith("ssh://") && { sshOpts: [...sshOptions(address)] }),
    };
    const options = { ...childOptions, ...(hook && { dependsOn: hook }) };
    return new docker.Provider(resourceName("host"), args, options);
  };
  const provider = spec.docker ? createProvider(spec.docker) : undefined;
  const options = {
    ...childOptions,
    ...(provider && { provider }),
    ...(hook && releasedBy(hook)),
    ...(engineRecord && { dependsOn: engineRecord }),
  };
  // Hooks must run again on a new machine, even at the same address, and only after the previous one has been released.
  const generation = machine?.generation ? { MACHINE: hook!.urn.apply(() => `${machine.generation}`) } : {};
  const environment = spec.docker ? { DOCKER_HOST: spec.docker, ...generation } : cluster.providerEnvironment;
  const dockerHost = pulumi.output(environment.DOCKER_HOST).apply((address) => address || undefined);
  const isPending = machine !== undefined && machine.generation === undefined;
  return { ...spec, isPending, options, environment, dockerHost, resourceName };
}

export const perHost = <T>({ hosts }: ClusterContext, create: (host: Host) => T): PerHost<T> =>
  new Map(hosts.map((host) => [host, create(host)]));

export const hostOfContainer = ({ hosts }: ClusterContext, container: ContainerPlan): Host =>
  hosts.find(({ name }) => name === container.host)!;

/** "yes" while the host is unreachable, else empty. As a hook's input, this reruns the hook when the host is back. */
export const unreachableFlag = ({ dockerHost, isPending }: Host): pulumi.Output<string> =>
  isPending
    ? unknownOutput()
    : dockerHost.apply(async (address) => ((await findPingError(engineAt(address))) === undefined ? "" : "yes"));
