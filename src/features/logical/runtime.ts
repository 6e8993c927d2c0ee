import type { Client } from "pg";
import { grantConnect, repairRoles } from "../../cluster/repairRoles.ts";
import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import type { Container } from "../../docker/container.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { type Finding, fail, note, pass, unknown, upRepairs } from "../../model/finding.ts";
import { type NoAnswer, noAnswer } from "../../observe/evidence.ts";
import type { Probe } from "../../observe/probe.ts";
import type { Connections } from "../../postgres/connections.ts";
import type { Blocker } from "../../replication/lockWaits.ts";
import { hasValidSlot, waitForCatchUp } from "../../replication/subscription.ts";
import { outOfWorkerSlots, parseWorkerErrors, type WorkerError } from "../../replication/workerErrors.ts";
import { logsCommand } from "../../util/commandLine.ts";
import { pluralize } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { compareTables, type TableComparison } from "./compareRows.ts";
import { subscriberRole } from "./install.ts";
import type { LogicalSpec } from "./keys.ts";
import { findOversizedRow, type OversizedRow } from "./largeRows.ts";
import {
  examinePublications,
  findLargeObjectTables,
  findTablesWithoutIdentity,
  type TableWithoutIdentity,
} from "./publications.ts";
import { copyAgainSql, psqlFor } from "./remedies.ts";
import { examineSubscriptions, findWorkerBlockers, observeSubscriptions, stallFinding } from "./statusChecks.ts";
import { onPrimary, publicationsOf, subscribersOf, subscriptionName } from "./subscriber.ts";
import { findTableDrift, type TableDrift } from "./tableDrift.ts";

interface ProbeResult {
  /** Problems of publications: the application cannot write to a table, or subscribers could not apply its changes. */
  readonly unwritable: readonly string[];
  readonly withoutIdentity: readonly TableWithoutIdentity[];
  readonly largeObjectTables: readonly string[];
  /** The errors that kept those three from being read. */
  readonly unchecked: readonly string[];
  readonly subscribers: readonly (SubscriberState | (NoAnswer & { readonly node: string }))[];
  /** A row that a node has too little memory for. If set, no other result is meaningful. */
  readonly oversizedRow?: OversizedRow | undefined;
}

const stateText = {
  streaming: "is streaming",
  unsubscribed: "has no subscription",
  disabled: "the subscription is disabled",
  slotLost: "the replication slot on the publisher is missing or invalidated",
  syncing: "the initial copy has not finished",
  stalled: "replication is stalled",
};

interface SubscriberState {
  readonly node: string;
  readonly container: Container;
  readonly state: keyof typeof stateText;
  readonly workerError?: WorkerError | undefined;
  /** Sessions on the subscriber that hold locks a worker waits for. */
  readonly blockedBy?: readonly Blocker[];
  readonly drift: readonly TableDrift[];
  readonly tables: readonly TableComparison[];
}

/** The time limit for comparing one subscriber's rows. */
const comparisonSeconds = 20;
/**
 * A subscription without progress counts as stalled after `shortStallMs` if a worker has failed meanwhile, else after `longStallMs` more.
 */
const shortStallMs = 3_000;
const longStallMs = 60_000;

/** Verifies that every subscriber is streaming and has every published row. */
const replicationProbe: Probe<ProbeResult | undefined> = {
  async gather({ plan, connections }) {
    const spec = plan.logical;
    if (spec === undefined) return undefined;
    const examine = (node: string) =>
      examineSubscriber(plan, node, connections).catch((error) => ({
        node,
        ...(error instanceof UserError ? { noAnswer: error.message } : noAnswer(error)),
      }));
    const unchecked = new Set<string>();
    const onPublisher = <T>(find: (client: Client, spec: LogicalSpec) => Promise<readonly T[]>) =>
      onPrimary(plan, spec.publisher, connections, (client) => find(client, spec)).catch((error) => {
        unchecked.add(noAnswer(error).noAnswer);
        return [];
      });
    const [unwritable, withoutIdentity, largeObjectTables, ...subscribers] = await Promise.all([
      onPublisher(examinePublications),
      onPublisher(findTablesWithoutIdentity),
      onPublisher(findLargeObjectTables),
      ...subscribersOf(plan).map(examine),
    ]);
    const allStreaming = subscribers.every((each) => "state" in each && each.state === "streaming");
    return {
      unwritable,
      withoutIdentity,
      largeObjectTables,
      unchecked: [...unchecked],
      subscribers,
      oversizedRow: allStreaming ? undefined : await findOversizedRow(plan, connections),
    };
  },
  judge(result, evidence) {
    if (result === undefined) return [];
    const { plan } = evidence;
    const { publisher } = plan.logical!;
    const { unwritable, withoutIdentity, largeObjectTables, unchecked, subscribers, oversizedRow } = result;
    // Faults that `status` also detects are in the report already.
    const reported = examineSubscriptions(evidence).filter(({ check }) => check === "subscription");
    const isReported = ({ node, state }: SubscriberState) =>
      state !== "streaming" &&
      reported.some((each) => each.node === node && (state !== "stalled" || each.code === "stalled"));
    if (oversizedRow) return [fail("subscription", oversizedRow.problem, oversizedRow.remedy, oversizedRow.node)];
    return [
      ...unwritable.map((problem) => fail("publications", problem, "follow the hint in the message", publisher)),
      ...unchecked.map((error) =>
        unknown(
          "publications",
          `could not be checked: ${error}`,
          `if this persists, see the log: ${logsCommand(plan.stack, publisher)}`,
          publisher,
        ),
      ),
      ...withoutIdentity.map(({ table, reason }) =>
        note("replica identity", `updates and deletes of ${table} fail: ${reason}`, addKeyRemedy, publisher),
      ),
      ...largeObjectTables.map((table) => ({
        ...pass("large objects", `${table} refers to large objects, which are not replicated`, publisher),
        remedy: "if subscribers need this data, store it in the table as text or bytea",
      })),
      ...subscribers.flatMap((each) =>
        "noAnswer" in each
          ? [unknown("subscription", each.noAnswer, upRepairs(plan), each.node)]
          : isReported(each)
            ? []
            : judgeSubscriber(plan, each),
      ),
    ];
  },
};

const addKeyRemedy = "if the application needs them, give the table a primary key without generated columns";

export const logical: RuntimeFeature = {
  observe: async (plan, servers) =>
    plan.logical ? { subscriptions: await observeSubscriptions(plan, await servers) } : {},
  examine: examineSubscriptions,
  async reconcile({ plan, scope, withClient }, repair) {
    // The new nodes of an upgrade get their roles from the old ones.
    if (!plan.logical || scope.replicatesFrom) return;
    const isPublisher = scope.name === plan.logical.publisher;
    await withClient(async (client) => {
      await repairRoles(client, [subscriberRole(plan.owner, isPublisher)], repair);
      if (isPublisher) await grantConnect(client, ["subscriber"], [plan.database], repair, { byName: true });
    });
  },
  probe: replicationProbe as RuntimeFeature["probe"] & {},
};

function examineSubscriber(plan: ClusterPlan, node: string, connections: Connections): Promise<SubscriberState> {
  const slot = subscriptionName(node);
  return onPrimary(plan, node, connections, (subscriber, container) =>
    onPrimary(plan, plan.logical!.publisher, connections, async (publisher) => {
      const { rows } = await subscriber.query(
        `select subenabled as enabled, exists (select from pg_subscription_rel where srsubid = oid and srsubstate <> 'r') as copying
           from pg_subscription where subname = $1`,
        [slot],
      );
      const inState = (state: SubscriberState["state"]) => ({ node, container, state, drift: [], tables: [] });
      if (rows.length === 0) return inState("unsubscribed");
      if (!rows[0].enabled) return inState("disabled");
      if (!(await hasValidSlot(publisher, slot))) return inState("slotLost");
      const countErrors = async () => {
        const { rows } = await subscriber.query(
          "select apply_error_count + sync_error_count as count from pg_stat_subscription_stats where subname = $1",
          [slot],
        );
        return rows[0].count;
      };
      const errorsBefore = await countErrors();
      const stallsFor = (milliseconds: number) =>
        waitForCatchUp(publisher, slot, undefined, milliseconds).then(
          () => false,
          (error) => {
            if (error instanceof UserError) return true;
            throw error;
          },
        );
      // A large transaction is slow but raises no errors, whereas a conflict raises one on every attempt.
      const stalled =
        (await stallsFor(shortStallMs)) && ((await countErrors()) !== errorsBefore || (await stallsFor(longStallMs)));
      if (stalled || rows[0].copying) {
        const hasNewErrors = (await countErrors()) !== errorsBefore;
        const isRelevant = ({ message }: WorkerError) => hasNewErrors || outOfWorkerSlots.test(message);
        const workerError = parseWorkerErrors(await container.logTail(200)).findLast(isRelevant);
        const mayBeBlocked = stalled && (workerError === undefined || /lock timeout/.test(workerError.message));
        const blockedBy = mayBeBlocked ? await findWorkerBlockers(subscriber) : [];
        return { ...inState(stalled ? "stalled" : "syncing"), workerError, blockedBy };
      }
      const target = { node, publications: publicationsOf(plan.logical!, node), slot, publisher, subscriber };
      const drift = await findTableDrift(target);
      const drifted = drift.map(({ table }) => table);
      return { ...inState("streaming"), drift, tables: await compareTables(target, comparisonSeconds, drifted) };
    }),
  );
}

function judgeSubscriber(
  plan: ClusterPlan,
  { node, container, state, workerError, blockedBy = [], drift, tables }: SubscriberState,
): Finding[] {
  if (state === "syncing" || state === "stalled")
    return [stallFinding(plan, node, container, stateText[state], workerError, blockedBy)];
  if (state !== "streaming") return [fail("subscription", stateText[state], upRepairs(plan), node)];
  const equalTables = Map.groupBy(
    tables.filter(({ differences }) => differences.length === 0),
    ({ skipped }) => skipped,
  );
  return [
    pass("subscription", stateText.streaming, node),
    ...drift.map(({ table, problem }) => fail("tables", `${table} ${problem}`, upRepairs(plan), node)),
    ...tables.filter(({ differences }) => differences.length > 0).map((each) => judgeTable(plan, container, each)),
    ...[...equalTables.values()].flatMap((group) => summarizeTables(group, node)),
  ];
}

/** Above this number, tables with the same outcome are summarized in one line. */
const maxListedTables = 20;

function summarizeTables(tables: readonly TableComparison[], node: string): Finding[] {
  const outcome = (group: readonly TableComparison[]) => {
    const { skipped } = group[0]!;
    const rowCount = group.reduce((sum, { rows }) => sum + rows, 0);
    return skipped === "" ? `${pluralize(rowCount, "row")} compared, no differences` : `not fully compared: ${skipped}`;
  };
  if (tables.length > maxListedTables) return [pass("rows", `${tables.length} tables: ${outcome(tables)}`, node)];
  return tables.map((each) => pass("rows", `${each.table}: ${outcome([each])}`, node));
}

function judgeTable(plan: ClusterPlan, container: Container, comparison: TableComparison): Finding {
  const { node, table, differences, triggers } = comparison;
  const shown = differences
    .slice(0, 3)
    .map(({ row, problem }) => `${row ? `the row with ${row}` : "a row"} ${problem}`);
  const more = differences.length > shown.length ? `, and ${differences.length - shown.length} more` : "";
  const triggerNames = triggers.map(({ name }) => name).join(", ");
  const fixes = triggers.map(({ fix }) => `${fix}; `).join("");
  const cause = triggerNames && `replicated rows may have been changed by trigger ${triggerNames}; `;
  const command = psqlFor(container, plan, `${fixes}${copyAgainSql(table)}`);
  const remedy = `${cause}${triggerNames && "limit triggers to local changes and "}copy the table again: ${command}`;
  return fail("rows", `${table}: ${shown.join(", ")}${more}`, remedy, node);
}
