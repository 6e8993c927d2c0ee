import {
  type Deployment,
  type Edit,
  type EditContext,
  type GuardOutcome,
  type Objection,
  objectionTo,
  runGuards,
  unknownAfter,
} from "../../cluster/guard.ts";
import { isFormat0 } from "../../compat/format0.ts";
import { imageOf } from "../../docker/buildImage.ts";
import { containerOf, findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { imageNameOf } from "../../docker/images.ts";
import { warnOfUndeclaredNetworks } from "../../docker/network.ts";
import { warnOfUntestedBackups } from "../../features/backups/preflight.ts";
import { warnOfInterruptedWork } from "../../features/databases/interruptedWork.ts";
import { withoutDrainedHosts } from "../../features/drain/runtime.ts";
import { examine } from "../../health/checks/examine.ts";
import { gather } from "../../health/gather.ts";
import type { Change, Changes } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { Finding } from "../../model/finding.ts";
import { compareDeployed } from "../../plan/changes/compareDeployed.ts";
import { Connections } from "../../postgres/connections.ts";
import { readLastApplied } from "../../reconcile/appliedCluster.ts";
import { locateNodes, readDeployedCluster } from "../../reconcile/currentState.ts";
import { findLossesOnPrimaries } from "../../reconcile/losses.ts";
import { type ClusterRecord, findClusterRecord } from "../../runtime/clusterRecord.ts";
import { Refusal, UserError } from "../../util/userError.ts";
import { guards } from "./guards.ts";

/** What is known before an `up` changes anything. */
export interface PreflightResult extends GuardOutcome {
  /** The edit's impact on the running cluster; undefined if there is no cluster, or no record of how it was applied. */
  readonly changes?: Changes;
  /** The plan by which the existing nodes are found. Set together with `changes`. */
  readonly running?: ClusterPlan;
  /** Data that exists only on a primary whose container will be replaced or removed. */
  readonly losses: readonly Change[];
  /** The faults that `up` repairs. */
  readonly drift: readonly string[];
  /** Declared objects that are gone, and that `up` creates again only when data loss is allowed. */
  readonly lost?: readonly Finding[];
  /**
   * A text that describes the drift and the lost objects. It is an input of Pulumi's hooks (the variable FOUND), so a new text makes
   * them run again. Without drift, this is the text in Pulumi's state, and no hook runs.
   */
  readonly driftSummary: string;
}

export const describeDrift = ({ drift, lost = [] }: PreflightResult): readonly string[] => [
  ...drift.map((fault) => `${fault}: \`up\` repairs this`),
  ...lost.map(({ detail, remedy }) => `${detail}, so \`up\` will fail; ${remedy}`),
];

/** Lists avoidable risks of applying the changes now. */
export async function findRisks(plan: ClusterPlan, changes: Changes): Promise<readonly string[]> {
  return (
    await Promise.all([
      warnOfUntestedBackups(plan, changes),
      warnOfInterruptedWork(plan, changes),
      warnOfUndeclaredNetworks(plan),
    ])
  ).flat();
}

/** The error with which a command ends. It says once that nothing was changed. */
export const errorFor = ({ text }: Pick<Objection, "text">): UserError =>
  text.includes("Nothing was changed") ? new UserError(text) : new Refusal(text);

/** Runs the guards of the target. Changes nothing, and never rejects. */
export function checkTarget(deployment: Deployment): Promise<GuardOutcome> {
  const list = guards.flatMap(({ target = [] }) => target);
  return runGuards(list, { ...deployment, record: readAhead(findClusterRecord(deployment)) }, { concurrently: true });
}

/** Compares the cluster with its declaration, and runs the guards of the edit. Changes nothing, and never rejects. */
export async function checkEdit(deployment: Deployment): Promise<PreflightResult> {
  const { spec, plan } = deployment;
  const list = guards.flatMap(({ edit = [] }) => edit);
  await using connections = new Connections();
  const base = { ...deployment, connections, image: imageOf(spec).name, unreachableHosts: findUnreachableHosts(plan) };
  let outcome: GuardOutcome = { warnings: [] };
  try {
    const record = await findApplied(deployment);
    const edit = record && (await readEdit(record, base));
    outcome = await runGuards(list, { ...base, edit });
    if (!record || !edit) return { ...outcome, ...noImpact };
    const [losses, faults] = await Promise.all([edit.losses, edit.faults]);
    return { ...outcome, changes: edit.changes, running: edit.applied.plan, losses, ...summariseDrift(faults, record) };
  } catch (error) {
    const objection = objectionTo("the impact of this edit", unknownAfter(error, plan.stack));
    return { objection, ...outcome, ...noImpact };
  }
}

const noImpact = { losses: [], drift: [], driftSummary: "" };

/** Lets a reading run before it is needed. Whoever awaits it gets its error; until then, Node must not exit for it. */
export function readAhead<T>(reading: Promise<T>): Promise<T> {
  reading.catch(() => {});
  return reading;
}

/** The last applied declaration. A cluster that has lost its record is not a new one: Pulumi's state has it too. */
async function findApplied({ plan, state, pulumi }: Deployment): Promise<ClusterRecord | undefined> {
  const record = await findClusterRecord({ plan });
  if (record) return record;
  const { resources } = await state;
  const applied = isFormat0(resources) ? undefined : readLastApplied(resources, pulumi?.prefix);
  return applied && { ...applied, found: "" };
}

type Context = Omit<EditContext, "edit">;

async function readEdit(record: ClusterRecord, context: Context): Promise<Edit> {
  const { spec, plan, allowsDataLoss } = context;
  const faults = readAhead(findFaults(record));
  const deployed = await readDeployedCluster(record, plan);
  const changes = compareDeployed(deployed, { spec, plan });
  const applied = { spec: record.spec, plan: locateNodes(deployed) };
  const isAffected = (node: string) => isReplaced(node, context, changes);
  const losses = readAhead(findLossesOnPrimaries(plan, { allowsDataLoss, previous: applied.plan, isAffected }));
  return { applied, unfinished: deployed.unfinished, changes, faults, losses };
}

async function findFaults({ plan }: ClusterRecord): Promise<readonly Finding[]> {
  await using connections = new Connections();
  return examine(await gather(await withoutDrainedHosts(plan), connections).evidence).filter(({ ok }) => !ok);
}

function summariseDrift(faults: readonly Finding[], { found, unfinished }: ClusterRecord) {
  const lost = faults.filter(({ check }) => check === "lost");
  // The other faults would only say how the cluster differs from the file before that edit.
  if (unfinished?.length) return { drift: ["the last edit was not applied completely"], lost, driftSummary: found };
  const drift = faults
    .filter(({ repairedByUp }) => repairedByUp)
    .map(({ node, detail }) => (node ? `${node}: ${detail}` : detail));
  return { drift, lost, driftSummary: [...drift, ...lost.map(({ detail }) => detail)].join("; ") || found };
}

/** Whether `up` will replace or remove the node's container. It skips those on an unreachable host. */
async function isReplaced(
  node: string,
  { plan, image, unreachableHosts, replaced }: Context,
  { list }: Changes,
): Promise<boolean> {
  const planned = plan.nodes.find(({ name }) => name === node);
  if (planned === undefined) return true;
  if ((await unreachableHosts).has(planned.host)) return false;
  const replacingCosts = ["network", "replace", "clone", "remove"];
  if (list.some(({ cost, nodes }) => replacingCosts.includes(cost) && (nodes.length === 0 || nodes.includes(node))))
    return true;
  if (replaced && Object.hasOwn(await replaced, node)) return true;
  const currentImage = await imageNameOf(containerOf(plan, node));
  return currentImage !== undefined && currentImage !== image;
}
