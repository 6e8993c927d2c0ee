import { takeOverLosses, takeOverNote } from "../../compat/takeOver.ts";
import type { Change } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { renderChanges } from "../../plan/changes/review.ts";
import { describeRefusedLosses } from "../../reconcile/losses.ts";
import { commandLine } from "../../util/commandLine.ts";
import { writeStderr } from "../../util/output.ts";
import { confirm, isInteractive } from "../../util/prompt.ts";
import { UserError } from "../../util/userError.ts";

/** What the user has agreed to on the command line. */
export interface Consent {
  readonly stack: string;
  readonly yes?: boolean;
  /** Proceed even if unlogged tables are emptied or replication slots are lost. */
  readonly allowDataLoss?: boolean;
}

/** Asks before the cluster of an earlier release is stopped. Returns false if the user declines. */
export async function confirmTakeOver(consent: Consent, plan: ClusterPlan): Promise<boolean> {
  if (!(await confirmLosses(consent, "up", await takeOverLosses(plan, consent.allowDataLoss === true)))) return false;
  if (consent.yes || !isInteractive()) return true;
  writeStderr(takeOverNote(consent.stack));
  return askToContinue();
}

/** Asks whether to accept the losses, unless `allowDataLoss` is set. Without a terminal, or with `yes`, throws a UserError instead. */
export async function confirmLosses(
  { stack, yes, allowDataLoss }: Consent,
  verb: string,
  list: readonly Change[],
): Promise<boolean> {
  if (list.length === 0 || allowDataLoss) return true;
  if (yes || !isInteractive()) {
    const overrideCommand = `${commandLine(verb)} --stack ${stack} --allow-data-loss`;
    throw new UserError(describeRefusedLosses(list, overrideCommand));
  }
  writeStderr(renderChanges({ list }));
  return askToContinue();
}

export async function askToContinue(): Promise<boolean> {
  const agreed = await confirm("Continue?");
  if (!agreed) writeStderr("Nothing was changed.\n");
  return agreed;
}
