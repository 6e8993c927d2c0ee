import type Docker from "dockerode";
import { describeMissingFolder } from "../cluster/nodes/dataFolder.ts";
import { repairDataVolume } from "../cluster/nodes/repairDataVolume.ts";
import {
  containerOf,
  drainedError,
  engineOf,
  findPingError,
  findUnreachableHosts,
} from "../docker/clusterContainers.ts";
import { hasStatusCode, ignoreUnreachableHost } from "../docker/container.ts";
import { describeError } from "../docker/describeError.ts";
import { engineAt } from "../docker/engine.ts";
import { JobContainer } from "../docker/job.ts";
import { type PortBinding, refuseUnavailablePorts } from "../docker/ports.ts";
import { examineNetwork } from "../health/checks/arbiter.ts";
import { isMultiHost } from "../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, withClientHosts } from "../model/clusterPlan.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { readArbiter } from "../observe/arbiter.ts";
import { endMaintenance } from "../postgres/patroni.ts";
import { UserError } from "../util/userError.ts";

interface ExistingContainer {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly info: Docker.ContainerInspectInfo;
  readonly handle: Docker.Container;
}

/** `restartContainers` for the Pulumi program. That runs after Pulumi's refresh, so only the next run can recreate a removed container. */
export async function restartContainersOrFail(plan: ClusterPlan, say: (line: string) => void): Promise<void> {
  if (await restartContainers(plan, new Set(), say)) return;
  throw new UserError(
    "Containers that could not be started were removed; their data is kept. Run this command again to recreate them.",
  );
}

/**
 * Repairs what Pulumi's refresh does not see: starts or unpauses each container, and restores its network aliases. Returns false
 * if Pulumi has to recreate containers: some could not be started and were removed, or some of the `recorded` ones are gone.
 * A node whose disk is not mounted keeps its container, and causes a UserError once the others have been started.
 */
export async function restartContainers(
  plan: ClusterPlan,
  recorded: ReadonlySet<string>,
  say: (line: string) => void,
): Promise<boolean> {
  await stopOnOldAddresses(plan, say);
  const all = withClientHosts(plan);
  const results = await Promise.allSettled(all.hosts.map((host) => restartOnHost(all, host, recorded, say)));
  const runningByHost = results.map((result) => {
    if (result.status === "rejected") throw result.reason;
    return result.value;
  });
  if (runningByHost.includes(undefined)) return false;
  // Fail early: Pulumi would wait for minutes for nodes that can't reach each other.
  const running = new Set(runningByHost.flatMap((names) => names ?? []));
  const nodes = plan.nodes.map(({ name }) => name).filter((name) => running.has(name));
  const fault = nodes.length > 0 && examineNetwork(await readArbiter(plan), nodes);
  if (fault) throw new UserError(`${fault.detail}. What to do: ${fault.remedy}`);
  for (const scope of plan.scopes) {
    const node = scope.nodes.find((name) => running.has(name));
    if (node) await endMaintenance(containerOf(plan, node), say);
  }
  return true;
}

/** For a preview: throws the error about ports or addresses that `restartContainers` would throw. */
export async function refusePortConflicts(plan: ClusterPlan): Promise<undefined> {
  const unreachableHosts = await findUnreachableHosts(plan);
  for (const host of plan.hosts.filter(({ name }) => !unreachableHosts.has(name))) {
    await refuseUnavailablePorts(plan, host);
  }
}

function boundPorts(info: Docker.ContainerInspectInfo | undefined): readonly PortBinding[] {
  const bindings: Record<string, PortBinding[]> = info?.State.Running ? (info.HostConfig.PortBindings ?? {}) : {};
  return Object.values(bindings).flat();
}

/**
 * If most hosts changed their address while their containers ran, the nodes can't reach each other, and would not reload their new
 * config files. Stops the containers that are bound to an old address: they then fail to start, and so are recreated.
 */
async function stopOnOldAddresses(plan: ClusterPlan, say: (line: string) => void) {
  if (!isMultiHost(plan)) return;
  const perHost = plan.hosts.map(async (host) => {
    const planned = plan.containers.filter((each) => each.host === host.name);
    const inspected = planned.map(async ({ name }) => {
      const container = containerOf(plan, name);
      const info = await container.inspect().catch(ignoreUnreachableHost);
      const bound = boundPorts(info).map(({ HostIp }) => HostIp);
      const valid = [host.address, plan.publishAddress, "127.0.0.1", "0.0.0.0", ""];
      return { container, image: info?.Image, oldAddresses: bound.filter((address) => !valid.includes(address)) };
    });
    const stranded = (await Promise.all(inspected)).filter(({ oldAddresses }) => oldAddresses.length > 0);
    const [{ image, oldAddresses: [address] = [] } = {}] = stranded;
    if (!image || !address || (await hasAddress(host, address, image, plan.stack))) return [];
    say(`Host ${host.name} no longer has the address ${address}.`);
    return [stranded];
  });
  const movedHosts = (await Promise.all(perHost)).flat();
  if (movedHosts.length * 2 <= plan.hosts.length) return;
  say("No primary can be elected: stopping the containers that are bound to old addresses, to recreate them.");
  await Promise.all(movedHosts.flat().map(({ container }) => container.handle.stop()));
}

/** Looks the address up in /proc/net/fib_trie, where the kernel lists the host's local addresses. */
async function hasAddress(host: HostSpec, address: string, image: string, stack: string): Promise<boolean> {
  const options = { stack, purpose: "address", image, network: "host" };
  await using job = await JobContainer.start(options, engineAt(host.docker));
  const localEntry = new RegExp(`\\|-- ${address.replaceAll(".", "\\.")}\\n\\s+/32 host LOCAL`);
  return localEntry.test(await job.run(["cat", "/proc/net/fib_trie"]));
}

/** Returns the names of the host's running containers; undefined if Pulumi has to recreate any. */
export async function restartOnHost(
  plan: ClusterPlan,
  host: HostSpec,
  recorded: ReadonlySet<string>,
  say: (line: string) => void,
): Promise<readonly string[] | undefined> {
  const docker = engineOf(plan, host.name);
  const unreachable = host.name && (await findPingError(docker));
  if (unreachable) {
    say(
      `Host ${host.name} is ${unreachable === drainedError ? "drained and is skipped." : `unreachable and is skipped: ${unreachable}`}`,
    );
    return [];
  }
  const unmounted = await repairDataVolumes(plan, host, say);
  const planned = plan.containers.filter((each) => each.host === host.name);
  const inspected = await Promise.all(
    planned.map(async ({ name }) => ({ name, info: await containerOf(plan, name).inspect() })),
  );
  const existing = inspected.flatMap(({ name, info }) =>
    info ? [{ name, info, aliases: containerPlanOf(plan, name).aliases, handle: docker.getContainer(info.Id) }] : [],
  );
  await refuseUnavailablePorts(plan, host);
  const networks = await docker.listNetworks({ filters: { name: [plan.network] } });
  const id = networks.find(({ Name }) => Name === plan.network)?.Id;
  if (id === undefined && existing.length > 0) {
    say(`The network ${plan.network} is gone: its containers will be recreated. The data is on volumes and is kept.`);
    await Promise.all(existing.map(({ handle }) => handle.remove({ force: true })));
    return undefined;
  }
  const gone = inspected.filter(({ name, info }) => !info && recorded.has(name)).map(({ name }) => name);
  for (const each of existing.filter(({ name }) => !unmounted.has(name))) {
    if (!(await startContainer(each, docker.getNetwork(id!), plan.network, say))) gone.push(each.name);
  }
  if (unmounted.size > 0) throw new UserError([...unmounted.values()].join("\n\n"));
  if (gone.length === 0) return existing.map(({ name }) => name);
  say(`Missing containers: ${gone.join(", ")}.`);
  return undefined;
}

/** Returns a message for each of the host's nodes whose folder is missing. */
async function repairDataVolumes(
  plan: ClusterPlan,
  host: HostSpec,
  say: (line: string) => void,
): Promise<ReadonlyMap<string, string>> {
  const nodes = plan.nodes.filter((node) => node.host === host.name);
  const missing = nodes.map(async (node) => {
    const found = await repairDataVolume(plan.stack, containerOf(plan, node.name), say);
    return found?.state === "missing" ? [[node.name, describeMissingFolder(node, found.folder)] as const] : [];
  });
  return new Map((await Promise.all(missing)).flat());
}

/** Returns false if the container could not be started, and was removed. */
async function startContainer(
  { name, aliases, info, handle }: ExistingContainer,
  network: Docker.Network,
  networkName: string,
  say: (line: string) => void,
): Promise<boolean> {
  if (info.State.Paused) {
    say(`${name} was paused: unpausing it.`);
    await handle.unpause();
  }
  const endpoint = info.NetworkSettings.Networks[networkName];
  if (!aliases.every((alias) => endpoint?.Aliases?.includes(alias))) {
    say(`${name} ${endpoint ? "had lost its alias in" : "was disconnected from"} the network: reconnecting it.`);
    if (endpoint) await network.disconnect({ Container: info.Id });
    await network.connect({ Container: info.Id, EndpointConfig: { Aliases: [...aliases] } });
  }
  if (info.State.Running) return true;
  say(`${name} was stopped: starting it.`);
  try {
    await handle.start();
    return true;
  } catch (error) {
    // A new container would fail alike, and this one starts again once its disk is back.
    if (describeError(error).includes("failed to mount local volume"))
      throw new UserError(`${name} can't be started: check that its disk is mounted. ${describeError(error)}`);
    say(`${name} can't be started, so it will be recreated; its data is on volumes. ${describeError(error)}`);
    await handle.remove({ force: true });
    // A failed start can leave a stale network endpoint, which would block the next container of this name.
    await network.disconnect({ Container: info.Name.slice(1), Force: true }).catch((error) => {
      if (!hasStatusCode(error, 404)) throw error;
    });
    return false;
  }
}
