import { dirname } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { engineAt } from "../../docker/engine.ts";
import { isMultiHost } from "../../model/addresses.ts";
import { type ClusterPlan, clientScope } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { pluralize } from "../../util/units.ts";
import { UserError, userMessage } from "../../util/userError.ts";
import type { Pace } from "./clients.ts";
import type { ScenarioName } from "./scenarioNames.ts";
import { scenarios } from "./scenarios.ts";
import { type Account, Witness, type WitnessOptions } from "./witness.ts";

/** The write load, and the fault to inject. */
export interface DrillOptions extends Pace, Pick<WitnessOptions, "writersConnectionString"> {
  readonly scenario: ScenarioName;
  /** Whether the clients connect through the pooler. */
  readonly pooled?: boolean | undefined;
}

/** Plain data without secrets. Times in milliseconds since the clients began. */
export interface DrillResult {
  readonly stack: string;
  readonly mode: string;
  readonly scenario: ScenarioName;
  /** ISO 8601. */
  readonly startedAt: string;
  /** No acknowledged row was lost, there was no split brain, and the cluster is healthy again. */
  readonly ok: boolean;
  readonly events: readonly DrillEvent[];
  /** When all standbys streamed from one primary again; null if that did not happen in time. */
  readonly wholeAt: number | null;
  /** Transactions that only the old primary had, and that it saved before it was rewound; null if there are none. */
  readonly keptAside: DivergedData | null;
  readonly account: Account;
}

interface DivergedData {
  /** A data directory in the old primary's container. */
  readonly folder: string;
  readonly transactions: number;
}

interface DrillEvent {
  readonly at: number;
  readonly what: string;
}

/** How long clients write before the fault and after the recovery, and how long the recovery may make no progress. */
const warmUpMs = 2_000;
const coolDownMs = 1_000;
const recoveryTimeoutMs = 120_000;

/**
 * Injects a fault into the live cluster while clients write, waits for the cluster to recover by itself, and accounts for every
 * row. Throws a UserError if the cluster is not healthy at the start. The fault is always undone, also if `interrupted`.
 */
export async function runDrill(
  plan: ClusterPlan,
  connectionString: string,
  { scenario, ...load }: DrillOptions,
  onEvent: (event: DrillEvent) => void,
  interrupted: AbortSignal,
): Promise<DrillResult> {
  if (plan.mode === "logical" && scenario !== "upgrade")
    throw new UserError("A drill needs a cluster that has standbys: mode async or quorum.");
  const patroni = new Patroni(plan, clientScope(plan));
  const primary = await awaitHealthyCluster(patroni, 30_000, interrupted);
  const startedAt = new Date().toISOString();
  await using witness = await Witness.start({ ...load, connectionString, nodeAt: (address) => nodeAt(plan, address) });
  const events: DrillEvent[] = [];
  const say = (what: string) => {
    events.push({ at: witness.now(), what });
    onEvent(events.at(-1)!);
  };
  say(`${pluralize(load.clients, "client")} writing, ${primary} is the primary`);
  await delay(warmUpMs, undefined, { signal: interrupted });
  {
    await using undoStack = new AsyncDisposableStack();
    await scenarios[scenario]({
      plan,
      patroni,
      connectionString,
      primary,
      standbys: patroni.siteOf(primary).scope.nodes.filter((node) => node !== primary),
      container: (name) => containerOf(plan, name),
      witness,
      say,
      undo: (work) => undoStack.defer(async () => void (await work())),
      interrupted,
    });
  }
  const wholeAt = await witness
    // Wait for a write first: Patroni briefly keeps reporting a dead node's last state.
    .awaitAcknowledgement(recoveryTimeoutMs, interrupted)
    .then(() => awaitHealthyCluster(patroni, recoveryTimeoutMs, interrupted))
    .then(
      () => witness.now(),
      (error) => {
        say(userMessage(error));
        return null;
      },
    );
  if (wholeAt !== null) say("the cluster is healthy: all standbys stream from the primary");
  const keptAside = wholeAt === null ? null : await findDivergedData(patroni.container(primary), startedAt);
  if (keptAside)
    say(
      `${primary} has saved ${pluralize(keptAside.transactions, "transaction")} that only it had: ${keptAside.folder}`,
    );
  await delay(coolDownMs, undefined, { signal: interrupted });
  const account = await witness.stop();
  const { stack, mode } = plan;
  const ok = account.ok && wholeAt !== null;
  return { stack, mode, scenario, startedAt, ok, events, wholeAt, keptAside, account };
}

async function nodeAt({ network, stack, hosts }: ClusterPlan, address: string): Promise<string> {
  if (isMultiHost({ hosts })) return address; // already a node name
  const { Containers } = await engineAt().getNetwork(network).inspect();
  const members = Object.values(Containers ?? {}) as { Name: string; IPv4Address: string }[];
  const member = members.find(({ IPv4Address }) => IPv4Address.startsWith(`${address}/`));
  return member?.Name.slice(`${stack}-`.length) ?? address;
}

async function findDivergedData(container: Container, since: string): Promise<DivergedData | null> {
  const script = `find ${paths.dataVolume} -maxdepth 2 -path '*/diverged-*/diverged.json' -newermt "$0" | tail -n 1`;
  const file = (await container.run(["sh", "-c", script, since])).trim();
  if (file === "") return null;
  const { transactions } = JSON.parse(await container.run(["cat", file]));
  return { folder: dirname(file), transactions };
}

/** Waits until all standbys stream from one primary, and returns its name. Throws a UserError after `timeoutMs` without progress. */
const awaitHealthyCluster = (patroni: Patroni, timeoutMs: number, interrupted: AbortSignal): Promise<string> =>
  patroni.awaitStreaming({
    timeout: timeoutMs,
    nodes: patroni.scope.nodes,
    interrupted,
    explain(behind) {
      const states = behind.map(({ name, state }) => `${name} is ${state}`);
      return new UserError(
        `The cluster is not healthy: there is no primary from which all other nodes stream: ${states.join(", ")}.`,
      );
    },
  });
