import { subscriptionName } from "../../features/logical/subscriber.ts";
import { slotPrefix as upgradeSlotPrefix } from "../../features/upgrade/sides.ts";
import type { ScopePlan } from "../../model/clusterPlan.ts";
import { type Evidence, serverOf } from "../../observe/evidence.ts";
import { formatBytes } from "../../util/units.ts";
import type { MemberStatus } from "../status.ts";

/** Replication from one node to another. */
export interface Link {
  readonly from: string;
  readonly to: string;
  /** `good` only if the sender reports that it streams. */
  readonly result: "good" | "bad" | "unknown";
  /** The kind of replication, or its state if it does not stream. */
  readonly label: string;
  readonly lag?: string;
}

export interface LogicalSlot {
  readonly name: string;
  readonly active: boolean;
  /** The WAL that the subscriber has not confirmed. */
  readonly lagBytes: number | null;
}

/** By primary; undefined if it did not respond. */
export type LogicalSlots = Readonly<Record<string, readonly LogicalSlot[] | undefined>>;

type LinkEvidence = Pick<Evidence, "plan" | "servers" | "subscriptions">;
type LinkState = Omit<Link, "from" | "to">;

const unknownState: LinkState = { result: "unknown", label: "unknown" };

/** Whether a node is the primary of its Patroni cluster. */
export const leads = ({ role }: MemberStatus): boolean => ["primary", "publisher", "subscriber"].includes(role ?? "");

/** The link into each node that should replicate. There is none from a Patroni cluster without a primary. */
export function linksOf(evidence: LinkEvidence, members: readonly MemberStatus[], slots: LogicalSlots): Link[] {
  const { scopes, logical } = evidence.plan;
  const membersOf = (scope: ScopePlan) => members.filter(({ name }) => scope.nodes.includes(name));
  return scopes.flatMap((scope) => {
    const primary = membersOf(scope).find(leads)?.name;
    const standbys = membersOf(scope).filter((each) => !leads(each));
    const physical = primary ? standbys.map((each) => physicalLink(evidence, primary, each)) : [];
    const source = scopes.find((each) => each !== scope && each.name === (scope.replicatesFrom ?? logical?.publisher));
    const from = source && membersOf(source).find(leads)?.name;
    if (!from) return physical;
    return [{ from, to: primary ?? scope.nodes[0]!, ...logicalState(evidence, scope, slots[from]) }, ...physical];
  });
}

function physicalLink(evidence: LinkEvidence, primary: string, { name: to, lagSeconds }: MemberStatus): Link {
  const rowOn = (node: string) => serverOf(evidence, node)?.standbys.find(({ name }) => name === to);
  const from = [primary, ...Object.keys(evidence.servers)].find(rowOn) ?? primary;
  const row = rowOn(from);
  // A sender keeps its row for a frozen or disconnected standby until `wal_sender_timeout`.
  if (!serverOf(evidence, from) || (row && !serverOf(evidence, to))) return { from, to, ...unknownState };
  if (!row) return { from, to, result: "bad", label: "not streaming" };
  const lag = formatLag(row.replayLag, lagSeconds);
  if (row.state !== "streaming") return { from, to, result: "bad", label: row.state, lag };
  return { from, to, result: "good", label: row.syncState, lag };
}

function logicalState({ subscriptions }: LinkEvidence, scope: ScopePlan, slots: LogicalSlots[string]): LinkState {
  if (!slots) return unknownState;
  const used = slots.filter(({ name }) =>
    scope.replicatesFrom ? name.startsWith(upgradeSlotPrefix) : name === subscriptionName(scope.name),
  );
  if (used.length === 0) return { result: "bad", label: "not subscribed" };
  const lags = used.flatMap(({ lagBytes }) => lagBytes ?? []);
  const lag = formatLag(lags.length === used.length ? Math.max(...lags) : null);
  if (!used.every(({ active }) => active)) return { result: "bad", label: "not streaming", lag };
  if (!scope.replicatesFrom) {
    // A worker that keeps failing is restarted at once, so its slot is active most of the time.
    const known = subscriptions && "subscribers" in subscriptions ? subscriptions.subscribers : [];
    const subscription = known.find(({ node }) => node === scope.name);
    if (!subscription) return unknownState;
    if (!subscription.isApplying) return { result: "bad", label: "not applying", lag };
  }
  return { result: "good", label: "logical", lag };
}

function formatLag(bytes: number | null, seconds: number | null = null): string {
  if (bytes === null) return "lag unknown";
  return `lag ${formatBytes(bytes)}${seconds !== null && seconds >= 0.1 ? `, ${seconds.toFixed(1)} s` : ""}`;
}
