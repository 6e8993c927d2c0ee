import { commandLine, shellQuote } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { listSubscribedDatabases, readSubscription, type Subscription } from "./subscribe.ts";
import { asSuperuser, findUnfinishedCopy, type Target } from "./target.ts";

/**
 * Where the last run has left the import into one database. The import lock is held, so no other run is active.
 * A one-time copy:     idle → copying → idle
 * An online migration: idle → copying → copyingSubscribed → replicating → cuttingOver → cutOver → idle
 */
export type Phase =
  | "noDatabase"
  | "idle" // no import was started, or the last one has ended
  | "copying" // the initial copy was interrupted, and the source is untouched
  | "copyingSubscribed" // the same, but the source may have a publication and a slot
  | "replicating" // the initial copy is complete, and the source takes the writes
  | "cuttingOver" // the cutover was interrupted, and the source may be read-only
  | "cutOver" // the subscription is disabled; the comparison and the cleanup are outstanding
  | "abandoning"; // the subscription was disabled without a cutover, so the source still takes the writes

/** `from` stands for --from, with or without --follow. */
export type Action = "from" | "finish" | "abandon";

const refusals = ["noMigration", "alreadyMigrating", "copyUnfinished", "notReplicating"] as const;
type Refusal = (typeof refusals)[number];

/** The next step, or a refusal. Invariant: a run that was interrupted in any phase can be both continued and abandoned. */
export const transitions = {
  noDatabase: { from: "createDatabase", finish: "noMigration", abandon: "noMigration" },
  idle: { from: "copy", finish: "noMigration", abandon: "noMigration" },
  copying: { from: "restartCopy", finish: "noMigration", abandon: "discardCopy" },
  copyingSubscribed: { from: "restartCopy", finish: "copyUnfinished", abandon: "discardCopy" },
  replicating: { from: "alreadyMigrating", finish: "cutOver", abandon: "stopReplication" },
  cuttingOver: { from: "alreadyMigrating", finish: "cutOver", abandon: "rollBackCutover" },
  cutOver: { from: "alreadyMigrating", finish: "verifyCutover", abandon: "keepCutover" },
  abandoning: { from: "notReplicating", finish: "notReplicating", abandon: "stopReplication" },
} as const satisfies Record<Phase, Record<Action, string>>;

export type Step<A extends Action> = Exclude<(typeof transitions)[Phase][A], Refusal>;

/**
 * The phase is not stored. It follows from the comment on the importer role, and from the subscription and its comment.
 * Throws a UserError while the initial copy into another database is unfinished.
 */
export async function readPhase(target: Target): Promise<{ phase: Phase; subscription?: Subscription }> {
  const unfinished = await findUnfinishedCopy(target);
  if (unfinished !== undefined && unfinished !== target.database) {
    // Any step would clear the mark, and the partial copy would then pass for a complete one.
    const abandon = `${commandLine("import")} --stack ${target.plan.stack} --into ${shellQuote(unfinished)} --abandon`;
    throw new UserError(
      `An import into ${unfinished} was interrupted. Nothing was changed. First run that import again, or remove its partial copy: ${abandon}`,
    );
  }
  if (target.isNew) return { phase: "noDatabase" };
  const [subscription, isCopying] = [await readSubscription(target), unfinished !== undefined];
  if (!subscription) return { phase: isCopying ? "copying" : "idle" };
  if (isCopying) return { phase: "copyingSubscribed", subscription };
  if (!subscription.enabled) return { phase: subscription.cutoverTimeline ? "cutOver" : "abandoning", subscription };
  return { phase: subscription.cutoverTimeline ? "cuttingOver" : "replicating", subscription };
}

/** Reads the phase, and returns the step for `action`. Throws a UserError if the phase does not allow that action. */
export async function nextStep<A extends Action>(target: Target, action: A) {
  const { phase, subscription } = await readPhase(target);
  const outcome: string = transitions[phase][action];
  const refusal = refusals.find((each) => each === outcome);
  if (refusal) throw new UserError(await describeRefusal(refusal, target, action, subscription));
  return { step: outcome as Step<A>, subscription };
}

async function describeRefusal(refusal: Refusal, target: Target, action: Action, subscription?: Subscription) {
  const { plan, database } = target;
  if (refusal === "alreadyMigrating")
    return `${database} already has an online migration from ${subscription!.address}. Nothing was changed. To cut over now, run this command with --finish instead of --from; to cancel the migration, with --abandon.`;
  if (refusal === "copyUnfinished")
    return `Cannot cut over: the initial copy into ${database} was interrupted. Run --from … --follow again to start over, or --abandon.`;
  if (refusal === "notReplicating")
    return `${database} no longer replicates from ${subscription!.address}: an --abandon was interrupted, or the subscription was disabled. Nothing was changed. To end this migration, run this command with --abandon.`;
  const others = (await asSuperuser(target, listSubscribedDatabases, "postgres")).map(
    (name) => `\n  ${commandLine("import")} --stack ${plan.stack} --into ${shellQuote(name)} --${action}`,
  );
  const advice = others.length > 0 ? `Other databases have one:${others.join("")}` : "Start one with --from … --follow";
  return `Database ${database} of ${plan.stack} has no online migration in progress. ${advice}`;
}
