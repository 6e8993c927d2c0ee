import * as pulumi from "@pulumi/pulumi";
import { imageOf } from "../src/docker/buildImage.ts";
import { anyHostHasNodeContainers, findReachableEngines } from "../src/docker/clusterContainers.ts";
import { findDockerHost } from "../src/docker/dockerHost.ts";
import { restoreImageTags } from "../src/docker/images.ts";
import { refuseUnavailableNetwork } from "../src/docker/network.ts";
import { checkHosts } from "../src/docker/supportedEngine.ts";
import { refuseHiddenClientAddresses } from "../src/features/allowList/preflight.ts";
import { refusePendingRestore } from "../src/features/backups/preflight.ts";
import { isMultiHost } from "../src/model/addresses.ts";
import type { Declared } from "../src/model/change.ts";
import { forecastUpgrade } from "../src/operations/upgrade/previewUpgrade.ts";
import { renderChanges } from "../src/plan/changes/review.ts";
import { refuseOtherProject } from "../src/pulumi/ownership.ts";
import { allowDataLoss, imageBuildOnly, isDataLossAllowed, preflightDrift } from "../src/pulumi/programVariables.ts";
import { exportStackState, removeUntrackedObjects } from "../src/pulumi/recover.ts";
import { describeRenamedCluster, refuseRenamedStack } from "../src/pulumi/renamedStack.ts";
import { refuseOtherEngine } from "../src/pulumi/sameEngine.ts";
import { changesHostsKey, type StackState } from "../src/pulumi/state.ts";
import { describeDrift, findRisks, preflight } from "../src/reconcile/preflight.ts";
import { saveProgramArguments } from "../src/reconcile/programSpec.ts";
import { findPortConflict, restartContainersOrFail } from "../src/reconcile/restartContainers.ts";
import {
  findForeignContainers,
  refuseStaleState,
  refuseUnknownCluster,
  withForeign,
} from "../src/reconcile/stateMismatch.ts";
import { commandLine } from "../src/util/commandLine.ts";
import { UserError } from "../src/util/userError.ts";
import type { Identity } from "./declaration.ts";
import { abort, isInline } from "./runtime.ts";

interface PreflightOutcome {
  readonly driftSummary: string;
  readonly previewLines?: readonly string[];
}

/**
 * Checks the running cluster before any resource is created: refuses harmful edits, reports an edit's impact in a preview, and
 * restarts stopped containers. The hooks repair the remaining drift. The checks are skipped if a command has already run them.
 */
export async function runPreflight(declared: Declared, identity: Identity): Promise<PreflightOutcome> {
  for (const warning of await checkHosts(declared.spec.hosts).catch(abort)) await pulumi.log.warn(warning);
  await refuseHiddenClientAddresses(declared.spec).catch(abort);
  const driftSummary = process.env[preflightDrift];
  if (driftSummary === imageBuildOnly) return { driftSummary: "" };
  try {
    if (driftSummary === undefined) return await checkCluster(declared, identity);
    if (!pulumi.runtime.isDryRun()) await prepareDocker(declared);
    return { driftSummary };
  } catch (error) {
    const isExpected = error instanceof UserError || (error as NodeJS.ErrnoException).code;
    return isExpected ? abort(error as Error) : Promise.reject(error);
  }
}

async function checkCluster(declared: Declared, identity: Identity): Promise<PreflightOutcome> {
  const { plan, spec } = declared;
  const isPreview = pulumi.runtime.isDryRun();
  await refusePendingRestore(plan.stack);
  const [state, result] = await Promise.all([
    exportStackState(qualifiedStackName()),
    preflight(declared, imageOf(spec).name, { isPreview, ...(isPreview && { forecastUpgrade }) }),
  ]);
  const { refusal, losses, changes, driftSummary } = result;
  await refuseOtherProject(plan.stack, { hosts: plan.hosts, resources: state?.resources });
  if (state && !isPreview && changesHostsKey(state.resources, spec, identity.prefix)) {
    const remedy = identity.inProgram
      ? "Destroy the cluster first. That keeps its data volumes, but not its passwords and its CA."
      : `Use: ${commandLine("up")} --stack ${plan.stack}`;
    throw new UserError(`Adding or removing \`hosts\` takes two runs of Pulumi. Nothing was changed. ${remedy}`);
  }
  if (state) await refuseWrongState(state, declared, identity);
  // A refused edit is not saved. A refusal without `changes` is about lost data, and `restore` needs the arguments then.
  if (identity.inProgram && !isPreview && !(refusal && changes)) saveProgramArguments(identity.inProgram.args);
  if (refusal) throw new UserError(`${plan.stack}: ${refusal}\nNothing was changed.`);
  if (losses.length > 0 && !isDataLossAllowed()) {
    const text = renderChanges({ list: losses });
    throw new UserError(`${plan.stack}: ${text}Nothing was changed. To accept this data loss: ${overrideCommand}`);
  }
  // Nodes without a cluster record come from a much earlier release. The `up` command takes those over.
  const isCurrentFormat = changes !== undefined || !(await anyHostHasNodeContainers(plan));
  if (isPreview) {
    const conflict = isCurrentFormat && (await findPortConflict(plan));
    if (conflict) throw new UserError(conflict);
    const risks = changes ? await findRisks(plan, changes) : [];
    const all = changes && state ? withForeign(changes, plan, await findForeignContainers(plan, state)) : changes;
    const sections = [...describeDrift(result), all ? renderChanges(all) : "", ...risks];
    const text = sections.filter(Boolean).join("\n").trimEnd();
    if (text) await pulumi.log.info(`${plan.stack}:\n${text}`);
    return { driftSummary, ...(text && { previewLines: text.split("\n") }) };
  }
  if (state) await removeUntrackedObjects(plan.stack, await findReachableEngines(plan), state);
  if (isCurrentFormat) await prepareDocker(declared);
  return { driftSummary };
}

const overrideCommand = `${allowDataLoss}=1 pulumi up`;

/**
 * Qualifies the stack's name, since another organization may have the same one. A self-managed backend reports "organization"
 * and may predate projects, so it gets the short name, except in an inline program, which has no Pulumi.yaml to name the project.
 */
function qualifiedStackName(): string {
  const [organization, stack] = [pulumi.getOrganization(), pulumi.getStack()];
  return organization === "organization" && !isInline() ? stack : `${organization}/${pulumi.getProject()}/${stack}`;
}

/** Throws a UserError if Pulumi's state does not belong to the running cluster, or is out of date. */
async function refuseWrongState(state: StackState, declared: Declared, { prefix, inProgram }: Identity): Promise<void> {
  const { plan, spec } = declared;
  refuseRenamedStack(plan, state.resources, { own: pulumi.getStack(), prefix });
  // On another Engine, a refresh would record every resource as deleted.
  const dockerHost = findDockerHost(process.env);
  if (!isMultiHost(spec)) await refuseOtherEngine({ dockerHost }, plan.stack, state.resources, `${prefix}engine`);
  await refuseUnknownCluster(plan, state, inProgram !== undefined);
  if (isDataLossAllowed()) return;
  await refuseStaleState(state, declared, { prefix, overrideCommand });
  const why = inProgram && describeRenamedCluster(inProgram, state.resources);
  if (why) throw new UserError(`${why}\nTo start with an empty database anyway: ${overrideCommand}`);
}

async function prepareDocker({ plan, spec }: Declared): Promise<void> {
  if (!isMultiHost(spec)) await refuseUnavailableNetwork(plan.network, spec.subnet);
  await restoreImageTags(plan);
  await restartContainersOrFail(plan, (line) => void pulumi.log.info(line));
}
