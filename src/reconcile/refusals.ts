import { recordedData } from "../cluster/dataRecord.ts";
import { findRenameConflict } from "../cluster/nodes/databaseRename.ts";
import { findMemoryShortage } from "../cluster/nodes/memory.ts";
import { findUnvalidatedSettings } from "../cluster/nodes/pendingRestart.ts";
import { findStalledUpdate } from "../cluster/nodes/unfinishedUpdate.ts";
import { findDataLoss, findDiskShortage } from "../cluster/nodes/volumes.ts";
import { imageOf } from "../docker/buildImage.ts";
import { checkExtensionRemoval } from "../features/databases/extensionsInUse.ts";
import { checkLocaleChange } from "../features/databases/localeEdits.ts";
import { checkSiteLink, checkSiteRemoval } from "../features/sites/preflight.ts";
import type { Changes, Declared } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { Connections } from "../postgres/connections.ts";

/** Returns a refusal if a cluster that had data has lost its volumes: an empty database in its place would look like success. */
export async function checkLostVolumes(applied: ClusterPlan | undefined, plan: ClusterPlan) {
  return applied || recordedData(plan.stack) !== undefined ? findDataLoss(applied ?? plan) : undefined;
}

/** Returns the first reason why the cluster's current state does not allow an edit; undefined if there is none. */
export async function checkEditPreconditions(
  applied: Declared,
  { plan, spec }: Declared,
  changes: Changes,
): Promise<string | undefined> {
  const tooLittleMemory = findMemoryShortage(applied.spec, spec);
  if (tooLittleMemory) return tooLittleMemory;
  await using connections = new Connections();
  const refusal =
    (await checkSiteRemoval(applied.plan, plan)) ||
    (await checkSiteLink(applied.plan, plan, changes, imageOf(spec).name)) ||
    (await findUnvalidatedSettings(applied.plan, connections)) ||
    (await findStalledUpdate(plan, imageOf(spec).name)) ||
    (await checkExtensionRemoval(applied, spec, connections)) ||
    (await checkLocaleChange(applied, spec, connections));
  if (refusal) return refusal;
  if (changes.list.some(({ cost }) => cost === "rename")) {
    const notRenamed = await findRenameConflict(applied.spec.database, plan, connections);
    if (notRenamed) return notRenamed;
  }
  const noDiskSpace = await findDiskShortage(applied.plan, plan);
  return noDiskSpace && `There is ${noDiskSpace}.`;
}
