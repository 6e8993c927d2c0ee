import { dataVolumes } from "../../cluster/nodes/volumes.ts";
import { containerOf, findReachableEngines } from "../../docker/clusterContainers.ts";
import { describeError } from "../../docker/describeError.ts";
import { refuseHostsWithOldFiles, refuseUnknownRoutes } from "../../features/clientHosts/lockout.ts";
import { refuseDrainedHosts } from "../../features/drain/preflight.ts";
import { upgradeCommand } from "../../features/upgrade/sides.ts";
import { heldLock, lockCluster } from "../../lock/lockCluster.ts";
import { repositoryContainers } from "../../model/clusterPlan.ts";
import { versionOf } from "../../model/postgres/versions.ts";
import {
  specFromText,
  withoutOtherVersionNodes,
  withUpgradeNodes,
  withVersion,
} from "../../plan/stackFile/versionEdits.ts";
import { prepareApplied } from "../../reconcile/appliedCluster.ts";
import { writeClusterRecord } from "../../runtime/clusterRecord.ts";
import { commandLine } from "../../util/commandLine.ts";
import { createProgress, formatDuration, say } from "../../util/progress.ts";
import { interruptibly } from "../../util/signals.ts";
import { UserError } from "../../util/userError.ts";
import { reconcileReplication, reopenOneSide } from "./cutover.ts";
import { applyStackFile, readAppliedSpec, readStack, writeStack } from "./declaration.ts";
import { forecast, renderForecast } from "./forecast.ts";
import { type Action, declaredPhase, nextStep, type Phase, readPhase } from "./phase.ts";
import { awaitSlotsOnStandbys, clearPatroniState, startReplication, verifyAndCutOver, withPairs } from "./steps.ts";

export interface UpgradeOptions {
  readonly stack: string;
  /** False skips the rehearsal, as when a preview has already run one. */
  readonly rehearsal?: boolean;
  /** Whether a disconnected CDC client may lose the unread changes in its slot. */
  readonly allowDataLoss?: boolean;
  /** Cut over even if a host may not know the nodes that take the writes. */
  readonly allowLockout?: boolean;
}

/**
 * A major upgrade by logical replication: a second set of nodes replicates from the current one, a cutover moves the writes there, and
 * reverse replication keeps a rollback possible. Runs the step that phase.ts gives for `action`, and returns the exit code.
 */
export async function runUpgrade(action: Action, options: UpgradeOptions): Promise<number> {
  const { stack } = options;
  await prepareApplied(stack);
  await using _lock = await lockCluster(readStack(stack).plan, "upgrade");
  const run = async (phase: Phase): Promise<number> => {
    switch (nextStep(phase, action)) {
      case "addNodes":
        return (await addNodes(options, (action as { to: number }).to)) || replicate(stack);
      case "replicate":
        return replicate(stack);
      case "cutOver":
        await cutOver(options);
        return completeCutover(stack);
      case "completeCutover":
        return completeCutover(stack);
      case "recoverCutover":
        await recoverCutover(stack);
        return run(declaredPhase(readStack(stack).spec));
      case "removeNodes":
        return removeNodes(stack);
      case "applyStackFile":
        return applyStackFile(stack);
      case "refuseNoUpgrade":
        throw new UserError(`No upgrade of ${stack} is under way. To begin one: ${upgradeCommand(stack)} --to VERSION`);
      case "refuseSecondUpgrade":
        throw new UserError(`An upgrade is under way. ${describeNextActions(stack)}`);
      case "refuseWrongSide":
        throw new UserError(`Nothing was changed. ${describeNextActions(stack)}`);
    }
  };
  return await run(await readPhase(readStack(stack)));
}

const withAdvice = (cause: unknown, advice: string) => new UserError(`${describeError(cause)}\n${advice}`, { cause });

function describeNextActions(stack: string): string {
  const { spec, current, other } = readStack(stack);
  const [cutover, removal] =
    declaredPhase(spec).name === "replicating" ? ["--finish", "--abandon"] : ["--back", "--done"];
  return `Clients write to PostgreSQL ${current}, which replicates to PostgreSQL ${other}.
  To cut over to ${other}, with a pause of about a second: ${upgradeCommand(stack)} ${cutover}
  To remove the nodes with ${other}: ${upgradeCommand(stack)} ${removal}`;
}

/** Adds the second set of nodes to the stack file, unless the forecast finds an obstacle. Returns an exit code. */
async function addNodes({ stack, rehearsal }: UpgradeOptions, version: number): Promise<number> {
  const applied = await readAppliedSpec(stack);
  if (!applied) throw new UserError(`${stack} is not running. What to do: ${commandLine("up")} --stack ${stack}`);
  const current = versionOf(applied);
  if (version === current) throw new UserError(`${stack} already runs PostgreSQL ${version}. Nothing was changed.`);
  const written = readStack(stack);
  specFromText(stack, withVersion(stack, written.text, version)); // throws if that version lacks a declared parameter
  if (written.current !== current)
    writeStack(stack, withVersion(stack, written.text, current), `postgres is ${current} until --finish`);
  const exitCode = await applyStackFile(stack);
  if (exitCode !== 0) return exitCode;
  const declared = readStack(stack);
  await refuseDrainedHosts(declared.plan);
  const volumes = await Promise.all(
    (await findReachableEngines(declared.plan)).map((engine) => dataVolumes(declared.plan, engine)),
  );
  const takenNames = volumes.flat().map(({ name }) => name.slice(`${stack}-`.length, -"-data".length));
  const extended = readStack(stack, withUpgradeNodes(stack, declared.text, version, takenNames));
  await heldLock(stack)?.beginCopy();
  const result = await forecast(declared, version, createProgress(), rehearsal !== false);
  await heldLock(stack)?.endCopy();
  if (readStack(stack).text !== declared.text)
    throw new UserError(
      "The stack file was edited during the rehearsal. The upgrade was not started: run this command again.",
    );
  if (result.obstacles.length > 0)
    throw new UserError(`${renderForecast(result, version)}\nThe upgrade was not started.`);
  say(renderForecast(result, version));
  await clearPatroniState(extended.plan);
  writeStack(stack, extended.text, `added a second set of nodes, with PostgreSQL ${version}`);
  return 0;
}

/** Starts the second set of nodes, and copies each database that is not replicating or that differs. */
async function replicate(stack: string): Promise<number> {
  const exitCode = await applyStackFile(stack);
  if (exitCode !== 0) return exitCode;
  await heldLock(stack)?.beginCopy();
  await withPairs(readStack(stack).plan, (pairs) => startReplication(pairs, createProgress())).catch((error) => {
    throw withAdvice(error, "Clients are not affected. Repeat the command to resume.");
  });
  say(describeNextActions(stack));
  return 0;
}

/** Moves the writes to the other version, and reverses replication. A rollback is the same cutover in the other direction. */
async function cutOver({ stack, allowDataLoss = false, allowLockout }: UpgradeOptions): Promise<void> {
  const { plan, text, current, other } = readStack(stack);
  specFromText(stack, withVersion(stack, text, other!)); // throws if that version lacks a declared parameter
  if (!allowLockout) {
    if (other! > current) await refuseHostsWithOldFiles(plan, "the addresses of the new nodes");
    await refuseUnknownRoutes(
      plan,
      plan.scopes.flatMap(({ replicatesFrom, nodes }) => (replicatesFrom ? nodes : [])),
    );
  }
  const [outcome] = await Promise.allSettled([
    withPairs(plan, (pairs) => verifyAndCutOver(pairs, allowDataLoss, createProgress())),
  ]);
  if (outcome.status === "fulfilled") {
    const { pauseMs, slotsWithDuplicates } = outcome.value;
    say(`Writes paused for ${formatDuration(pauseMs)}.`);
    if (slotsWithDuplicates.length > 0)
      say(`The CDC client of slot ${slotsWithDuplicates.join(", ")} may receive the last changes twice.`);
  }
  await heldLock(stack)?.endCopy(); // if the comparison has failed
  await interruptibly(() => recoverCutover(stack));
  if (outcome.status === "rejected" && readStack(stack).current === current)
    throw withAdvice(outcome.reason, `Clients still write to PostgreSQL ${current}.`);
}

/** Wherever a cutover has stopped: one version serves clients, the stack file names that version, and the other one replicates. */
async function recoverCutover(stack: string): Promise<void> {
  const { plan, text, other } = readStack(stack);
  if (await withPairs(plan, reopenOneSide)) {
    const switched = readStack(stack, withVersion(stack, text, other!));
    await writeClusterRecord({ ...switched, found: `clients were moved to PostgreSQL ${other}` });
    writeStack(stack, switched.text, `postgres is ${other} now`);
  }
  await withPairs(readStack(stack).plan, reconcileReplication);
}

/** Applies the stack file after a cutover, and waits until replication would survive a failover. */
async function completeCutover(stack: string): Promise<number> {
  const exitCode = await applyStackFile(stack);
  if (exitCode !== 0) return exitCode;
  await withPairs(readStack(stack).plan, (pairs) => awaitSlotsOnStandbys(pairs, createProgress()));
  say(describeNextActions(stack));
  return 0;
}

/** Removes the nodes that serve no clients; they need not be running. Their volumes and backups are kept. */
async function removeNodes(stack: string): Promise<number> {
  const { plan, text, other } = readStack(stack);
  const scopes = plan.scopes.filter(({ replicatesFrom }) => replicatesFrom);
  const nodes = scopes.flatMap((scope) => scope.nodes);
  writeStack(stack, withoutOtherVersionNodes(stack, text), `removed ${nodes.join(", ")}`);
  const exitCode = await applyStackFile(stack);
  if (exitCode !== 0) return exitCode;
  const removals = nodes.map((name) => `${containerOf(plan, name).dockerCommand("volume rm")}-data`);
  // The upgrade drill recognizes this line by "Their data", and the pause by "Writes paused".
  say(`Their data volumes are kept. To delete them: ${removals.join("; ")}`);
  if (!plan.backups) return 0;
  const forget = repositoryContainers(plan).flatMap((name) =>
    scopes.map(({ stanza }) => `${containerOf(plan, name).dockerCommand("exec")} backup forget ${stanza}`),
  );
  say(
    `Their backups are kept too, for \`restore --postgres ${other}\`. To delete them after the ${plan.backups.monthly ? `${plan.backups.monthly} months of \`backups.monthly\`` : `${plan.backups.days}-day retention period`}: ${forget.join("; ")}`,
  );
  return 0;
}
