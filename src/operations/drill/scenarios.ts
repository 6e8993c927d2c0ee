import { setTimeout as delay } from "node:timers/promises";
import { switchOver } from "../../cluster/nodes/switchover.ts";
import { awaitSlotsForSwitchover } from "../../cluster/nodes/syncedSlots.ts";
import type { Container } from "../../docker/container.ts";
import { switchSites } from "../../features/sites/switchover.ts";
import { type ClusterPlan, containerPlanOf, containersWithRole } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { versionOf, versions } from "../../model/postgres/versions.ts";
import { tooManyConnections } from "../../observe/evidence.ts";
import { Connections } from "../../postgres/connections.ts";
import type { Patroni } from "../../postgres/patroni.ts";
import { runCommand } from "../../util/subprocess.ts";
import { UserError } from "../../util/userError.ts";
import { createClient } from "./clients.ts";
import type { ScenarioName } from "./scenarioNames.ts";
import type { Witness } from "./witness.ts";

/** The cluster under test, and what a scenario needs to act on it. */
interface Drill {
  readonly plan: ClusterPlan;
  readonly patroni: Patroni;
  readonly connectionString: string;
  /** The primary before the fault. */
  readonly primary: string;
  /** On the primary's site. */
  readonly standbys: readonly string[];
  /** Any container of the stack, by the name of the node, or `arbiter` or `proxy`. */
  readonly container: (name: string) => Container;
  readonly witness: Witness;
  /** Records and prints an event. */
  readonly say: (what: string) => void;
  /** Registers cleanup for the end of the scenario, also after an error or Ctrl-C. `work` must be idempotent. */
  readonly undo: (work: () => Promise<unknown>) => void;
  readonly interrupted: AbortSignal;
}

/** Injects a fault and undoes it. The cluster has to recover without intervention. */
type Scenario = (drill: Drill) => Promise<void>;

/** A fault of one container. `done` and `undone` are the texts of its two events. */
interface Fault {
  readonly done: string;
  readonly undone: string;
  readonly inject: (container: Container, drill: Drill) => Promise<unknown>;
  readonly undo: (container: Container, drill: Drill) => Promise<unknown>;
}

/** Docker's restart policy does not apply after `docker kill` or `docker stop`, unlike after a crash. */
async function ensureRunning(container: Container): Promise<void> {
  if (!(await container.inspect())?.State.Running) await container.handle.start();
}

const killed: Fault = {
  done: "killed",
  undone: "started again",
  inject: ({ handle }) => handle.kill(),
  undo: ensureRunning,
};
const stopped: Fault = { ...killed, done: "stopped", inject: ({ handle }) => handle.stop() };
const frozen: Fault = {
  done: "frozen; nothing in it runs, and its connections stay open",
  undone: "unfrozen",
  inject: ({ handle }) => handle.pause(),
  undo: async (container) => {
    if ((await container.inspect())?.State.Paused) await container.handle.unpause();
  },
};
const disconnected: Fault = {
  done: "disconnected from the network",
  undone: "reconnected to the network",
  inject: ({ name, engine }, { plan }) => engine.getNetwork(plan.network).disconnect({ Container: name }),
  undo: async (container, { plan }) => {
    const info = await container.inspect();
    if (info === undefined || plan.network in info.NetworkSettings.Networks) return;
    const { aliases } = plan.containers.find((each) => each.container === container.name)!;
    const EndpointConfig = { Aliases: [...aliases] };
    await container.engine.getNetwork(plan.network).connect({ Container: info.Id, EndpointConfig });
  },
};

async function inject(drill: Drill, names: readonly string[], fault: Fault): Promise<() => Promise<void>> {
  const containers = names.map(drill.container);
  const undo = async () => void (await Promise.all(containers.map((each) => fault.undo(each, drill))));
  drill.undo(undo);
  drill.say(`${names.join(", ")}: ${fault.done}`);
  await Promise.all(containers.map((each) => fault.inject(each, drill)));
  return async () => {
    drill.say(`${names.join(", ")}: ${fault.undone}`);
    await undo();
  };
}

const sleepSeconds = (count: number, { interrupted }: Drill) => delay(count * 1000, undefined, { signal: interrupted });

/** The leader key's lease of 20 s, plus time for the election and the promotion. */
const failoverTimeoutMs = 45_000;

/** Injects a fault into the primary. Undoes it once a new primary has taken writes for 3 s, or after the failover has timed out. */
const failoverScenario =
  (fault: Fault, selectContainers = ({ primary }: Drill) => [primary]) =>
  async (drill: Drill) => {
    const undo = await inject(drill, selectContainers(drill), fault);
    const writesResumed = await drill.witness.awaitAcknowledgement(failoverTimeoutMs, drill.interrupted).then(
      () => true,
      (error) => {
        drill.interrupted.throwIfAborted();
        drill.say((error as Error).message);
        return false;
      },
    );
    if (writesResumed) await sleepSeconds(3, drill);
    await undo();
  };

/** Kills containers, and starts them again after `seconds`. */
async function killFor(drill: Drill, names: readonly string[], seconds: number): Promise<void> {
  const undo = await inject(drill, names, killed);
  await sleepSeconds(seconds, drill);
  await undo();
}

function containersOnPrimaryHost({ plan, primary }: Drill): string[] {
  const { host } = containerPlanOf(plan, primary);
  if (host === undefined)
    throw new UserError("This scenario needs a cluster with `hosts`: with a single host, no node would survive.");
  return plan.containers.filter((each) => each.host === host).map(({ name }) => name);
}

/**
 * Cuts over to the other major version and back. Uses an upgrade that is in progress; otherwise starts one, and abandons it at
 * the end. Each step runs in a child process, so that it does not delay the clients.
 */
async function upgradeAndRollBack({ plan, witness, say, undo, interrupted }: Drill): Promise<void> {
  const current = versionOf(plan);
  const inProgress = plan.nodes.map(versionOf).find((version) => version !== current);
  const next = inProgress ?? versions.find((version) => version > current);
  if (next === undefined) throw new UserError(`There is no newer version than PostgreSQL ${current}.`);
  const runUpgrade = (...options: readonly string[]) => {
    say(`upgrade ${options.join(" ")}`);
    const output: string[] = [];
    const onLine = (line: string) => {
      output.push(line);
      if (/^(Writes paused|Their data)| is replicating: /.test(line)) say(line);
    };
    const command = [process.argv[1]!, "upgrade", "--stack", plan.stack, ...options];
    return runCommand(process.execPath, command, { onLine }).catch((error) => {
      interrupted.throwIfAborted();
      throw new UserError(output.join("\n"), { cause: error });
    });
  };
  const [forward, back] = next > current ? ["--finish", "--back"] : ["--back", "--finish"];
  if (inProgress === undefined) undo(() => runUpgrade("--abandon"));
  await runUpgrade("--to", `${next}`);
  interrupted.throwIfAborted();
  undo(() => runUpgrade(back));
  await runUpgrade(forward);
  await witness.awaitAcknowledgement(failoverTimeoutMs, interrupted);
}

async function switchSitesAndBack({ plan, patroni, primary, witness, say, interrupted }: Drill): Promise<void> {
  const [remote] = patroni.sites().find(({ scope }) => !scope.nodes.includes(primary))?.scope.nodes ?? [];
  if (remote === undefined) throw new UserError("This scenario needs a cluster with two sites: see `hosts[].site`.");
  await using connections = new Connections();
  for (const to of [remote, primary, remote, primary]) {
    const explain = () => new UserError("Not every node streams from the primary after the switchover.");
    const from = await patroni.awaitStreaming({ timeout: 60_000, nodes: patroni.scope.nodes, interrupted, explain });
    const missing = await awaitSlotsForSwitchover(patroni, from, [to], connections, say);
    if (missing)
      throw new UserError(`The drill has stopped, with ${from} as the primary: slot ${missing} is not synchronized.`);
    await switchSites(plan, from, to, say);
    await witness.awaitAcknowledgement(failoverTimeoutMs, interrupted);
  }
}

export const scenarios: Readonly<Record<ScenarioName, Scenario>> = {
  kill: failoverScenario(killed),
  stop: failoverScenario(stopped),
  pause: failoverScenario(frozen),
  network: failoverScenario(disconnected),
  host: failoverScenario(killed, containersOnPrimaryHost),
  cable: failoverScenario(disconnected, containersOnPrimaryHost),
  restart: async ({ container, primary, say }) => {
    say(`${primary} restarts`);
    await container(primary).handle.restart();
  },
  postmaster: async ({ container, primary, say }) => {
    say(`${primary}: postmaster killed`);
    await container(primary).run(["sh", "-c", `kill -9 "$(head -n 1 ${paths.data}/postmaster.pid)"`]);
  },
  switchover: async ({ container, primary, say }) => {
    say(`${primary}: switchover requested`);
    await switchOver(container(primary), primary);
  },
  site: switchSitesAndBack,
  upgrade: upgradeAndRollBack,
  arbiter: async (drill) => {
    const arbiters = containersWithRole(drill.plan, "arbiter").map(({ name }) => name);
    await killFor(drill, arbiters, 25);
  },
  proxy: async ({ plan, container, say, undo }) => {
    const proxies = containersWithRole(plan, "proxy").map(({ name }) => container(name));
    undo(() => Promise.all(proxies.map(ensureRunning)));
    say("proxy is killed");
    // Kills every process except PID 1, which then exits.
    await Promise.all(proxies.map((each) => each.exec(["sh", "-c", "kill -9 -1"])));
  },
  "full-house": async (drill) => {
    await using idleClients = new AsyncDisposableStack();
    let count = 0;
    const connectUntilFull = async () => {
      for (;;) {
        const client = createClient(drill.connectionString, "postgres-cluster drill");
        try {
          await client.connect();
        } catch (error) {
          if ((error as { code?: string }).code === tooManyConnections) return;
          drill.interrupted.throwIfAborted();
          continue; // a busy server may accept no connection for a while
        }
        idleClients.defer(() => client.end());
        count++;
      }
    };
    await Promise.all(Array.from({ length: 8 }, connectUntilFull));
    drill.say(`all connections are in use, ${count} of them by the drill's idle clients`);
    await sleepSeconds(10, drill);
    drill.say("the idle clients disconnect");
  },
  "replica-loss": (drill) => killFor(drill, drill.standbys.slice(0, 1), 5),
  "kill-lagging": async (drill) => {
    const reconnect = await inject(drill, drill.standbys, disconnected);
    // Keep this short: standbys that lag by more than maximum_lag_on_failover (1 MB) would wait for the old primary.
    await sleepSeconds(1.5, drill);
    const restart = await inject(drill, [drill.primary], killed);
    await reconnect();
    await drill.witness.awaitAcknowledgement(failoverTimeoutMs, drill.interrupted);
    await sleepSeconds(3, drill);
    await restart();
  },
};
