import { globSync, writeFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { ContainerNotRunning, hasStatusCode } from "../../../src/docker/container.ts";
import { until } from "../../../src/util/until.ts";
import { setBreakpoint } from "../../support/breakpoint.ts";
import type { TestCluster } from "../../support/cluster.ts";
import type { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { soon } from "../../support/nodes.ts";
import { crashPoints, type Operation } from "../crashes/crashPoints.ts";
import type { Fault, FaultKind } from "./schedule.ts";

/** Causes a fault on a host, and returns what ends it. Undefined if the other faults have prevented it. */
type Inject = (on: ClusterOnHosts, host: number, fault: Fault) => Promise<(() => Promise<unknown>) | undefined>;

const others = (host: number) => [(host % 3) + 1, ((host + 1) % 3) + 1] as const;

const partition =
  (links: (host: number) => readonly (readonly [from: number, to: number])[]): Inject =>
  async ({ hosts }, host) => {
    for (const [from, to] of links(host)) hosts.way(from, to, "down");
    return async () => {
      for (const [from, to] of links(host)) hosts.way(from, to, "up");
    };
  };
const outgoing = (host: number) => others(host).map((other) => [host, other] as const);
const incoming = (host: number) => others(host).map((other) => [other, host] as const);

/** Freezes the cgroup directly. If `docker pause` catches a `docker exec` while it starts, `docker unpause` waits forever. */
const pause =
  (name: (host: number) => string): Inject =>
  async ({ cluster }, host) => {
    const { Id } = (await cluster.container(name(host)).inspect())!;
    const [file] = globSync([`/sys/fs/cgroup/freezer/*/${Id}/freezer.state`, `/sys/fs/cgroup/*/${Id}/cgroup.freeze`]);
    if (file === undefined) return undefined;
    const isVersion1 = file.endsWith("freezer.state");
    writeFileSync(file, isVersion1 ? "FROZEN" : "1");
    return async () => writeFileSync(file, isVersion1 ? "THAWED" : "0");
  };

/** The command may refuse or fail because of the other faults. It must end, and lose nothing. */
const patronictl = ({ cluster }: ClusterOnHosts, host: number, ...args: readonly string[]) =>
  cluster.container(`pg-${host}`).exec(["timeout", "60", "patronictl", ...args]);

const onMember =
  (command: "restart" | "reinit"): Inject =>
  async (on, host) => {
    await patronictl(on, host, command, "--force", on.cluster.name, `pg-${host}`);
    return async () => {};
  };

/** Kills a node at one of the crash points of an operation, which `begin` causes. */
const killDuring =
  (operations: readonly Operation[], begin: (...args: Parameters<Inject>) => Promise<unknown>): Inject =>
  async (on, host, fault) => {
    const points = crashPoints.filter(([operation]) => operations.includes(operation));
    // The fault's duration is a random number that the seed repeats.
    const [, , opens] = points[Math.round(fault.seconds * 10) % points.length]!;
    using breakpoint = await setBreakpoint(on.hosts, host, opens);
    await begin(on, host, fault);
    if ((await breakpoint.reached(45_000)) === undefined) return undefined;
    return await injectors["kill container"](on, host, fault);
  };

const injectors: Readonly<Record<FaultKind, Inject>> = {
  isolate: partition((host) => [...outgoing(host), ...incoming(host)]),
  "drop outgoing": partition(outgoing),
  "drop incoming": partition(incoming),
  "cut one link": partition((host) => [outgoing(host)[0]!, incoming(host)[0]!]),
  "pause container": pause((host) => `pg-${host}`),
  "pause etcd": pause((host) => `arbiter-h${host}`),
  async "kill container"({ cluster }, host) {
    const { handle } = cluster.container(`pg-${host}`);
    await handle.kill();
    return () => handle.start();
  },
  async "kill postmaster"({ cluster }, host) {
    // Exit code 1: the server is not running at this moment, after an earlier fault.
    await cluster.shell(`pg-${host}`, "pkill -KILL --oldest -x postgres || [ $? = 1 ]");
    return async () => {};
  },
  async "power loss"({ hosts }, host) {
    hosts.kill(host);
    return () => hosts.boot(host);
  },
  async "kill client host"({ hosts }) {
    hosts.kill(4);
    return () => hosts.boot(4);
  },
  async drain({ cluster }, host) {
    // Like a switchover, both commands may fail because of the other faults. `undrain` starts the containers even then.
    await tryWhenUnlocked(cluster, "drain", "--host", `h${host}`);
    return () => tryWhenUnlocked(cluster, "undrain", "--host", `h${host}`);
  },
  async switchover({ cluster }) {
    // The command may refuse or fail because of the other faults. It must end, and lose nothing.
    const ended = cluster.try("switchover");
    return () => ended;
  },
  "kill during clone": killDuring(["reinit", "clone"], onMember("reinit")),
  "kill during rewind": killDuring(["rewind"], async ({ cluster }, host) => {
    const { handle } = cluster.container(`pg-${host}`);
    await handle.kill();
    await handle.start();
  }),
  "patronictl restart": onMember("restart"),
  "patronictl reinit": onMember("reinit"),
  async "patronictl switchover"(on, host) {
    await patronictl(on, host, "switchover", "--force", "--candidate", `pg-${host}`);
    return async () => {};
  },
  async "patronictl pause"(on, host) {
    await patronictl(on, host, "pause");
    const isResumed = async () => {
      const { stdout, stderr } = await patronictl(on, host, "resume");
      return /Success|not paused/.test(stdout + stderr);
    };
    return () => soon("the cluster is resumed", isResumed);
  },
};

/** Returns once the fault is over: false if it was prevented, as when Docker was just restarting its container. */
export async function inject(on: ClusterOnHosts, primary: number, fault: Fault): Promise<boolean> {
  await delay(fault.start * 1000);
  const host = ((primary - 1 + fault.target) % 3) + 1;
  const end = await injectors[fault.kind](on, host, fault).catch((error) => {
    if (hasStatusCode(error, 409) || error instanceof ContainerNotRunning) return undefined;
    throw error;
  });
  if (end === undefined) return false;
  await delay(fault.seconds * 1000);
  await end();
  return true;
}

/** The command of another fault may have the cluster lock. */
function tryWhenUnlocked(cluster: TestCluster, verb: string, ...options: readonly string[]): Promise<true> {
  const hasRun = async () => !(await cluster.try(verb, ...options)).stderr.includes(" is locked by ") || undefined;
  return until(hasRun, {
    timeout: 900_000,
    interval: 2_000,
    onTimeout: () => new Error(`${verb} did not get the lock`),
  });
}
