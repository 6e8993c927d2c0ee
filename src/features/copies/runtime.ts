import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { note, pass } from "../../model/finding.ts";
import { formatSpan } from "../../util/units.ts";
import { copyCommand } from "./feature.ts";
import { readBaseTime } from "./store.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** The time of the masked base's data; null if there is no base. */
    readonly baseTime?: number | null | undefined;
  }
}

/** Reports the age of the masked base. Copies never affect the cluster's health. */
export const copies: RuntimeFeature = {
  async observe(plan) {
    // The container check reports a backup container that is not running.
    const isReadable = plan.copies && plan.containers.some(({ name }) => name === "backup");
    return isReadable ? { baseTime: await readBaseTime(plan).catch(ignoreNotRunning) } : {};
  },
  examine({ plan, baseTime, at }) {
    if (baseTime === undefined) return [];
    return baseTime === null
      ? [note("copies", "there is no masked base", `${copyCommand(plan)} --refresh`)]
      : [pass("copies", `the masked base has the data of ${formatSpan(at - baseTime)} ago`)];
  },
};
