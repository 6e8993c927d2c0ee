import { isDeepStrictEqual } from "node:util";
import { editGuard, type Guards, pass, refuseIf, repairFirst } from "../../cluster/guard.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import { describeSlotMismatch, readSlots } from "./ensure.ts";
import type { SlotSpec } from "./feature.ts";

export const slotGuards: Guards = {
  edit: [
    editGuard(
      "whether a slot exists with another plugin or database",
      async ({ applied, unfinished = [], spec, connections }) => {
        const isEdited = (slot: SlotSpec) =>
          [applied, ...unfinished].some((old) => !old.spec.slots.some((each) => isDeepStrictEqual(each, slot)));
        const edited = spec.slots.filter((slot) => !slot.remove && isEdited(slot));
        if (edited.length === 0) return pass();
        const primary = await requirePrimary(
          new Patroni(applied.plan, clientScope(applied.plan)),
          connections,
          repairFirst,
        );
        const mismatch = (await connections.use(primary, readSlots))
          // A removed database takes its slots with it.
          .filter(({ database }) => !spec.databases.some(({ name, remove }) => remove && name === database))
          .find(({ name, plugin, database }) =>
            edited.some((each) => each.name === name && (each.plugin !== plugin || each.database !== database)),
          );
        return refuseIf(mismatch && describeSlotMismatch(mismatch));
      },
    ),
  ],
};
