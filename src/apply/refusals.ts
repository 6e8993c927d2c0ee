import type { Changes, Declared } from "../core/changes/compare.ts";
import type { ClusterPlan } from "../core/plan.ts";
import { whyInUse } from "../databases/inUse.ts";
import { whyOtherLocale } from "../databases/localeEdits.ts";
import { leftBehind } from "../nodes/losses.ts";
import { whyTooLittleMemory } from "../nodes/memory.ts";
import { whyNotRenewed } from "../nodes/renewed.ts";
import { whyUntried } from "../nodes/untried.ts";
import { lackOfRoom, lostData } from "../nodes/volumes.ts";
import { imageOf } from "../place/buildImage.ts";
import { Connections } from "../place/sql.ts";
import { recordedData } from "../toolchain/dataRecord.ts";

/** An empty database in place of a lost one would look like success. `former`: as last applied. */
export async function whyLost(former: ClusterPlan | undefined, plan: ClusterPlan): Promise<string | undefined> {
  return former || recordedData(plan.stack) !== undefined ? lostData(former ?? plan) : undefined;
}

/** Why an edit can't be applied to the cluster as it is now; undefined if it can. */
export async function whyNotNow(
  former: Declared,
  { plan, spec }: Declared,
  changes: Changes,
): Promise<string | undefined> {
  const tooLittle = whyTooLittleMemory(former.spec, spec);
  if (tooLittle) return tooLittle;
  await using connections = new Connections();
  const untried = await whyUntried(former.plan, connections);
  if (untried) return untried;
  const stuck = await whyNotRenewed(plan, imageOf(spec).name);
  if (stuck) return stuck;
  const inUse = await whyInUse(former, spec, connections);
  if (inUse) return inUse;
  const otherLocale = await whyOtherLocale(former, spec, connections);
  if (otherLocale) return otherLocale;
  if (changes.list.some(({ cost }) => cost === "rename")) {
    const why = await leftBehind(former.spec.database, plan, connections);
    if (why) return why;
  }
  const lack = await lackOfRoom(former.plan, plan);
  return lack && `There is ${lack}.`;
}
