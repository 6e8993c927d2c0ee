import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { type Finding, note, pass } from "../../model/finding.ts";
import { formatSpan } from "../../util/units.ts";
import { describeTightening } from "./appliedRules.ts";
import { findOutdatedCopies, listCopies } from "./copies.ts";
import { copyCommand, type PlanWithCopies } from "./feature.ts";
import { readBaseSummary } from "./store.ts";

interface BaseEvidence {
  /** Of its data. */
  readonly time: number;
  readonly hasKnownRules: boolean;
  /** Why the rules file no longer allows the base. */
  readonly tightening: string | undefined;
  readonly outdatedCopies: readonly string[];
}

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** Null if there is no masked base. */
    readonly maskedBase?: BaseEvidence | null | undefined;
  }
}

async function observeBase(plan: PlanWithCopies): Promise<BaseEvidence | null> {
  const base = await readBaseSummary(plan);
  if (!base) return null;
  const tightening = base.rules && describeTightening(plan, base.rules);
  const outdatedCopies = await findOutdatedCopies(plan, await listCopies(plan), base);
  return { time: base.time, hasKnownRules: base.rules !== undefined, tightening, outdatedCopies };
}

function examineBase({ time, hasKnownRules, tightening }: BaseEvidence, at: number, refresh: string): Finding {
  const age = `the masked base has the data of ${formatSpan(at - time)} ago`;
  if (tightening) return note("copies", `${age}; new copies are refused, because ${tightening}`, refresh);
  return hasKnownRules ? pass("copies", age) : note("copies", `${age}, and its rules are unknown`, refresh);
}

/** Reports the age of the masked base, and data that the rules no longer allow. Copies never affect the cluster's health. */
export const copies: RuntimeFeature = {
  async observe(plan) {
    const { copies, containers } = plan;
    // The container check reports a backup container that is not running.
    const isReadable = copies && containers.some(({ name }) => name === "backup");
    return isReadable ? { maskedBase: await observeBase({ ...plan, copies }).catch(ignoreNotRunning) } : {};
  },
  examine({ plan, maskedBase, at }) {
    if (maskedBase === undefined) return [];
    const refresh = `${copyCommand(plan)} --refresh`;
    if (maskedBase === null) return [note("copies", "there is no masked base", refresh)];
    const outdated = maskedBase.outdatedCopies.map((name) =>
      note("copies", `the copy ${name} may have data that the rules now mask`, `${copyCommand(plan)} ${name} --delete`),
    );
    return [examineBase(maskedBase, at, refresh), ...outdated];
  },
};
