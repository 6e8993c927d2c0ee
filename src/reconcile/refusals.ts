import { recordedData } from "../cluster/dataRecord.ts";
import { type Deployment, editGuard, type Guards, pass, refuse, refuseIf } from "../cluster/guard.ts";
import { findRenameConflict } from "../cluster/nodes/databaseRename.ts";
import { checkKeptVolumes } from "../cluster/nodes/keptVolumes.ts";
import { findMemoryShortage } from "../cluster/nodes/memory.ts";
import { checkNodeStays } from "../cluster/nodes/movedNodes.ts";
import { checkUnvalidatedSettings } from "../cluster/nodes/pendingRestart.ts";
import { refuseStalledUpdate } from "../cluster/nodes/unfinishedUpdate.ts";
import { findDataLoss, findDiskShortage } from "../cluster/nodes/volumes.ts";
import { findUnreachableHosts } from "../docker/clusterContainers.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { otherVersionOf, versionOf } from "../model/postgres/versions.ts";
import { renderChanges } from "../plan/changes/review.ts";
import { commandLine } from "../util/commandLine.ts";
import { userMessage } from "../util/userError.ts";
import { checkPasswordRotation } from "./passwordRotation.ts";

/** Returns a refusal if a cluster that had data has lost its volumes: an empty database in its place would look like success. */
export async function checkLostVolumes(applied: ClusterPlan | undefined, plan: ClusterPlan) {
  return applied || recordedData(plan.stack) !== undefined ? findDataLoss(applied ?? plan) : undefined;
}

/** Edits that are refused whatever the cluster's condition. */
export const declarationGuards: Guards = {
  edit: [
    editGuard("whether this edit is supported", async (context) => {
      const list = context.changes.list.filter(({ cost }) => cost === "refused");
      if (list.length === 0) return pass();
      return refuse([renderChanges({ list }).trimEnd(), ...(await adviseUpgrade(context.applied, context))].join("\n"));
    }),
    editGuard("whether the nodes have enough memory", ({ applied, spec }) =>
      refuseIf(findMemoryShortage(applied.spec, spec)),
    ),
  ],
};

/** Edits that the cluster's current condition does not allow. */
export const clusterGuards: Guards = {
  edit: [
    editGuard("whether containers can move to other hosts", async ({ applied, plan }) =>
      refuseIf(await checkMovedContainers(applied.plan, plan)),
    ),
    editGuard("whether a node with the data stays on its host", async ({ applied, plan, isAfterRestore }) =>
      isAfterRestore ? pass() : refuseIf(await checkNodeStays(applied.plan, plan)),
    ),
    editGuard("whether the nodes would start again with their settings", checkUnvalidatedSettings),
    editGuard("whether the last rolling update has stalled", async ({ plan, image }) =>
      refuseIf(await refuseStalledUpdate(plan, image).catch(userMessage)),
    ),
    editGuard("whether the database was renamed", async ({ applied, plan, changes, connections }) => {
      if (!changes.list.some(({ cost }) => cost === "rename")) return pass();
      return refuseIf(await findRenameConflict(applied.spec.database, plan, connections));
    }),
    editGuard("whether a new node has the volume of an earlier one", async ({ applied, plan }) =>
      refuseIf(await checkKeptVolumes(applied.plan, plan)),
    ),
    editGuard("whether there is disk space for the new nodes", async ({ applied, plan }) => {
      const shortage = await findDiskShortage(applied.plan, plan);
      return refuseIf(shortage && `There is ${shortage}.`);
    }),
    editGuard("whether passwords can be rotated", async ({ applied, unfinished = [], spec, faults }) => {
      const passwords = Math.max(...[applied, ...unfinished].map((each) => each.spec.rotation.passwords));
      if (spec.rotation.passwords <= passwords) return pass();
      const blocking = (await faults).filter(({ repairedByUp }) => !repairedByUp);
      return refuseIf(checkPasswordRotation(blocking, passwords));
    }),
  ],
};

/** `up` refuses an edit of PostgreSQL's major version. Returns the lines that point to `upgrade`; none for other edits. */
async function adviseUpgrade(before: Declared, { spec, forecastUpgrade }: Deployment): Promise<string[]> {
  const version = versionOf(spec);
  if (version === versionOf(before.spec) || otherVersionOf(before.spec) || otherVersionOf(spec)) return [];
  const forecast = forecastUpgrade ? [await forecastUpgrade(before, version)] : [];
  return [...forecast, `To begin: ${commandLine("upgrade")} --stack ${spec.stack} --to ${version}`];
}

/** Pulumi skips the resources of a host that is unreachable but still declared, so it would not create them on another host either. */
async function checkMovedContainers(applied: ClusterPlan, plan: ClusterPlan): Promise<string | undefined> {
  const moved = applied.containers.filter((old) =>
    plan.containers.some(({ name, host }) => name === old.name && host !== old.host),
  );
  if (moved.length === 0) return undefined;
  const unreachable = await findUnreachableHosts(plan);
  const stuck = moved.find(({ host }) => unreachable.has(host));
  return (
    stuck &&
    `The container ${stuck.name} cannot move away from host ${stuck.host}, which does not answer. Start that host, or remove it from \`hosts\` in the same edit; you can add it again later.`
  );
}
