import type Docker from "dockerode";
import { removeStaleEtcdMembers } from "../../cluster/etcdMembers.ts";
import type { Deployment } from "../../cluster/guard.ts";
import { certificatesToRenew } from "../../cluster/pki/certificates.ts";
import { isFormat0 } from "../../compat/format0.ts";
import { takeOver } from "../../compat/takeOver.ts";
import { findReachableEngines } from "../../docker/clusterContainers.ts";
import { skipDrainedHosts } from "../../features/drain/preflight.ts";
import { examineDeployments } from "../../health/checks/deployment.ts";
import { renderReport } from "../../health/report.ts";
import { lockCluster } from "../../lock/lockCluster.ts";
import { nameOnHost } from "../../model/addresses.ts";
import type { Change, Declared } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { readDeployments } from "../../observe/deployment.ts";
import { compareDeclarations } from "../../plan/changes/compare.ts";
import { withReplacedContainers } from "../../plan/changes/containerImpact.ts";
import { renderChanges } from "../../plan/changes/review.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { loadSpecFromFile } from "../../plan/stackFile/fromFile.ts";
import { Connections } from "../../postgres/connections.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import { type PreviewStep, readPreviewSteps, replacedContainers } from "../../pulumi/previewSteps.ts";
import {
  allowDataLoss,
  isDataLossAllowed,
  type ProgramVariables,
  preflightDrift,
  renewPool,
} from "../../pulumi/programVariables.ts";
import { recoverInterrupted, removeUntrackedObjects } from "../../pulumi/recover.ts";
import { runPulumi } from "../../pulumi/runPulumi.ts";
import { diagnoseSecretsFailure } from "../../pulumi/stack.ts";
import {
  changesHostsKey,
  type RecordedResource,
  readStackState,
  resourceNameOf,
  type StackState,
} from "../../pulumi/state.ts";
import { exportResources, saveStateCopy } from "../../pulumi/stateCopy.ts";
import {
  excludeHostArgs,
  findUnreachableProviders,
  removeHostsFromState,
  type UnreachableHost,
} from "../../pulumi/unreachableHosts.ts";
import {
  type AppliedCluster,
  appliedCluster,
  findPostDeployHook,
  readLastApplied,
} from "../../reconcile/appliedCluster.ts";
import { reconcileCluster } from "../../reconcile/reconcile.ts";
import { restartContainers } from "../../reconcile/restartContainers.ts";
import { findForeignContainers } from "../../reconcile/stateMismatch.ts";
import { findClusterRecord, readLastRecordTime } from "../../runtime/clusterRecord.ts";
import { prepare } from "../../toolchain/prepare.ts";
import { writeStderr, writeStdout } from "../../util/output.ts";
import { say } from "../../util/progress.ts";
import { projectDir } from "../../util/project.ts";
import { isInteractive } from "../../util/prompt.ts";
import { UserError } from "../../util/userError.ts";
import { switchover } from "../switchover.ts";
import { removeContainers } from "./changeHosts.ts";
import { askToContinue, type Consent, confirmLosses, confirmTakeOver } from "./confirm.ts";
import { findLostHosts } from "./lostHosts.ts";
import { describePostponed } from "./postponed.ts";
import { checkEdit, checkTarget, errorFor, findRisks, type PreflightResult, readAhead } from "./preflight.ts";
import { explainUnexpectedReplacements, selectionArgs } from "./replacements.ts";
import { hashInputs, isUnchanged, saveInputHash } from "./unchanged.ts";

export interface UpOptions extends Consent {
  /** Further arguments for Pulumi. */
  readonly rest?: readonly string[];
  /** Creates declared objects again that the restored data lacks, without allowing the other losses that `allowDataLoss` does. */
  readonly isAfterRestore?: boolean;
  /** Replaces the pooler's container too, even if only its packages are older. */
  readonly replacePool?: boolean;
}

/** Installs what the machine lacks, and deploys the stack. Returns the exit code: 0 only if the cluster is verified. */
export async function up(options: UpOptions): Promise<number> {
  const { stack } = options;
  const spec = await loadSpecFromFile(projectDir, stack);
  const prepared = await prepare({ pulumi: true, docker: "install", baseImage: true, stack });
  await using _lock = await lockCluster(spec, "up");
  return await deploy(await prepareRun(options, spec, prepared), options);
}

async function deploy(run: Run, options: UpOptions): Promise<number> {
  const isTakeOver = isFormat0(run.resources);
  if (isTakeOver && !(await takeOverOldCluster(run))) return 1;

  if (!isTakeOver && changesHostsKey(run.resources, run.plan)) return changeHosts(run, options);

  const unchanged = await restartAndCheckUnchanged(run);
  if (unchanged) return finishWithoutPulumi(run, unchanged);

  const { losses, driftSummary } = await reviewEdit(run, previewSteps(run));
  if (!(await confirmAndRun(run, losses, listEarlySteps(run, losses)))) return 1;
  const code = await runPulumiUp(run, driftSummary);
  return code === 0 ? finishAfterPulumi(run) : code;
}

/** What the steps of one `up` share. */
interface Run extends Declared {
  readonly stack: string;
  readonly consent: Consent;
  readonly prepared: Prepared;
  readonly engines: readonly Docker[];
  readonly isAfterRestore: boolean;
  readonly mayRecreate: boolean;
  readonly variables: ProgramVariables;
  /** Arguments for Pulumi: the caller's, and those that are needed after an interrupted run. */
  readonly extraArgs: readonly string[];
  readonly recoveryArgs: readonly string[];
  /** Names of containers that another tool has recreated. They keep serving clients until every check has passed. */
  readonly foreignContainers: readonly string[];
  /** Unreachable hosts: Pulumi skips those that are still declared, and the others are dropped from its state. */
  readonly skippedHosts: readonly UnreachableHost[];
  readonly removedHosts: readonly UnreachableHost[];
  /** The names of the drained hosts, which are skipped too. */
  readonly drained: readonly string[];
  /** Pulumi's state before `pulumi up`. */
  resources: readonly RecordedResource[];
  /** Whether the user has agreed already, so that Pulumi need not ask. */
  confirmed: boolean;
}

/** Checks the target, and cleans up after an interrupted run. */
async function prepareRun(
  { rest = [], isAfterRestore = false, replacePool, ...consent }: UpOptions,
  spec: ClusterSpec,
  prepared: Prepared,
): Promise<Run> {
  const { stack } = consent;
  const mayRecreate = Boolean(isAfterRestore || consent.allowDataLoss || isDataLossAllowed());
  const variables = { ...(mayRecreate && { [allowDataLoss]: "1" }), ...(replacePool && { [renewPool]: "yes" }) };
  const plan = planCluster(spec);
  const [state, drained] = await Promise.all([readStackState(prepared, stack), skipDrainedHosts(plan)]);
  const [{ objection, warnings }, engines, unreachable] = await Promise.all([
    checkTarget(deploymentOf({ spec, plan, consent }, state)),
    findReachableEngines(plan),
    findUnreachableProviders(state.resources),
  ]);
  if (objection) throw new UserError(errorFor(objection).message); // not a Refusal, which callers blame on an edit
  for (const warning of warnings) say(warning);
  const foreignContainers = (await findForeignContainers(plan, state)).map(({ container }) => container);
  const recoveryArgs = await recoverInterrupted(prepared, stack, engines, foreignContainers);
  const { resources } = await readStackState(prepared, stack);
  const removedHosts = await findLostHosts(plan, unreachable);
  const skippedHosts = unreachable.filter((host) => !removedHosts.includes(host));
  const request = { stack, spec, plan, consent, isAfterRestore, mayRecreate, variables, extraArgs: rest };
  const found = { drained, engines, recoveryArgs, foreignContainers, skippedHosts, removedHosts, resources };
  return { ...request, ...found, prepared, confirmed: Boolean(consent.yes) };
}

const deploymentOf = (
  { spec, plan, consent }: Pick<Run, "spec" | "plan" | "consent">,
  state: StackState,
): Deployment => ({
  spec,
  plan,
  state: Promise.resolve(state),
  isPreview: false,
  allowsDataLoss: consent.allowDataLoss === true,
  showsLosses: !consent.yes && isInteractive(),
});

/** Migrates a cluster whose state has format 0. Returns false if the user declines. */
async function takeOverOldCluster(run: Run): Promise<boolean> {
  if (!(await confirmTakeOver(run.consent, run.plan))) return false;
  run.confirmed = true;
  await takeOver(run.prepared, run.plan, run.variables);
  run.resources = (await readStackState(run.prepared, run.stack)).resources;
  return true;
}

/** Adds or removes the key `hosts`, with downtime. */
async function changeHosts(run: Run, options: UpOptions): Promise<number> {
  const applied = readLastApplied(run.resources); // undefined if an earlier attempt was interrupted
  const { losses } = await reviewEdit(run, Promise.resolve([]));
  const step = {
    text: "All containers are replaced at once.",
    run: () => removeHostsFromState(run.prepared, run.stack, run.removedHosts),
  };
  if (!(await confirmAndRun(run, losses, [step]))) return 1;
  const { resources } = await readStackState(run.prepared, run.stack);
  return (await removeContainers(run.prepared, run, applied?.plan, resources)) || up({ ...options, yes: true });
}

/**
 * Restarts stopped containers. This precedes Pulumi's refresh, so that Pulumi recreates those that had to be removed.
 * Returns the last applied cluster if Pulumi would have nothing to do.
 */
async function restartAndCheckUnchanged(run: Run): Promise<AppliedCluster | undefined> {
  const { prepared, stack, spec, plan, resources, recoveryArgs, extraArgs } = run;
  const restarting = restartContainers(plan, new Set(resources.map(({ urn }) => resourceNameOf(urn))), say);
  const maySkipPulumi = recoveryArgs.length + extraArgs.length === 0 && isUnchanged(stack, hashInputs(spec, resources));
  // In parallel, because exporting the state takes Pulumi's CLI most of a second.
  const [isIntact, applied] = await Promise.all([
    restarting.then((allRunning) => allRunning && maySkipPulumi && hasCurrentFiles(run)),
    maySkipPulumi ? appliedCluster(prepared, stack) : undefined,
  ]);
  return isIntact ? applied : undefined;
}

/** Whether each reachable host is known to have intact, current config files and a current record. Only Pulumi's hooks can write them. */
async function hasCurrentFiles({ plan, skippedHosts }: Run): Promise<boolean> {
  const [deployments, record] = await Promise.all([readDeployments(plan), findClusterRecord({ plan })]);
  if (record?.unfinished?.length) return false;
  const ofClients = Object.values(await readDeployments({ ...plan, containers: plan.clientContainers ?? [] }));
  if (ofClients.some((each) => "damaged" in each && each.damaged.length > 0)) return false;
  const unread = [...Object.values(deployments), ...ofClients].filter((each) => "noAnswer" in each);
  return unread.length <= skippedHosts.length && examineDeployments({ plan, containers: {}, deployments }).length === 0;
}

async function finishWithoutPulumi(run: Run, applied: AppliedCluster): Promise<number> {
  const { plan, resources } = run;
  await pruneEtcdMembers(plan);
  const count = resources.filter(({ type }) => !type.startsWith("pulumi:providers:")).length; // as Pulumi counts
  writeStdout(`Nothing was edited since the last \`up\`.\n\nResources:\n    ${count} unchanged\n\n`);
  return reconcileAndVerify(run, applied);
}

/** Asks Pulumi what it will do to the existing containers. Only its Docker provider knows. */
async function previewSteps(run: Run): Promise<readonly PreviewStep[]> {
  const { prepared, stack, resources, skippedHosts, removedHosts, extraArgs, variables } = run;
  // Pulumi cannot plan until lost hosts are removed from its state, which needs the user's consent.
  if (removedHosts.length > 0 || !resources.some(({ type }) => type.endsWith(":Container"))) return [];
  const args = [...excludeHostArgs(skippedHosts), ...selectionArgs(extraArgs)];
  return readPreviewSteps(prepared, stack, args, { ...variables, [preflightDrift]: "" });
}

/** Runs the guards of the edit in place of the Pulumi program, which can't ask about losses, and prints its impact. */
async function reviewEdit(run: Run, steps: Promise<readonly PreviewStep[]>): Promise<PreflightResult> {
  const { plan, resources, isAfterRestore } = run;
  const replaced = readAhead(steps.then(replacedContainers));
  const result = await checkEdit({ ...deploymentOf(run, { resources, pending: [] }), replaced, isAfterRestore });
  await Promise.allSettled([steps]); // Pulumi must have ended before this process does
  const { objection, warnings } = result;
  if (objection) throw errorFor(objection);
  const ofEdit = result.changes ?? compareDeclarations(undefined, undefined);
  const text = explainUnexpectedReplacements(plan, ofEdit, await steps, resources);
  if (text) throw errorFor({ text });
  const changes = withReplacedContainers(ofEdit, plan, await replaced);
  writeStderr(renderChanges(changes));
  const risks = result.running ? await findRisks(result.running, changes) : [];
  for (const line of [...warnings, ...risks]) say(line);
  return result;
}

/** A change that has to precede Pulumi, so that a "no" at Pulumi's prompt could not undo it. */
interface EarlyStep {
  readonly text: string;
  run(): Promise<unknown>;
}

function listEarlySteps(run: Run, losses: readonly Change[]): readonly EarlyStep[] {
  const { prepared, stack, plan, engines, removedHosts, foreignContainers } = run;
  const steps: EarlyStep[] = [];
  // For a removed primary, the Pulumi program refuses a switchover that loses data.
  const removed = losses.flatMap(({ nodes }) => nodes).find((node) => plan.nodes.every(({ name }) => name !== node));
  if (removed) {
    steps.push({
      text: `A switchover from ${removed} comes first. The data that it loses cannot be brought back.`,
      run: () => switchover({ stack, allowDataLoss: true, allowLockout: true }),
    });
  }
  if (removedHosts.length > 0) {
    const names = removedHosts.map(({ provider }) => provider).join(", ");
    steps.push({
      text: `The resources on ${names} (unreachable) are removed from Pulumi's state.`,
      run: () => removeHostsFromState(prepared, stack, removedHosts),
    });
  }
  if (foreignContainers.length > 0) {
    steps.push({
      text: `Pulumi did not create ${foreignContainers.join(", ")}. Replacing such containers interrupts clients.`,
      run: async () => removeUntrackedObjects(stack, engines, await readStackState(prepared, stack)),
    });
  }
  return steps;
}

/** Asks once about the losses and the steps, and then runs the steps. Returns false if the user declines. */
async function confirmAndRun(run: Run, losses: readonly Change[], steps: readonly EarlyStep[]): Promise<boolean> {
  if (steps.length === 0) return confirmLosses(run.consent, "up", losses);
  if (!run.consent.yes && isInteractive()) {
    writeStderr(renderChanges({ list: losses }));
    for (const { text } of steps) say(text);
    if (!(await askToContinue())) return false;
  }
  run.confirmed = true;
  for (const step of steps) await step.run();
  return true;
}

async function runPulumiUp(run: Run, driftSummary: string): Promise<number> {
  const { prepared, stack, resources, recoveryArgs, extraArgs, skippedHosts } = run;
  const renewArgs = certificatesToRenew(resources).flatMap((urn) => ["--replace", urn]);
  const yesArgs = !run.confirmed && isInteractive() ? [] : ["--yes", "--skip-preview"];
  // Verification fails while a host is down, and Pulumi would list every output as deleted.
  const skipArgs = skippedHosts.length > 0 ? [...excludeHostArgs(skippedHosts), "--suppress-outputs"] : [];
  const args = ["up", "--stack", stack, ...yesArgs, ...recoveryArgs, ...renewArgs, ...skipArgs, ...extraArgs];
  const recordedBefore = readLastRecordTime(stack);
  const code = await runPulumi(prepared, args, { ...run.variables, [preflightDrift]: driftSummary });
  if (code !== 0) await diagnoseSecretsFailure(prepared, stack);
  // Also after a failure: the cluster may have new passwords or certificates by then.
  await exportResources(stack, prepared.project)
    .then((state) => saveStateCopy(run.plan, stack, state))
    .catch(({ message }) => say(`Warning: the state was not saved for \`adopt\`: ${message}`));
  if (code === 0) return 0;
  // The post-deploy hook writes the record once it has applied everything, whatever the verification finds.
  if (skippedHosts.length > 0) reportPostponed(run, readLastRecordTime(stack) !== recordedBefore);
  else if (findPostDeployHook(resources))
    say("Outputs that Pulumi lists with a minus are still there: `pulumi stack output`");
  return code;
}

function reportPostponed({ plan, skippedHosts, drained }: Run, isApplied: boolean): void {
  const down = plan.hosts.filter((host) => skippedHosts.some(({ provider }) => provider === nameOnHost("host", host)));
  const names = down.map(({ name }) => name!).filter((name) => !drained.includes(name));
  if (names.length > 0) say(describePostponed(plan, names, isApplied));
}

async function finishAfterPulumi(run: Run): Promise<number> {
  const { prepared, stack, spec, plan, resources, extraArgs } = run;
  await pruneEtcdMembers(plan);
  const after = (await readStackState(prepared, stack)).resources;
  if (extraArgs.length + run.skippedHosts.length === 0) saveInputHash(stack, hashInputs(spec, after));
  // Pulumi runs the post-deploy hook only after an edit or drift, but every `up` has to verify the cluster.
  const hookBefore = findPostDeployHook(resources);
  const hookHasRun = hookBefore === undefined || hookBefore.modified !== findPostDeployHook(after)?.modified;
  return hookHasRun ? 0 : reconcileAndVerify(run, await appliedCluster(prepared, stack));
}

/** Removes the etcd members of hosts that are no longer declared. This has to wait until Pulumi has deleted their containers. */
const pruneEtcdMembers = (plan: ClusterPlan): Promise<void> =>
  removeStaleEtcdMembers(plan, async (what, work) => {
    await work();
    say(`Reconciled: ${what}`);
  });

/** Does the work of the post-deploy hook when Pulumi has not run it. */
async function reconcileAndVerify(run: Run, { plan, secrets, image }: AppliedCluster): Promise<number> {
  await using connections = new Connections();
  const report = await reconcileCluster(plan, secrets, image, connections, {
    recreateLost: run.mayRecreate,
    isUnchanged: true,
  });
  writeStdout(`${renderReport(report)}\n`);
  if (!report.ok && run.extraArgs.length === 0) reportPostponed(run, true);
  return report.ok ? 0 : 1;
}
