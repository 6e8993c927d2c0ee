import type { Deployment } from "../cluster/guard.ts";
import { previewTakeOver } from "../compat/takeOver.ts";
import { containerOf, findUnreachableHosts } from "../docker/clusterContainers.ts";
import { ignoreUnreachableHost } from "../docker/container.ts";
import { skipDrainedHosts } from "../features/drain/preflight.ts";
import { describePackageUpdates } from "../health/checks/packages.ts";
import { withAddedChanges } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { findLostHosts } from "../operations/up/lostHosts.ts";
import { checkEdit, checkTarget, describeDrift, errorFor, findRisks } from "../operations/up/preflight.ts";
import { explainUnexpectedReplacements } from "../operations/up/replacements.ts";
import { lostVolumes } from "../operations/up/targetGuards.ts";
import { forecastUpgrade } from "../operations/upgrade/previewUpgrade.ts";
import { compareDeclarations } from "../plan/changes/compare.ts";
import { withReplacedContainers } from "../plan/changes/containerImpact.ts";
import {
  type ChangedText,
  changedLines,
  headline,
  isRefused,
  type Review,
  renderMarkdown,
  renderText,
} from "../plan/changes/review.ts";
import { planCluster } from "../plan/planCluster.ts";
import { loadSpecFromFile } from "../plan/stackFile/fromFile.ts";
import { Connections } from "../postgres/connections.ts";
import { changedPropertiesOf, type PreviewStep, readPreviewSteps, replacedContainers } from "../pulumi/previewSteps.ts";
import { preflightDrift } from "../pulumi/programVariables.ts";
import { runPulumi } from "../pulumi/runPulumi.ts";
import { readStackState, resourceNameOf } from "../pulumi/state.ts";
import { excludeHostArgs, findUnreachableProviders } from "../pulumi/unreachableHosts.ts";
import { readLastApplied } from "../reconcile/appliedCluster.ts";
import { describePrimaries } from "../reconcile/currentState.ts";
import { findForeignContainers, withForeign } from "../reconcile/stateMismatch.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr, writeStdout } from "../util/output.ts";
import { projectDir } from "../util/project.ts";
import { checkForPackageUpdates } from "./packages.ts";
import { checkOut, reviewStacks } from "./revision.ts";

export interface PreviewOptions {
  readonly stack: string;
  readonly format: Format;
  /** Pulumi's own preview with every detail. */
  readonly diff?: boolean;
  /** Further arguments for Pulumi. */
  readonly rest: readonly string[];
}

/** For a terminal, a pull request, or a program. */
export type Format = "text" | "markdown" | "json";

/** Summarises what `up` would change, and the impact on the running cluster. Returns 1 if `up` would refuse. */
export async function preview(options: PreviewOptions): Promise<number> {
  const takeOverNote = options.format === "text" && !options.diff && previewTakeOver(options.stack);
  if (takeOverNote) {
    writeStdout(takeOverNote);
    return 0;
  }
  const code = await previewChanges(options);
  await reportPackageUpdates(options.stack);
  return code;
}

async function previewChanges({ stack, format, diff, rest }: PreviewOptions): Promise<number> {
  const spec = await loadSpecFromFile(projectDir, stack);
  const prepared = await prepare({ pulumi: true, docker: "install", stack });
  const plan = planCluster(spec);
  const declared = { spec, plan };
  const state = await readStackState(prepared, stack);
  const { resources } = state;
  await skipDrainedHosts(plan);
  const unreachable = await findUnreachableProviders(resources);
  const options = [...excludeHostArgs(unreachable), ...rest];
  const hasLostHosts = (await findLostHosts(plan, unreachable)).length > 0;
  if (diff && !hasLostHosts) return runPulumi(prepared, ["preview", "--diff", "--stack", stack, ...options]);
  const deployment: Deployment = {
    ...declared,
    state: Promise.resolve(state),
    isPreview: true,
    allowsDataLoss: false,
    showsLosses: true,
    forecastUpgrade,
  };
  const target = await checkTarget(deployment);
  if (target.objection) {
    const { result, subject, text: refusal } = target.objection;
    if (result !== "refuse" || subject !== lostVolumes.subject) throw errorFor(target.objection);
    const changes = compareDeclarations(undefined, undefined);
    return print(
      [{ stack, nodes: spec.nodes.length, changes, texts: [], note: "its data volumes are gone", refusal }],
      format,
    );
  }
  const applied = readLastApplied(resources);
  const checked = await checkEdit(deployment);
  const warnings = [...target.warnings, ...checked.warnings].flatMap((each) => each.split("\n"));
  if (hasLostHosts) warnings.push("Pulumi cannot list its steps until `up` has removed the lost hosts from its state.");
  const steps = hasLostHosts
    ? []
    : await readPreviewSteps(prepared, stack, options, { [preflightDrift]: checked.driftSummary });
  const edited = steps.filter(({ op }) => !["same", "read", "refresh"].includes(op));
  const isNew = applied === undefined && edited.length === steps.length;
  const ofEdit = checked.changes ?? compareDeclarations(undefined, isNew ? declared : undefined);
  const allEdits = withForeign(ofEdit, plan, await findForeignContainers(plan, state));
  const changes = withAddedChanges(
    withReplacedContainers(allEdits, plan, applied ? replacedContainers(steps) : {}),
    checked.losses,
  );
  const drift = describeDrift(checked);
  const risks = checked.running ? await findRisks(checked.running, changes) : [];
  const now = applied ? await describeCurrentState(checked.running ?? applied.plan, [...drift, ...risks]) : [];
  const count = new Set(steps.map(({ urn }) => urn)).size; // a refresh lists each resource a second time
  const notes = [
    !applied && !isNew && "the first `up` did not complete: the next one resumes it",
    changes.list.length === 0 && drift.join("; "),
    changes.list.length + edited.length === 0 &&
      !hasLostHosts &&
      `nothing changes: ${count} resources stay as they are`,
  ];
  // The impact is not known then, so the headline must not say that nothing changes.
  const note = checked.objection?.result === "unknown" ? undefined : notes.find((each) => each);
  const lines = isNew ? [`+ ${edited.length} resources: a new cluster`] : edited.flatMap(describeStep);
  const review: Review = {
    stack,
    nodes: spec.nodes.length,
    changes,
    texts: [{ name: "warnings", lines: warnings }, { name: "resources", lines }, ...now].filter(
      (each) => each.lines.length > 0,
    ),
    ...(note && { note }),
    refusal: checked.objection?.text ?? explainUnexpectedReplacements(plan, allEdits, steps, resources),
  };
  const isUnchecked = checked.objection?.result === "unknown" && !isRefused({ ...review, refusal: undefined });
  return print([isUnchecked ? await withStoppedContainers(review, plan) : review], format);
}

/** `up` starts stopped containers before its checks, so a check that cannot run in a preview may pass there. */
async function withStoppedContainers(review: Review, plan: ClusterPlan): Promise<Review> {
  const skipped = await findUnreachableHosts(plan); // includes the drained ones
  const names = plan.containers.map(async ({ name, host }) => {
    if (skipped.has(host)) return [];
    const info = await containerOf(plan, name).inspect().catch(ignoreUnreachableHost);
    return info && info.State.Status !== "running" ? [name] : [];
  });
  const stopped = (await Promise.all(names)).flat();
  if (stopped.length === 0) return review;
  const outlook = `\`${commandLine("up")} --stack ${plan.stack}\` starts them, checks again, and may then apply the edit.`;
  return { ...review, stopped, refusal: `${outlook} Until then:\n${review.refusal}` };
}

/**
 * Previews what the stack files and the code change, compared with a git revision. Needs no Docker, Pulumi state, passphrase
 * or network. Without `stack`, lists every stack that is affected.
 */
export async function previewAgainst(revision: string, stack: string | undefined, format: Format): Promise<number> {
  using checkout = await checkOut(projectDir, revision);
  return print(await reviewStacks(checkout.folder, projectDir, stack), format);
}

/** Points to `update` if there are newer packages, which no edit of the stack file would bring. */
async function reportPackageUpdates(stack: string): Promise<void> {
  const packages = await checkForPackageUpdates(stack);
  if (!packages?.newer?.length) return;
  writeStderr(
    `To install newer packages (${describePackageUpdates(packages)}): ${commandLine("update")} --stack ${stack}
Writes pause for one switchover, and for some seconds while the proxy is replaced, which ends every connection.\n`,
  );
}

function print(reviews: readonly Review[], format: Format): number {
  if (format === "markdown") writeStdout(renderMarkdown(reviews));
  else if (format === "json") {
    const all = reviews.map((each) => ({ headline: headline(each), refused: isRefused(each), ...each }));
    writeStdout(`${JSON.stringify(all, null, 2)}\n`);
  } else writeStdout(reviews.map(renderText).join("\n") || "No cluster changes.\n");
  return reviews.some(isRefused) ? 1 : 0;
}

/** The preview's section about the running cluster. */
async function describeCurrentState(plan: ClusterPlan, more: readonly string[]): Promise<readonly ChangedText[]> {
  await using connections = new Connections();
  return [{ name: "now", lines: [...(await describePrimaries(plan, connections)), ...more] }];
}

const signs: Readonly<Record<string, string>> = { create: "+", delete: "-", update: "~", replace: "+-" };

/** Pulumi's placeholder for a value that is not known before `up` (`plugin.UnknownStringValue`). */
const unknownValue = "04da6b54-80e4-46f7-96ec-b56ff0331ba9";

/** Renders a step as `~ convergence`, followed by its changed inputs. Omits the sub-steps of a replacement. */
function describeStep(step: PreviewStep): string[] {
  const { op, urn, oldState, newState } = step;
  const sign = signs[op];
  if (sign === undefined) return [];
  const changed = changedPropertiesOf(step).flatMap((name) => {
    const [before, after] = [oldState, newState].map((state) => state?.inputs?.environment?.[name]);
    const isText = `${before}${after}`.includes("\n") || `${before}${after}`.length <= 100;
    if ((before === undefined && after === undefined) || after === unknownValue || !isText) return [`    ${name}`];
    return [`    ${name}:`, ...changedLines(before ?? "", after ?? "").map((line) => `    ${line}`)];
  });
  return [`${sign} ${resourceNameOf(urn)}`, ...changed];
}
