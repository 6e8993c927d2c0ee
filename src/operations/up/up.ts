import type Docker from "dockerode";
import { removeStaleEtcdMembers } from "../../cluster/etcdMembers.ts";
import { certificatesToRenew } from "../../cluster/pki/certificates.ts";
import { isFormat0 } from "../../compat/format0.ts";
import { takeOver } from "../../compat/takeOver.ts";
import { imageOf } from "../../docker/buildImage.ts";
import { findReachableEngines } from "../../docker/clusterContainers.ts";
import { refusePendingRestore } from "../../features/backups/preflight.ts";
import { renderReport } from "../../health/report.ts";
import { nameOnHost } from "../../model/addresses.ts";
import type { Declared } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { renderChanges } from "../../plan/changes/review.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { loadSpecFromFile } from "../../plan/stackFile/fromFile.ts";
import { Connections } from "../../postgres/connections.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import {
  allowDataLoss,
  isDataLossAllowed,
  type ProgramVariables,
  preflightDrift,
  renewPool,
} from "../../pulumi/programVariables.ts";
import { recoverInterrupted, removeUntrackedObjects } from "../../pulumi/recover.ts";
import { refuseRenamedStack } from "../../pulumi/renamedStack.ts";
import { runPulumi } from "../../pulumi/runPulumi.ts";
import { diagnoseSecretsFailure } from "../../pulumi/stack.ts";
import { changesHostsKey, type RecordedResource, readStackState, resourceNameOf } from "../../pulumi/state.ts";
import {
  excludeHostArgs,
  findUnreachableProviders,
  refuseUnreachableNewHosts,
  removeHostsFromState,
} from "../../pulumi/unreachableHosts.ts";
import {
  type AppliedCluster,
  appliedCluster,
  findPostDeployHook,
  readLastApplied,
} from "../../reconcile/appliedCluster.ts";
import { findRisks, preflight } from "../../reconcile/preflight.ts";
import { reconcileCluster } from "../../reconcile/reconcile.ts";
import { checkLostVolumes } from "../../reconcile/refusals.ts";
import { restartContainers } from "../../reconcile/restartContainers.ts";
import { findForeignContainers, refuseStaleState } from "../../reconcile/stateMismatch.ts";
import { prepare } from "../../toolchain/prepare.ts";
import { say } from "../../util/progress.ts";
import { projectDir } from "../../util/project.ts";
import { confirm, isInteractive } from "../../util/prompt.ts";
import { Refusal, UserError } from "../../util/userError.ts";
import { switchover } from "../switchover.ts";
import { refuseMovedNodes, removeContainers } from "./changeHosts.ts";
import { type Consent, confirmLosses, confirmTakeOver } from "./confirm.ts";
import { hashInputs, isUnchanged, saveInputHash } from "./unchanged.ts";

export interface UpOptions extends Consent {
  /** Further arguments for Pulumi. */
  readonly rest?: readonly string[];
  /** Creates declared objects again that were lost, without allowing the other losses that `allowDataLoss` does. */
  readonly recreateLost?: boolean;
  /** Replaces the pooler's container too, even if only its packages are older. */
  readonly replacePool?: boolean;
}

/** Installs what the machine lacks, and deploys the stack. Returns the exit code: 0 only if the cluster is verified. */
export async function up(options: UpOptions): Promise<number> {
  const run = await prepareRun(options);
  const isTakeOver = isFormat0(run.resources);
  if (isTakeOver && !(await takeOverOldCluster(run))) return 1;

  refuseRenamedStack(run.plan, run.resources);
  await refuseUnreachableNewHosts(run.plan, run.resources);
  const excludeArgs = await handleUnreachableHosts(run);
  const applied = readLastApplied(run.resources);
  const lost = isTakeOver ? undefined : await checkLostVolumes(applied?.plan, run.plan);
  if (lost) throw new UserError(lost);

  if (!isTakeOver && changesHostsKey(run.resources, run.plan)) return changeHosts(run, applied, options);

  const unchanged = await restartAndCheckUnchanged(run);
  if (unchanged) return finishWithoutPulumi(run, unchanged);

  const driftSummary = await runPreflight(run, applied);
  if (driftSummary === undefined || !(await removeForeignContainers(run))) return 1;
  const code = await runPulumiUp(run, driftSummary, excludeArgs);
  return code === 0 ? finishAfterPulumi(run) : code;
}

/** What the steps of one `up` share. */
interface Run extends Declared {
  readonly stack: string;
  readonly consent: Consent;
  readonly prepared: Prepared;
  readonly engines: readonly Docker[];
  readonly mayRecreate: boolean;
  readonly variables: ProgramVariables;
  /** Arguments for Pulumi: the caller's, and those that are needed after an interrupted run. */
  readonly extraArgs: readonly string[];
  readonly recoveryArgs: readonly string[];
  /** Names of containers that another tool has recreated. They keep serving clients until every check has passed. */
  readonly foreignContainers: readonly string[];
  /** Pulumi's state before `pulumi up`. */
  resources: readonly RecordedResource[];
  /** Whether the user has agreed already, so that Pulumi need not ask. */
  confirmed: boolean;
}

/** Loads the stack file, sets up the toolchain, and cleans up after an interrupted run. */
async function prepareRun({ rest = [], recreateLost, replacePool, ...consent }: UpOptions): Promise<Run> {
  const { stack } = consent;
  const mayRecreate = Boolean(recreateLost || consent.allowDataLoss || isDataLossAllowed());
  const variables = { ...(mayRecreate && { [allowDataLoss]: "1" }), ...(replacePool && { [renewPool]: "yes" }) };
  const spec = await loadSpecFromFile(projectDir, stack);
  await refusePendingRestore(stack);
  const plan = planCluster(spec);
  const prepared = await prepare({ pulumi: true, docker: "install", baseImage: true, stack });
  const [state, engines] = await Promise.all([readStackState(prepared, stack), findReachableEngines(plan)]);
  if (!consent.allowDataLoss) await refuseStaleState(state, { spec, plan });
  const foreignContainers = (await findForeignContainers(plan, state)).map(({ container }) => container);
  const recoveryArgs = await recoverInterrupted(prepared, stack, engines, foreignContainers);
  const { resources } = await readStackState(prepared, stack);
  const request = { stack, spec, plan, consent, mayRecreate, variables, extraArgs: rest };
  return { ...request, prepared, engines, recoveryArgs, foreignContainers, resources, confirmed: Boolean(consent.yes) };
}

/** Migrates a cluster whose state has format 0. Returns false if the user declines. */
async function takeOverOldCluster(run: Run): Promise<boolean> {
  if (!(await confirmTakeOver(run.consent, run.plan))) return false;
  run.confirmed = true;
  await takeOver(run.prepared, run.plan, run.variables);
  run.resources = (await readStackState(run.prepared, run.stack)).resources;
  return true;
}

/** Adds or removes the key `hosts`, with downtime. `applied` is undefined if an earlier attempt was interrupted. */
async function changeHosts(run: Run, applied: Declared | undefined, options: UpOptions): Promise<number> {
  if (applied && (await runPreflight(run, applied)) === undefined) return 1;
  if (applied) await refuseMovedNodes(applied.plan, run.plan);
  if (!run.confirmed && isInteractive() && !(await confirm("All containers are replaced at once. Continue?"))) return 1;
  const { resources } = await readStackState(run.prepared, run.stack);
  return (await removeContainers(run.prepared, run, applied?.plan, resources)) || up({ ...options, yes: true });
}

/** Drops unreachable hosts from the state if they are no longer declared. Returns Pulumi's arguments to skip the declared ones. */
async function handleUnreachableHosts({ prepared, stack, plan, resources }: Run): Promise<readonly string[]> {
  const { declared = [], removed = [] } = Object.groupBy(await findUnreachableProviders(resources), ({ provider }) =>
    plan.hosts.some((host) => nameOnHost("host", host) === provider) ? "declared" : "removed",
  );
  await removeHostsFromState(prepared, stack, removed);
  return excludeHostArgs(declared);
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
  const [allRunning, applied] = await Promise.all([
    restarting,
    maySkipPulumi ? appliedCluster(prepared, stack) : undefined,
  ]);
  return allRunning ? applied : undefined;
}

async function finishWithoutPulumi({ plan, resources, mayRecreate }: Run, applied: AppliedCluster): Promise<number> {
  await pruneEtcdMembers(plan);
  const count = resources.filter(({ type }) => !type.startsWith("pulumi:providers:")).length; // as Pulumi counts
  process.stdout.write(`Nothing was edited since the last \`up\`.\n\nResources:\n    ${count} unchanged\n\n`);
  return reconcileAndVerify(applied, mayRecreate);
}

/** Runs the preflight checks in place of the Pulumi program, which can't ask about losses. Returns undefined if the user declines. */
async function runPreflight({ stack, spec, plan, consent }: Run, applied?: Declared): Promise<string | undefined> {
  const options = { recorded: applied, isPreview: false };
  const { refusal, losses, changes, driftSummary } = await preflight({ spec, plan }, imageOf(spec).name, options);
  if (refusal) throw new Refusal(refusal);
  if (!(await confirmLosses(consent, "up", losses))) return undefined;
  const removesPrimary = losses.some(({ nodes }) => plan.nodes.every(({ name }) => name !== nodes[0]));
  if (removesPrimary) await switchover({ stack, allowDataLoss: true });
  if (changes) {
    process.stderr.write(renderChanges(changes));
    for (const risk of await findRisks(applied?.plan ?? plan, changes)) say(risk);
  }
  return driftSummary;
}

/** Removes the containers that another tool has recreated, so that Pulumi can create its own. Returns false if the user declines. */
async function removeForeignContainers(run: Run): Promise<boolean> {
  if (run.foreignContainers.length === 0) return true;
  const question = `Pulumi did not create ${run.foreignContainers.join(", ")}. Replacing such containers interrupts clients. Continue?`;
  if (!run.confirmed && isInteractive() && !(await confirm(question))) return false;
  run.confirmed = true; // a "no" at Pulumi's prompt would leave them removed
  await removeUntrackedObjects(run.stack, run.engines, await readStackState(run.prepared, run.stack));
  return true;
}

async function runPulumiUp(run: Run, driftSummary: string, excludeArgs: readonly string[]): Promise<number> {
  const { prepared, stack, resources, recoveryArgs, extraArgs } = run;
  const renewArgs = certificatesToRenew(resources).flatMap((urn) => ["--replace", urn]);
  const yesArgs = !run.confirmed && isInteractive() ? [] : ["--yes", "--skip-preview"];
  const args = ["up", "--stack", stack, ...yesArgs, ...recoveryArgs, ...renewArgs, ...excludeArgs, ...extraArgs];
  const code = await runPulumi(prepared, args, { ...run.variables, [preflightDrift]: driftSummary });
  if (code === 0) return 0;
  await diagnoseSecretsFailure(prepared, stack);
  if (findPostDeployHook(resources))
    say("Outputs that Pulumi lists with a minus are still there: `pulumi stack output`");
  return code;
}

async function finishAfterPulumi({ prepared, stack, spec, plan, resources, extraArgs, mayRecreate }: Run) {
  await pruneEtcdMembers(plan);
  const after = (await readStackState(prepared, stack)).resources;
  if (extraArgs.length === 0) saveInputHash(stack, hashInputs(spec, after));
  // Pulumi runs the post-deploy hook only after an edit or drift, but every `up` has to verify the cluster.
  const hookBefore = findPostDeployHook(resources);
  const hookHasRun = hookBefore === undefined || hookBefore.modified !== findPostDeployHook(after)?.modified;
  return hookHasRun ? 0 : reconcileAndVerify(await appliedCluster(prepared, stack), mayRecreate);
}

/** Removes the etcd members of hosts that are no longer declared. This has to wait until Pulumi has deleted their containers. */
const pruneEtcdMembers = (plan: ClusterPlan): Promise<void> =>
  removeStaleEtcdMembers(plan, async (what, work) => {
    await work();
    say(`Reconciled: ${what}`);
  });

/** Does the work of the post-deploy hook when Pulumi has not run it. */
async function reconcileAndVerify({ plan, secrets, image }: AppliedCluster, recreateLost: boolean): Promise<number> {
  await using connections = new Connections();
  const report = await reconcileCluster(plan, secrets, image, connections, recreateLost);
  process.stdout.write(`${renderReport(report)}\n`);
  return report.ok ? 0 : 1;
}
