import type { Client } from "pg";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { type Finding, fail, remedyText, unknown, upRepairs } from "../../model/finding.ts";
import { alerts } from "../../observe/alerts.ts";
import { type Evidence, type NoAnswer, noAnswer, writableNodes } from "../../observe/evidence.ts";
import { withConnection } from "../../postgres/connections.ts";
import { type Blocker, blockersQuery } from "../../replication/lockWaits.ts";
import { hasValidSlot } from "../../replication/subscription.ts";
import { describeWorkerError, parseWorkerErrors, type WorkerError } from "../../replication/workerErrors.ts";
import { commandLine } from "../../util/commandLine.ts";
import { formatSpan } from "../../util/units.ts";
import { untilOrTimeout } from "../../util/until.ts";
import { ddlTriggersEnabled } from "./install.ts";
import { findUnpublished } from "./publications.ts";
import { psqlFor, quoteTableName, remedyFor } from "./remedies.ts";
import { subscribersOf, subscriptionName } from "./subscriber.ts";
import { readSubscriptionState, type SubscriptionState } from "./subscriptionState.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** Set in mode logical, while the publisher has a primary. */
    readonly subscriptions?: LogicalStatus | NoAnswer | undefined;
  }
}

/** The state of logical replication according to the catalogs. Reads no rows and awaits no catch-up: cheap enough for `status`. */
interface LogicalStatus {
  /** Tables that should be published, by name or by schema, but are not. */
  readonly unpublished: readonly string[];
  readonly replicatesDdl: boolean;
  /** Only subscribers that have a primary. */
  readonly subscribers: readonly SubscriptionStatus[];
}

interface SubscriptionStatus extends SubscriptionState {
  readonly node: string;
  readonly primary: string;
  readonly hasSlot: boolean;
  /** Recent errors of the subscription's workers, oldest first. */
  readonly errors: readonly WorkerError[];
  readonly blockedBy: readonly Blocker[];
}

export async function observeSubscriptions(
  plan: ClusterPlan,
  servers: Evidence["servers"],
): Promise<Evidence["subscriptions"]> {
  const { logical } = plan;
  const primaryOf = (scope: string) => writableNodes({ servers }, plan.scopes.find(({ name }) => name === scope)!)[0];
  const publisherPrimary = logical && primaryOf(logical.publisher);
  if (!publisherPrimary) return undefined;
  const onNode = <T>(node: string, work: (client: Client) => Promise<T>) =>
    withConnection(
      containerOf(plan, node),
      (client) => client.query("set statement_timeout = '10s'; set jit = off").then(() => work(client)),
      plan.database,
    );
  return onNode(publisherPrimary, async (publisher) => {
    const subscribers: SubscriptionStatus[] = [];
    for (const node of subscribersOf(plan)) {
      const primary = primaryOf(node);
      if (primary === undefined) continue;
      const errors = parseWorkerErrors(await containerOf(plan, primary).logTail(200));
      const hasSlot = await hasValidSlot(publisher, subscriptionName(node));
      await onNode(primary, async (subscriber) => {
        const state = await readSubscriptionState(logical, node, publisher, subscriber);
        const mayBeBlocked = !state.isApplying && /lock timeout/.test(errors.at(-1)?.message ?? "");
        const blockedBy = mayBeBlocked ? await findWorkerBlockers(subscriber) : [];
        subscribers.push({ ...state, node, primary, hasSlot, errors, blockedBy });
      });
    }
    const { replicatesDdl } = (await publisher.query(`select ${ddlTriggersEnabled} as "replicatesDdl"`)).rows[0];
    return { unpublished: await findUnpublished(publisher, logical), replicatesDdl, subscribers };
  }).catch(noAnswer);
}

export function examineSubscriptions(evidence: Pick<Evidence, "plan" | "subscriptions" | "metrics">): Finding[] {
  const { plan, subscriptions, metrics } = evidence;
  if (subscriptions === undefined) return [];
  if ("noAnswer" in subscriptions) {
    const remedy = `if this persists, see the logs: ${commandLine("logs")} --stack ${plan.stack}`;
    return [unknown("subscriptions", `not checked: ${subscriptions.noAnswer}`, remedy)];
  }
  const publishRemedy = upRepairs(plan, "; if the table was renamed or dropped, edit `publications` first");
  const noDdl = "schema changes are not replicated: an event trigger postgres_cluster_* was dropped or disabled";
  const { publisher } = plan.logical!;
  return [
    ...(subscriptions.replicatesDdl ? [] : [fail("tables", noDdl, upRepairs(plan), publisher)]),
    ...subscriptions.unpublished.map((table) => fail("tables", `${table} is not published`, publishRemedy, publisher)),
    ...subscriptions.subscribers.flatMap((each) => {
      const broken = examineBroken(plan, each);
      return broken ? [broken] : [...examineStall(plan, each, metrics), ...examineTables(plan, each)];
    }),
  ];
}

/** Finds a fault that stops the whole subscription. */
function examineBroken(plan: ClusterPlan, subscription: SubscriptionStatus): Finding | undefined {
  const { node, primary, enabled, wasSubscribed, lostPublications } = subscription;
  const resync = upRepairs(plan, `: it copies all tables of ${node} again`);
  const lost = (cause: string) =>
    fail("subscription", `${cause}, so ${node} has missed every change since`, resync, node);
  if (enabled === null) {
    return wasSubscribed
      ? lost("the subscription was dropped")
      : fail("subscription", "has no subscription", upRepairs(plan), node);
  }
  if (lostPublications.length > 0) return lost(`publication ${lostPublications.join(", ")} was dropped`);
  if (!subscription.hasSlot) return lost("the replication slot on the publisher is missing or invalidated");
  if (enabled) return undefined;
  const enable = psqlFor(containerOf(plan, primary), plan, `alter subscription ${subscriptionName(node)} enable`);
  return fail("subscription", "the subscription is disabled", enable, node);
}

const stallAlert = alerts.find(({ name }) => name === "PostgresSubscriptionStands")!;

/** Reports a stalled subscription. The duration comes from the node's own metric; the cause from its log and locks. */
function examineStall(
  plan: ClusterPlan,
  { node, primary, errors, blockedBy }: SubscriptionStatus,
  metrics: Evidence["metrics"],
): Finding[] {
  const seconds = metrics?.[primary]?.find(({ name }) => name === stallAlert.metric)?.value ?? 0;
  if (seconds <= stallAlert.above!) return [];
  const problem = `${node} has applied nothing from the publisher for ${formatSpan(1000 * seconds)}`;
  const finding = stallFinding(plan, node, containerOf(plan, primary), problem, errors.at(-1), blockedBy);
  return [{ ...finding, code: "stalled" }];
}

/** A finding for `problem`, with its cause and remedy. `blockedBy`: sessions on the subscriber that hold locks a worker waits for. */
export function stallFinding(
  plan: ClusterPlan,
  node: string,
  container: Container,
  problem: string,
  error: WorkerError | undefined,
  blockedBy: readonly Blocker[],
): Finding {
  if (blockedBy.length === 0) {
    const detail = error ? `${problem}: ${describeWorkerError(error)}` : problem;
    return fail("subscription", detail, remedyFor(plan, node, container, error), node);
  }
  const [who, end] = (["who", "end"] as const).map((key) => blockedBy.map((each) => each[key]).join("; "));
  const remedy = `replication resumes when the blocking transaction ends. To end it now: ${psqlFor(container, plan, end!)}`;
  return fail("subscription", `${problem}: the worker waits for ${who}`, remedy, node);
}

/** Polls for sessions that block a worker: one that replays DDL waits only 1 s for a lock, and is restarted a little later. */
export async function findWorkerBlockers(subscriber: Client): Promise<readonly Blocker[]> {
  const query = blockersQuery("array(select unnest(pg_blocking_pids(pid)) from pg_stat_subscription)");
  const readBlockers = async () => {
    const { rows } = await subscriber.query<Blocker>(query);
    return rows.length > 0 ? rows : undefined;
  };
  return (await untilOrTimeout(readBlockers, { timeout: 3_000 })) ?? [];
}

function examineTables(plan: ClusterPlan, subscription: SubscriptionStatus): Finding[] {
  const { node, primary, errors, missingTables, copying } = subscription;
  const container = containerOf(plan, primary);
  const createRemedy = upRepairs(plan, ": it creates and copies the table");
  const findings = missingTables.map((table) =>
    fail("tables", `${table} is published, but does not exist on ${node}`, createRemedy, node),
  );
  // An error of COPY names the table without its schema.
  const failing = copying.flatMap(({ table, name, isRunning }) => {
    const quoted = quoteTableName(table);
    const error = errors.findLast((each) => each.table === name || quoteTableName(each.table ?? "") === quoted);
    return error && !isRunning ? [{ ...error, table }] : [];
  });
  for (const error of failing) {
    const detail = `the initial copy of ${error.table} fails: ${describeWorkerError(error)}`;
    findings.push(fail("subscription", detail, remedyFor(plan, node, container, error), node));
  }
  if (copying.length === 0 || failing.length > 0) return findings;
  const names = copying.slice(0, 3).map(({ table }) => table);
  const more = copying.length > 3 ? ` and ${copying.length - 3} more` : "";
  const problem = `the initial copy of ${names.join(", ")}${more} has not finished, so rows are missing`;
  const error = copying.some(({ isRunning }) => isRunning) ? undefined : errors.findLast(({ table }) => !table);
  const remedy = `wait for the copy. If it does not finish, ${remedyText(remedyFor(plan, node, container, error))}`;
  const detail = error ? `${problem}. Last error: ${describeWorkerError(error)}` : problem;
  return [...findings, fail("subscription", detail, remedy, node)];
}
