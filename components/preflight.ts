import * as pulumi from "@pulumi/pulumi";
import { type Deployment, runGuards } from "../src/cluster/guard.ts";
import { anyHostHasNodeContainers, findReachableEngines } from "../src/docker/clusterContainers.ts";
import { restoreImageTags } from "../src/docker/images.ts";
import { refuseUnavailableNetwork } from "../src/docker/network.ts";
import { checkHosts } from "../src/docker/supportedEngine.ts";
import { findHost, isMultiHost } from "../src/model/addresses.ts";
import type { Declared } from "../src/model/change.ts";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import { machineGuard } from "../src/operations/hostLoss/guard.ts";
import {
  checkEdit,
  checkTarget,
  describeDrift,
  errorFor,
  findRisks,
  readAhead,
} from "../src/operations/up/preflight.ts";
import { lostVolumes } from "../src/operations/up/targetGuards.ts";
import { forecastUpgrade } from "../src/operations/upgrade/previewUpgrade.ts";
import { compareDeclarations } from "../src/plan/changes/compare.ts";
import { headline, renderChanges } from "../src/plan/changes/review.ts";
import { imageBuildOnly, isDataLossAllowed, outputsOnly, preflightDrift } from "../src/pulumi/programVariables.ts";
import { exportStackState, removeUntrackedObjects } from "../src/pulumi/recover.ts";
import { readLastApplied } from "../src/reconcile/appliedCluster.ts";
import { saveProgramArguments } from "../src/reconcile/programSpec.ts";
import { restartContainersOrFail } from "../src/reconcile/restartContainers.ts";
import type { Rollout } from "../src/reconcile/rollout.ts";
import { beginRollout } from "../src/reconcile/rollout.ts";
import { findForeignContainers, withForeign } from "../src/reconcile/stateMismatch.ts";
import { findClusterRecord, recordUnfinished } from "../src/runtime/clusterRecord.ts";
import { redact } from "../src/util/redact.ts";
import { UserError } from "../src/util/userError.ts";
import type { Identity, Survey } from "./declaration.ts";
import { lockForUpdate } from "./lock.ts";
import { abort, isInline, isPartialUpdate, log, qualifiedStackName } from "./runtime.ts";

interface PreflightOutcome {
  readonly driftSummary: string;
  readonly previewLines?: readonly string[];
  /** Only in an update that may change containers. */
  readonly rollout?: Rollout;
}

/**
 * Checks the running cluster before any resource is created: refuses harmful edits, reports an edit's impact in a preview, and
 * restarts stopped containers. The hooks repair the remaining drift. The checks are skipped if a command has already run them.
 */
export async function runPreflight(declared: Declared, identity: Identity, survey?: Survey): Promise<PreflightOutcome> {
  const driftSummary = process.env[preflightDrift];
  try {
    if (driftSummary === outputsOnly) return { driftSummary: "" };
    if (driftSummary === imageBuildOnly) {
      await checkHosts(declared.spec.hosts);
      return { driftSummary: "" };
    }
    if (!pulumi.runtime.isDryRun()) await lockForUpdate(declared.plan);
    if (driftSummary === undefined) return await checkCluster(declared, identity, survey);
    return { driftSummary, ...(!pulumi.runtime.isDryRun() && { rollout: await prepareUpdate(declared) }) };
  } catch (error) {
    const isExpected = error instanceof UserError || (error as NodeJS.ErrnoException).code;
    return isExpected ? abort(error as Error) : Promise.reject(error);
  }
}

async function checkCluster(
  declared: Declared,
  { prefix, inProgram }: Identity,
  survey?: Survey,
): Promise<PreflightOutcome> {
  const { plan } = declared;
  const isPreview = pulumi.runtime.isDryRun();
  const deployment: Deployment = {
    ...declared,
    state: survey ? Promise.resolve(survey.state) : readAhead(exportStackState(qualifiedStackName(), isInline())),
    isPreview,
    allowsDataLoss: isDataLossAllowed(),
    keptMachines: survey?.machines.flatMap(({ host, isReplaced }) => (isReplaced ? [] : host)),
    pulumi: { stack: pulumi.getStack(), prefix, inProgram },
    ...(isPreview && { forecastUpgrade }),
  };
  const applied = survey && readLastApplied(survey.state.resources, prefix);
  const replacements = applied ? describeReplacements(applied.plan, survey) : [];
  const postponed = survey && describePostponedChecks(declared, applied, survey);
  if (postponed) {
    const { objection } = await runGuards([machineGuard], deployment);
    if (objection) throw errorFor({ text: `${plan.stack}: ${objection.text}` });
    return showImpact(plan, "", [...replacements, postponed]);
  }
  // In parallel, because exporting the state takes Pulumi's CLI most of a second.
  const [target, result] = await Promise.all([checkTarget(deployment), checkEdit(deployment)]);
  const objection = target.objection ?? result.objection;
  // A refused edit is not saved. After the loss of the data, `restore` needs the arguments.
  const savesArguments = objection === undefined || objection.subject === lostVolumes.subject;
  if (inProgram && !isPreview && savesArguments) saveProgramArguments(inProgram.args);
  // A program may have several clusters.
  if (objection) throw errorFor({ text: inProgram ? `${plan.stack}: ${objection.text}` : objection.text });
  for (const warning of [...target.warnings, ...result.warnings]) await log("warn", warning);
  const { changes, driftSummary } = result;
  const state = await deployment.state;
  if (isPreview) {
    const risks = changes ? await findRisks(result.running!, changes) : [];
    const all = changes && withForeign(changes, plan, await findForeignContainers(plan, state));
    return showImpact(plan, driftSummary, [
      all?.list.length ? headline({ stack: plan.stack, nodes: plan.nodes.length, changes: all, texts: [] }) : "",
      ...replacements,
      ...describeDrift(result),
      all ? renderChanges(all) : "",
      ...risks,
    ]);
  }
  await removeUntrackedObjects(plan.stack, await findReachableEngines(plan), state);
  // Nodes without a record of their declaration come from a much earlier release. The `up` command takes those over.
  const isCurrentFormat = changes !== undefined || !(await anyHostHasNodeContainers(plan));
  return { driftSummary, ...(isCurrentFormat && { rollout: await prepareUpdate(declared) }) };
}

function describeReplacements(old: ClusterPlan, { machines }: Survey): string[] {
  const replaced = machines.filter(({ host, isReplaced }) => isReplaced && findHost(old.hosts, host));
  return replaced.map(({ host }) => {
    const nodes = old.nodes.filter((node) => node.host === host).map(({ name }) => name);
    const data = `${nodes.join(", ")}: shut down cleanly, and cloned again there. If one is the primary, a standby takes over first.`;
    return `Host ${host} gets a new machine. Connections through that host are closed. ${nodes.length > 0 ? data : "It has no node."}`;
  });
}

async function showImpact(
  { stack }: ClusterPlan,
  driftSummary: string,
  sections: readonly string[],
): Promise<PreflightOutcome> {
  const text = redact(sections.filter(Boolean).join("\n").trimEnd());
  if (text) await log("info", `${stack}:\n${text}`);
  return { driftSummary, ...(text && { previewLines: text.split("\n") }) };
}

/** For a preview that lacks values or machines: the impact that follows from the arguments alone, and what is not checked yet. */
function describePostponedChecks(
  declared: Declared,
  applied: Declared | undefined,
  { unknown, machines }: Survey,
): string | undefined {
  const silent = machines.filter(({ generation }) => generation === undefined).map(({ host }) => host);
  if (unknown.length + silent.length === 0) return undefined;
  const changes = applied && compareDeclarations(applied, declared);
  const impact = changes
    ? redact(
        renderChanges(changes),
        unknown.map(({ placeholder }) => placeholder),
        "[unknown]",
      )
    : "";
  if (changes?.list.some(({ cost }) => cost === "refused")) throw errorFor({ text: impact.trimEnd() });
  const cause =
    unknown.length > 0
      ? `Not known yet: ${unknown.map(({ path }) => path).join(", ")}`
      : `Not reachable yet: host ${silent.join(", ")}`;
  return `${impact}${cause}. The other arguments are valid.
These checks wait for \`pulumi up\`, which runs them before it changes the cluster: those values, the Docker Engines, free ports, disk space, drift, and the effect of other edits on existing data.`;
}

async function prepareUpdate({ plan, spec }: Declared): Promise<Rollout> {
  const say = (line: string) => void log("info", line);
  if (!isMultiHost(spec)) await refuseUnavailableNetwork(plan.network, spec.subnet);
  await restoreImageTags(plan);
  await restartContainersOrFail(plan, say);
  const record = await findClusterRecord({ plan });
  if (record) await recordUnfinished({ plan, spec }, record);
  return beginRollout({ plan, spec }, { say, applied: record?.plan, isPartial: await isPartialUpdate(plan) });
}
