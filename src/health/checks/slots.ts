import { upgradeRole } from "../../cluster/config/patroni.ts";
import { archiveSlot } from "../../cluster/config/settings.ts";
import { undrainCommand } from "../../features/drain/runtime.ts";
import { psqlOnPrimary, type ScopePlan, slotOf } from "../../model/clusterPlan.ts";
import { type Finding, fail, needing, note, pass, type Remedy, streamingTo, upRepairs } from "../../model/finding.ts";
import { limits } from "../../observe/alerts.ts";
import {
  declaredSettings,
  type Evidence,
  permanentLogicalSlots,
  primaryOf,
  serverOf,
  writableNodes,
} from "../../observe/evidence.ts";
import { subscriberSlotPrefix } from "../../replication/subscription.ts";
import { commandLine, logsCommand, superuserPsql } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";

/** Checks the replication slots of standbys, subscribers and CDC clients. */
export function examineSlots(evidence: Evidence, scope: ScopePlan): Finding[] {
  const [primary] = writableNodes(evidence, scope);
  if (primary === undefined) return examineStandbyOnlySlots(evidence, scope, []);
  const slots = serverOf(evidence, primary)?.slots ?? [];
  const others = slots.filter(({ name }) => !name.startsWith(archiveSlot)); // the backup checks cover those
  const retention = others.map(({ name, status, active, kept, left }) => {
    const node = scope.nodes.find((each) => slotOf(each) === name);
    const drained = evidence.plan.drained?.find(({ containers }) => containers.map(slotOf).includes(name));
    const subject = node === undefined ? `slot ${name}` : "its slot";
    const fault = (detail: string, remedy: Remedy) =>
      needing(
        fail("slot", detail, drained ? undrainCommand(evidence.plan.stack, drained.name) : remedy, node),
        ...(node ? streamingTo(node) : []),
      );
    if (status === "lost") {
      // A running node gets a new slot, and is re-cloned if necessary.
      const remedy = node ? upRepairs(evidence.plan) : lostSlotRemedy(evidence, name, primary);
      return fault(`${subject} is lost: it fell behind by more than max_slot_wal_keep_size`, remedy);
    }
    const retained = `${subject} holds back ${formatBytes(Math.max(0, kept ?? 0))} of WAL`;
    // A slot that keeps up also shows as `unreserved` while its last WAL file is about to be recycled, hence `!active`.
    if (
      (status === "unreserved" && !active) ||
      (left !== null && kept !== null && kept > limits.slot * (left + kept))
    ) {
      const detail = `${retained}, near max_slot_wal_keep_size${active ? "" : ", and has no connected client"}`;
      const remedy = node
        ? "bring the node back soon, or raise the limit"
        : active
          ? activeSlotRemedy(evidence, name, primary)
          : `start its CDC client soon, or raise the limit; if the slot is not needed: ${dropSlotCommand(evidence, name, primary)}`;
      return fault(detail, remedy);
    }
    return pass("slot", retained, node);
  });
  // `ensureSlots` reports a slot that the primary lacks, as drift or as a loss.
  const declared = evidence.plan.slots
    .filter(({ name, remove }) => !remove && slots.some((slot) => slot.name === name))
    .map(({ name }) => name);
  const sync = scope.replicatesFrom ? [] : examineSlotSync(evidence, scope, declared);
  const capacity = examineSlotCapacity(evidence, scope, primary, slots.length);
  // For the declared slots on the primary, `examineSlotSync` has already reported which standbys lack them, and why.
  return [...retention, ...sync, ...capacity, ...examineStandbyOnlySlots(evidence, scope, declared)];
}

/** Nodes need slots too, so CDC clients can use up the slot that the next node would need. */
function examineSlotCapacity(evidence: Evidence, scope: ScopePlan, primary: string, used: number): Finding[] {
  if (used < Number(declaredSettings(scope).all.postgresql.parameters.max_replication_slots)) return [];
  const what = `all ${used} replication slots are in use, so no node, subscriber or CDC client can be added`;
  const remedy = `raise \`max_replication_slots\` in \`parameters\`; or drop a slot that is not needed: ${dropSlotCommand(evidence, "NAME", primary)}`;
  return [note("slots", what, remedy, primary)];
}

const dropSlotCommand = ({ plan }: Evidence, name: string, node: string): string =>
  `${superuserPsql(plan.stack, node)} -d postgres -c "select pg_drop_replication_slot('${name}')"`;

function lostSlotRemedy(evidence: Evidence, name: string, primary: string): Remedy {
  if (name.startsWith(subscriberSlotPrefix)) return upRepairs(evidence.plan);
  if (name.startsWith(upgradeRole))
    return `its database has to be copied again: ${dropSlotCommand(evidence, name, primary)}; \`status\` then shows the next step`;
  const declared = evidence.plan.slots.some((slot) => slot.name === name);
  const recreate = declared ? `; ${commandLine("up")} --stack ${evidence.plan.stack} --allow-data-loss` : "";
  return `its CDC client has to start over with a new slot: ${dropSlotCommand(evidence, name, primary)}${recreate}`;
}

/**
 * The remedy for a slot whose client is connected but retains WAL. Debezium confirms its position only when it gets an event, and
 * then only the position before that event, so it retains all WAL while its tables are idle. A logical message counts as an
 * event. PostgreSQL in turn advances the slot only to the previous confirmation, hence three messages.
 */
function activeSlotRemedy({ plan }: Evidence, name: string, primary: string): string {
  if (name.startsWith(subscriberSlotPrefix))
    return "its subscriber is connected but behind. If it reports an error, fix that first; otherwise raise the limit";
  const database = plan.slots.find((slot) => slot.name === name)?.database ?? plan.database;
  const message = `${psqlOnPrimary(plan, primary)} -d ${database} -c "select pg_catalog.pg_logical_emit_message(true, 'heartbeat', '')"`;
  return `its CDC client is connected, but has not confirmed its position for a long time. If the tables that it captures are idle, a few changes, minutes apart, let it advance. For Debezium: \`for _ in 1 2 3; do ${message}; sleep 120; done\`. A heartbeat does this automatically (docs/how-to/applications.md)`;
}

/** Checks that the declared CDC slots are synchronized to every standby, so that they survive a failover. */
function examineSlotSync(evidence: Evidence, scope: ScopePlan, declared: readonly string[]): Finding[] {
  const { logical } = evidence.plan;
  if (logical && scope.name !== logical.publisher) return [];
  return declared.flatMap((name) => {
    const unsynced = scope.nodes.filter((node) => {
      const server = serverOf(evidence, node);
      return (
        server?.standby && !server.slots.some((slot) => slot.name === name && slot.copied && slot.status !== "lost")
      );
    });
    const what = `slot ${name} is not synchronized to this standby yet: after a failover to it, the CDC client would miss changes`;
    const remedyOn = (node: string) =>
      serverOf(evidence, node)?.slots.some((slot) => slot.name === name && slot.copied === false)
        ? `this node has a local slot of the same name, which may also block the synchronization of other slots. Connect the CDC client to \`port\`, and drop the local slot, which loses its unread changes: ${dropSlotCommand(evidence, name, node)}`
        : `a standby synchronizes the slot within seconds of starting to stream; if not, its log has the reason: ${logsCommand(evidence.plan.stack, node)}. The slot is also synchronized when the CDC client catches up`;
    return unsynced.map((node) => ({ ...pass("slot", what, node), remedy: remedyOn(node) }));
  });
}

/** Slots left behind on an old primary, or created on a standby. They keep vacuum from removing catalog rows on all nodes. */
function examineStandbyOnlySlots(evidence: Evidence, scope: ScopePlan, reported: readonly string[]): Finding[] {
  const skipped = [...reported, ...permanentLogicalSlots(evidence, scope)];
  const onPrimary = primaryOf(evidence, scope)?.server.slots.map(({ name }) => name) ?? [];
  return scope.nodes.flatMap((node) => {
    const server = serverOf(evidence, node);
    const unused = server?.standby
      ? server.slots.filter(({ name, copied, active }) => copied === false && !active && !skipped.includes(name))
      : [];
    const what = (name: string) =>
      `slot ${name} ${onPrimary.includes(name) ? "is not synchronized with the primary's slot of that name" : "exists only on this standby"} and has no connected client; it keeps vacuum from removing dead rows on the primary`;
    return unused.map(({ name }) => ({
      ...pass("slot", what(name), node),
      remedy: `if the slot is from when ${node} was the primary, its CDC client can continue after a switchover: \`${commandLine("switchover")} --stack ${evidence.plan.stack} --to ${node}\`. If the slot is not needed: ${dropSlotCommand(evidence, name, node)}`,
    }));
  });
}
