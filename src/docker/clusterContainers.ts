import type Docker from "dockerode";
import { allHosts, findHost, type Hosts, isMultiHost, splitHostKey } from "../model/addresses.ts";
import { type ClusterPlan, containerNameOf, hostOf, psqlOnPrimary } from "../model/clusterPlan.ts";
import { labels } from "../model/labels.ts";
import { logsCommand, shellQuote } from "../util/commandLine.ts";
import { Container } from "./container.ts";
import { engineAddressOf, engineAt } from "./engine.ts";

/** The parts of a plan that are needed to locate a cluster's containers. */
export type ContainerLocations = Pick<
  ClusterPlan,
  "stack" | "containers" | "hosts" | "scopes" | "postgres" | "logical"
>;

export const engineOf = (plan: Hosts, host: string | undefined): Docker =>
  engineAt(findHost(allHosts(plan), host)?.docker);

/** The Engines of a cluster's hosts, except unreachable ones. */
export async function findReachableEngines(plan: Hosts): Promise<readonly Docker[]> {
  const hosts = allHosts(plan);
  const unreachable = await findUnreachableHosts({ hosts });
  return hosts.filter(({ name }) => !unreachable.has(name)).map(({ docker }) => engineAt(docker));
}

/** The plan without the nodes on unreachable hosts, and without scopes that this leaves empty. */
export async function withoutUnreachableNodes(plan: ClusterPlan): Promise<ClusterPlan> {
  return withoutNodesOn(plan, await findUnreachableHosts(plan));
}

export function withoutNodesOn(plan: ClusterPlan, hosts: Pick<Set<string | undefined>, "has">): ClusterPlan {
  const nodes = plan.nodes.filter(({ host }) => !hosts.has(host));
  const scopes = plan.scopes.map((scope) => ({
    ...scope,
    nodes: scope.nodes.filter((name) => nodes.some((node) => node.name === name)),
  }));
  return { ...plan, nodes, scopes: scopes.filter((scope) => scope.nodes.length > 0) };
}

/** A cluster's container by its name in the plan, bound to the Engine of its host. Only this function does that lookup. */
export function containerOf(plan: ContainerLocations, name: string): Container {
  const host = hostOf(plan, name);
  const commands = { logs: logsCommand(plan.stack, name), psql: psqlOnPrimary(plan, name) };
  return new Container(containerNameOf(plan, name), engineAt(host?.docker), host, commands);
}

/** Maps each unreachable host's name to its error. Empty for a single-host cluster, where the request itself will fail. */
export async function findUnreachableHosts({
  hosts,
}: Pick<ContainerLocations, "hosts">): Promise<ReadonlyMap<string | undefined, string>> {
  if (!isMultiHost({ hosts })) return new Map();
  const pings = hosts.map(async ({ name, docker }) => [name, await findPingError(engineAt(docker))] as const);
  return new Map((await Promise.all(pings)).flatMap(([name, error]) => (error === undefined ? [] : [[name, error]])));
}

/** An environment variable with the addresses of the Engines that a deployment leaves alone. They count as unreachable. */
export const drainedEngines = "POSTGRES_CLUSTER_DRAINED";
export const drainedError = "the host is drained";

/** Pings an Engine. Returns the error message if that fails or times out, otherwise undefined. */
export async function findPingError(engine: Docker): Promise<string | undefined> {
  if (process.env[drainedEngines]?.split(" ").includes(engineAddressOf(engine)!)) return drainedError;
  const timeout = new Promise<string>((resolve) => setTimeout(resolve, 8_000, "no answer within 8 s").unref());
  const ping = engine.ping().then(
    () => undefined,
    (error: Error) => error.message,
  );
  return Promise.race([ping, timeout]);
}

/** How to find out why the Engine at the address `docker` does not answer. */
export function adviseOnPingError(docker: string, error: string): string {
  const { url, hostKey } = splitHostKey(docker);
  const keyAdvice = hostKey ? "Correct its `hostKey`. " : "Log in once, to accept the host key. ";
  return docker.startsWith("ssh://")
    ? `${/host key/i.test(error) ? keyAdvice : ""}This must work without a prompt: ssh ${shellQuote(url.split("/", 3).join("/"))} docker version`
    : `This must work: docker --host ${shellQuote(docker)} version`;
}

/** Whether an Engine has node containers of the stack, running or not. `host`: as in DOCKER_HOST; by default the current one. */
export async function hasNodeContainers(stack: string, host?: string): Promise<boolean> {
  const filters = { label: [`${labels.stack}=${stack}`, labels.node] };
  return (await engineAt(host, { timeout: 10_000 }).listContainers({ all: true, filters })).length > 0;
}

/** Whether any host has node containers. In a multi-host cluster, an unreachable host is assumed to have some. */
export async function anyHostHasNodeContainers({
  stack,
  hosts,
}: Pick<ContainerLocations, "stack" | "hosts">): Promise<boolean> {
  const perHost = hosts.map(({ name, docker }) =>
    hasNodeContainers(stack, docker).catch((error) => name !== undefined || Promise.reject(error)),
  );
  return (await Promise.all(perHost)).includes(true);
}

/** For a container that is missing under its planned name: its current name, if it was renamed and is running. */
export async function findRenamedContainer(
  { engine }: Container,
  stack: string,
  node: string,
): Promise<string | undefined> {
  const filters = { label: [`${labels.stack}=${stack}`, `${labels.node}=${node}`], status: ["running"] };
  const [renamed] = await engine.listContainers({ filters });
  return renamed?.Names[0]?.replace(/^\//, "");
}

/** Running containers in the stack's networks that do not belong to the stack, such as an application's. */
export async function listForeignContainers(stack: string, docker: Docker) {
  const networks = await docker.listNetworks({ filters: { label: [`${labels.stack}=${stack}`] } });
  const perNetwork = networks.map(async ({ Name: network }) => {
    const attached = await docker.listContainers({ filters: { network: [network] } });
    const foreign = attached.filter(({ Labels }) => Labels[labels.stack] !== stack);
    return foreign.map(({ Names }) => ({ name: Names[0]!.slice(1), network }));
  });
  return (await Promise.all(perNetwork)).flat();
}
