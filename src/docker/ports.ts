import { createServer } from "node:net";
import type Docker from "dockerode";
import { clientHost } from "../model/addresses.ts";
import type { ClusterPlan, PortPlan } from "../model/clusterPlan.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import { UserError } from "../util/userError.ts";
import { currentDockerHost, engineAt } from "./engine.ts";

/** Describes the problem if this machine has lost `publishAddress`, as after a reboot or a move. Skipped for a remote Engine. */
export async function checkPublishAddress({
  publishAddress,
}: Pick<ClusterPlan, "publishAddress">): Promise<string | undefined> {
  const isMissing = !engineIsRemote() && !(await machineHasAddress(clientHost(publishAddress)));
  return isMissing ? `this machine does not have the publishAddress ${publishAddress}` : undefined;
}

/** A published port, in the format of Docker's API. */
export interface PortBinding {
  readonly HostIp: string;
  readonly HostPort: string;
}

export const publishAddressRemedy = "give the machine that address, or edit publishAddress; then run `up`";

/**
 * Throws a UserError if the stack's ports could not be published on `host`. Docker would report that only after
 * creating everything else and removing the old containers. The ports of the stack's own containers count as free.
 */
export async function refuseUnavailablePorts(plan: ClusterPlan, host: HostSpec): Promise<void> {
  const ports = plan.containers.filter((each) => each.host === host.name).flatMap((each) => each.ports);
  if (host.name) return refuseUsedPorts(engineAt(host.docker), plan.stack, ports, host.name);
  const own = await engineAt().listContainers({ filters: { label: [`${labels.stack}=${plan.stack}`, labels.node] } });
  await refuseUnavailableLocalPorts(plan, ports, own.flatMap(bindingsOf));
}

const bindingsOf = ({ Ports }: Docker.ContainerInfo): PortBinding[] =>
  Ports.map(({ IP = "", PublicPort }) => ({ HostIp: IP, HostPort: `${PublicPort}` }));

export async function refuseUnavailableLocalPorts(
  { publishAddress }: Pick<ClusterPlan, "publishAddress">,
  ports: readonly PortPlan[],
  ownBindings: readonly PortBinding[],
): Promise<void> {
  const problem = await checkPublishAddress({ publishAddress });
  if (problem)
    throw new UserError(
      `Clients could not connect: ${problem}. What to do: ${publishAddressRemedy}. Nothing was changed.`,
    );
  if (engineIsRemote()) return;
  for (const planned of ports) {
    const { address, external: port } = planned;
    if (!ownBindings.some(conflictsWith(planned)) && (await tryListen(address, port)) === "EADDRINUSE")
      throwPortTaken(planned);
  }
}

/**
 * Checks the ports of a host that is reachable only through its Engine, against the containers of other stacks and
 * applications.
 */
async function refuseUsedPorts(engine: Docker, stack: string, ports: readonly PortPlan[], host: string): Promise<void> {
  const others = (await engine.listContainers()).filter(({ Labels }) => Labels[labels.stack] !== stack);
  for (const other of others) {
    const taken = ports.find((each) => bindingsOf(other).some(conflictsWith(each)));
    if (taken) throwPortTaken(taken, ` of host ${host}, by the container ${other.Names[0]?.slice(1)}`);
  }
}

function throwPortTaken({ key, external: port, address }: PortPlan, usedBy = ""): never {
  throw new UserError(
    `Port ${port} is taken on ${address}${usedBy}. Stop the process that uses it, or set postgres-cluster:${key} to a free port. Nothing was changed.`,
  );
}

const conflictsWith =
  ({ external: port, address }: PortPlan) =>
  ({ HostIp, HostPort }: PortBinding) =>
    Number(HostPort) === port && (HostIp === address || [HostIp, address].some(isWildcard));

const isWildcard = (address: string) => ["", "0.0.0.0", "::"].includes(address);

const engineIsRemote = () => !/^(unix:|$)/.test(currentDockerHost() ?? "");

/**
 * Whether this machine has the address, tested by listening on it: Node's list of interfaces omits those without a
 * carrier, such as Docker's bridges while no container runs.
 */
export async function machineHasAddress(address: string): Promise<boolean> {
  return (await tryListen(address, 0)) !== "EADDRNOTAVAIL";
}

const tryListen = (address: string, port: number) =>
  new Promise<string | undefined>((resolve) => {
    const server = createServer();
    server.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code));
    server.listen(port, address, () => server.close(() => resolve(undefined)));
  });
