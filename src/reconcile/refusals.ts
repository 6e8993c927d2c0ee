import { recordedData } from "../cluster/dataRecord.ts";
import { findRenameConflict } from "../cluster/nodes/databaseRename.ts";
import { findMemoryShortage } from "../cluster/nodes/memory.ts";
import { findUnvalidatedSettings } from "../cluster/nodes/pendingRestart.ts";
import { findStalledUpdate } from "../cluster/nodes/unfinishedUpdate.ts";
import { findDataLoss, findDiskShortage } from "../cluster/nodes/volumes.ts";
import { imageOf } from "../docker/buildImage.ts";
import { findUnreachableHosts } from "../docker/clusterContainers.ts";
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
    (await checkMovedContainers(applied.plan, plan)) ||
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
