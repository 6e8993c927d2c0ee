import { readUpgradeState } from "../../cluster/upgradeState.ts";
import { Side } from "../../features/upgrade/sides.ts";
import type { Declared } from "../../model/change.ts";
import { type ClusterPlan, isClientScope, type ScopePlan } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { otherVersionOf, versionOf } from "../../model/postgres/versions.ts";

/**
 * How far an upgrade has come. No phase is stored: it follows from the stack file and from the settings of the database `postgres`.
 * `current` is the version that serves clients according to the stack file; `other` is the version of the second set of nodes.
 *
 * - `idle`: the stack file declares one version.
 * - `replicating`: the newer version replicates from the older one. The initial copy may be incomplete.
 * - `reverseReplicating`: the older version replicates from the newer one, so that a rollback loses no writes.
 * - `cutoverInterrupted`: a cutover or a rollback stopped halfway, so the stack file may be wrong about who serves clients.
 */
export type Phase =
  | { readonly name: "idle" }
  | {
      readonly name: "replicating" | "reverseReplicating" | "cutoverInterrupted";
      readonly current: number;
      readonly other: number;
    };

/** The option of `upgrade` that the operator gave. */
export type Action = { readonly to: number } | "finish" | "back" | "done" | "abandon";

/** Every step can be repeated after an interruption. After `recoverCutover`, the action is looked up again in the resulting phase. */
export type Step =
  | "addNodes"
  | "replicate"
  | "cutOver"
  | "completeCutover"
  | "recoverCutover"
  | "removeNodes"
  | "applyStackFile"
  | "refuseNoUpgrade"
  | "refuseSecondUpgrade"
  | "refuseWrongSide";

/** `toAnother` is `--to` with a version that is not being replicated to. */
type Column = "to" | "toAnother" | Extract<Action, string>;

// A step edits the stack file before it applies the edit, so an interrupted run may already show the next phase. That is why repeating
// `--finish` or `--back` completes the cutover, and repeating `--done` or `--abandon` applies the stack file, instead of being refused.
const transitions: Readonly<Record<Phase["name"], Step | Readonly<Record<Column, Step>>>> = {
  idle: {
    to: "addNodes",
    toAnother: "addNodes",
    finish: "refuseNoUpgrade",
    back: "refuseNoUpgrade",
    done: "applyStackFile",
    abandon: "applyStackFile",
  },
  replicating: {
    to: "replicate",
    toAnother: "refuseSecondUpgrade",
    finish: "cutOver",
    back: "completeCutover",
    done: "refuseWrongSide",
    abandon: "removeNodes",
  },
  reverseReplicating: {
    to: "replicate",
    toAnother: "refuseSecondUpgrade",
    finish: "completeCutover",
    back: "cutOver",
    done: "removeNodes",
    abandon: "refuseWrongSide",
  },
  cutoverInterrupted: "recoverCutover",
};

export function nextStep(phase: Phase, action: Action): Step {
  const row = transitions[phase.name];
  if (typeof row === "string") return row;
  if (typeof action === "string") return row[action];
  return phase.name !== "idle" && phase.other === action.to ? row.to : row.toAnother;
}

/** The phase that a stack file declares. This is the real phase unless a cutover was interrupted. */
export function declaredPhase(spec: ClusterSpec): Phase {
  const [current, other] = [versionOf(spec), otherVersionOf(spec)];
  if (other === undefined) return { name: "idle" };
  return { name: other > current ? "replicating" : "reverseReplicating", current, other };
}

/** Queries only the primaries that serve clients according to the stack file, so the other nodes need not run. */
export async function readPhase({ spec, plan }: Declared, readState = readStateOfPrimary): Promise<Phase> {
  const phase = declaredPhase(spec);
  if (phase.name === "idle") return phase;
  for (const scope of plan.scopes.filter(({ replicatesFrom }) => !replicatesFrom)) {
    // Closed: the stack file is not switched yet. `since`: the file is switched, but replication is not reversed yet.
    const { entrance, since } = await readState(plan, scope);
    if (entrance === "closed" || since) return { ...phase, name: "cutoverInterrupted" };
  }
  return phase;
}

/** Takes the upgrade's lock, so that another run's cutover is not mistaken for an interrupted one. */
async function readStateOfPrimary(plan: ClusterPlan, scope: ScopePlan) {
  await using side = await Side.find(plan, scope);
  if (isClientScope(plan, scope.name)) await side.lock();
  return await readUpgradeState(await side.client());
}
