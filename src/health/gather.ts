import { containerOf, findRenamedContainer } from "../docker/clusterContainers.ts";
import { type Container, HostUnreachable, ignoreNotRunning, ignoreUnreachableHost } from "../docker/container.ts";
import { readDiskSpace } from "../docker/diskSpace.ts";
import { findLogErrors } from "../docker/logErrors.ts";
import type { ClusterPlan, ScopePlan } from "../model/clusterPlan.ts";
import { isArbiterHealthy, readArbiter, readFastFailover } from "../observe/arbiter.ts";
import { readRecentCrashes } from "../observe/crashes.ts";
import { readDeployments } from "../observe/deployment.ts";
import {
  type ArbiterState,
  type ContainerState,
  type Evidence,
  type GatherOptions,
  type NoAnswer,
  noAnswer,
  serverOf,
} from "../observe/evidence.ts";
import { readMetrics } from "../observe/metrics.ts";
import { readServerState, type Server } from "../observe/server.ts";
import { readSessions } from "../observe/sessions.ts";
import type { Connections } from "../postgres/connections.ts";
import { Patroni, type PatroniView } from "../postgres/patroni.ts";
import { findDrift } from "../runtime/drift.ts";
import { runtimeFeatures } from "../runtime/runtimeFeatures.ts";

/** Gathers the evidence. `servers` resolves earlier, as soon as every server has responded or failed. */
export function gather(plan: ClusterPlan, connections: Connections, options: GatherOptions = {}) {
  const { load, packages, secrets } = options;
  const failures: NoAnswer[] = [];
  // One reading that fails must neither abort the others nor go unreported.
  const recordFailure = (error: unknown) => void failures.push(noAnswer(error));
  const servers = byName(plan.nodes, async (name) =>
    withLoggedErrors(containerOf(plan, name), await readNode(plan, connections, name)),
  );
  const arbiter = readArbiter(plan);
  // The backups feature checks the repository's disk.
  const withData = plan.containers.filter(({ role, volumeMount }) => volumeMount !== undefined && role !== "backup");
  const common = allOf<Omit<Evidence, "at">>({
    plan,
    isForUp: !load,
    containers: byName(plan.containers, (name) => readContainerState(plan, name)),
    servers,
    patroni: byName(plan.scopes, (_, scope) => readPatroni(plan, scope, arbiter)),
    arbiter,
    fastFailover: byName(plan.fastFailover === false ? [] : plan.nodes, (name) =>
      readFastFailover(plan, name).catch(noAnswer),
    ),
    diskSpace: byName(withData, (name, { volumeMount }) =>
      readDiskSpace(containerOf(plan, name), volumeMount!.path).catch(recordFailure),
    ),
    deployments: readDeployments(plan),
    crashes: byName(plan.nodes, async (name) =>
      readRecentCrashes(containerOf(plan, name), serverOf({ servers: await servers }, name)?.countsSince).catch(
        (error) => recordFailure(error) ?? [],
      ),
    ),
    exhaustedConnections: servers.then((states) => {
      const full = plan.nodes.filter(({ name }) => isFull(states[name]!));
      return byName(full, (name) =>
        readSessions(containerOf(plan, name)).catch((error) => ({ text: noAnswer(error).noAnswer })),
      );
    }),
    drift: byName(plan.scopes, async (_, scope) => findDrift(plan, scope, await servers, connections, secrets)),
    metrics: load ? readMetrics(plan) : undefined,
    packages,
    backups: [], // replaced by what the backups feature observes
  });
  const ofFeatures = Promise.all(runtimeFeatures.map((each) => each.observe?.(plan, servers).catch(recordFailure)));
  const evidence = Promise.all([common, ofFeatures]).then(
    ([base, parts]): Evidence => Object.assign({ ...base, failures, at: Date.now() }, ...parts),
  );
  return { servers, evidence };
}

/** Whether the server has no connection left for clients. */
const isFull = (state: Server | NoAnswer): boolean =>
  "noAnswer" in state ? state.server === "full" : state.sessions >= state.mostSessions;

/** `Promise.all` for the properties of an object. */
async function allOf<T>(parts: { readonly [K in keyof T]: T[K] | Promise<T[K]> }): Promise<T> {
  const entries = Object.entries(parts).map(async ([name, part]) => [name, await part]);
  return Object.fromEntries(await Promise.all(entries));
}

/** Adds the errors in the log of a server that does not accept connections. The cause may be dozens of lines back. */
async function withLoggedErrors(container: Container, state: Server | NoAnswer): Promise<Server | NoAnswer> {
  if (!("noAnswer" in state) || state.server !== "unavailable") return state;
  const log = await container.logTail(1000).catch(ignoreNotRunning);
  return { ...state, logErrors: findLogErrors(log ?? "") };
}

/** Runs `read` for all items concurrently. */
export async function byName<Item extends { readonly name: string }, T>(
  items: readonly Item[],
  read: (name: string, item: Item) => Promise<T>,
): Promise<Record<string, T>> {
  const entries = items.map(async (item) => [item.name, await read(item.name, item)] as const);
  return Object.fromEntries(await Promise.all(entries));
}

async function readContainerState(plan: ClusterPlan, name: string): Promise<ContainerState> {
  const container = containerOf(plan, name);
  const info = await container.inspect().catch((error) => {
    ignoreUnreachableHost(error);
    return error as HostUnreachable;
  });
  if (info instanceof HostUnreachable) return { state: "unknown", error: info.message };
  if (info === undefined) {
    const renamed = await findRenamedContainer(container, plan.stack, name);
    return { state: "absent", ...(renamed && { renamed }) };
  }
  const { Status, StartedAt, FinishedAt, Error: error, ExitCode } = info.State;
  const running = Status === "running" || Status === "paused";
  const { IPAddress: address, Aliases: aliases } = info.NetworkSettings.Networks[plan.network] ?? {};
  return {
    state: Status,
    image: info.Config.Image,
    // Docker reports year 1 as the finish time of a container that has never run.
    since: running ? StartedAt : Status === "created" ? info.Created : FinishedAt,
    ...(error && { error }),
    ...(!running && { exitCode: ExitCode }),
    ...(address && { address, aliases: aliases ?? [] }),
  };
}

export async function readNode(plan: ClusterPlan, connections: Connections, node: string): Promise<Server | NoAnswer> {
  try {
    return await connections.use(containerOf(plan, node), (client) => readServerState(client, plan.database));
  } catch (error) {
    return noAnswer(error);
  }
}

/** Does not wait for Patroni while etcd is unhealthy: Patroni then blocks its callers, and knows no more than the servers do. */
async function readPatroni(
  plan: ClusterPlan,
  scope: ScopePlan,
  arbiter: Promise<ArbiterState | NoAnswer>,
): Promise<PatroniView | NoAnswer> {
  const etcdDown = arbiter.then((state) =>
    isArbiterHealthy(state)
      ? new Promise<never>(() => {})
      : { noAnswer: "Patroni cannot report the primary while etcd is unavailable" },
  );
  const read = async () =>
    (await new Patroni(plan, scope).view()) ?? { noAnswer: "Patroni is not responding on any node" };
  return Promise.race([etcdDown, read().catch(noAnswer)]);
}
