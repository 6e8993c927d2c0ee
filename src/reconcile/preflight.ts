import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { validateSettings } from "../cluster/nodes/validateSettings.ts";
import { prepareBindMount } from "../docker/bindMount.ts";
import { containerOf } from "../docker/clusterContainers.ts";
import { imageNameOf } from "../docker/images.ts";
import { warnOfUndeclaredNetworks } from "../docker/network.ts";
import { warnOfUntestedBackups } from "../features/backups/preflight.ts";
import { warnOfInterruptedWork } from "../features/databases/interruptedWork.ts";
import { withoutNewLibraries } from "../features/databases/libraries.ts";
import { examine } from "../health/checks/examine.ts";
import { gather } from "../health/gather.ts";
import { isMultiHost } from "../model/addresses.ts";
import type { Change, Changes, Declared } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { Finding } from "../model/finding.ts";
import { otherVersionOf, versionOf } from "../model/postgres/versions.ts";
import { compareDeclarations } from "../plan/changes/compare.ts";
import { renderChanges } from "../plan/changes/review.ts";
import { Connections } from "../postgres/connections.ts";
import { type ClusterRecord, findClusterRecord } from "../runtime/clusterRecord.ts";
import { commandLine } from "../util/commandLine.ts";
import { UserError } from "../util/userError.ts";
import { withCurrentSettings } from "./currentState.ts";
import { findLossesOnPrimaries } from "./losses.ts";
import { checkPasswordRotation } from "./passwordRotation.ts";
import { checkEditPreconditions, checkLostVolumes } from "./refusals.ts";

/** What is known before an `up` changes anything. */
export interface PreflightResult {
  /** The edit's impact on the running cluster; undefined if there is no cluster, or no record of how it was applied. */
  readonly changes?: Changes;
  /** Why `up` refuses to proceed. */
  readonly refusal?: string;
  /** Data that exists only on a primary whose container will be replaced or removed. */
  readonly losses: readonly Change[];
  /** The faults that `up` repairs. */
  readonly drift: readonly string[];
  /** Declared objects that are gone, and that `up` creates again only when data loss is allowed. */
  readonly lost?: readonly Finding[];
  /** Drift and lost objects as the hooks' input FOUND. Without any, it keeps its recorded value, so that no hook runs again. */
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

const emptyResult: PreflightResult = { losses: [], drift: [], driftSummary: "" };

interface Options {
  /** The last applied spec from Pulumi's state, for a cluster without a cluster record. */
  readonly recorded?: Declared | undefined;
  /** A preview also validates parameters and folders, which `up` leaves to its hooks. */
  readonly isPreview: boolean;
  /** For a preview of an edited `postgres` key: rehearses the upgrade, and describes what it would cost. */
  readonly forecastUpgrade?: (before: Declared, version: number) => Promise<string>;
}

/** Compares the running cluster with its declaration, and changes nothing. `image`: the name of the image to be deployed. */
export async function preflight(declared: Declared, image: string, options: Options): Promise<PreflightResult> {
  const { recorded, isPreview } = options;
  const applied = (await findClusterRecord(declared)) ?? (recorded && { ...recorded, found: "" });
  // A cluster on another Engine looks absent too; the Engine check catches that.
  if (applied === undefined) return emptyResult;
  const refusal = await checkLostVolumes(applied.plan, declared.plan);
  if (refusal) return { ...emptyResult, refusal };
  const before = await withCurrentSettings(applied);
  const changes = compareDeclarations(before, declared);
  const [refused, losses, faults] = await Promise.all([
    checkEdit(before, declared, changes, options).then(
      (reason) => reason ?? (isPreview ? validateEdit(applied, declared) : undefined),
    ),
    findLosses(before, declared, changes, image),
    findFaults(applied),
  ]);
  const drift = faults
    .filter(({ repairedByUp }) => repairedByUp)
    .map(({ node, detail }) => (node ? `${node}: ${detail}` : detail));
  const { passwords } = applied.spec.rotation;
  const blockingFaults =
    declared.spec.rotation.passwords > passwords ? faults.filter((each) => !each.repairedByUp) : [];
  const reason = refused || checkPasswordRotation(blockingFaults, passwords);
  const lost = faults.filter(({ check }) => check === "lost");
  const driftSummary = [...drift, ...lost.map(({ detail }) => detail)].join("; ") || applied.found;
  return { changes, ...(reason && { refusal: reason }), losses, drift, lost, driftSummary };
}

async function findFaults({ plan }: ClusterRecord): Promise<readonly Finding[]> {
  await using connections = new Connections();
  return examine(await gather(plan, connections).evidence).filter(({ ok }) => !ok);
}

async function checkEdit(before: Declared, declared: Declared, changes: Changes, options: Options) {
  const refused = changes.list.filter(({ cost }) => cost === "refused");
  if (refused.length === 0) return checkEditPreconditions(before, declared, changes);
  return [renderChanges({ list: refused }).trimEnd(), ...(await adviseUpgrade(before, declared, options))].join("\n");
}

/** `up` refuses an edit of PostgreSQL's major version. Returns the lines that point to `upgrade`; none for other edits. */
async function adviseUpgrade(before: Declared, { spec }: Declared, { forecastUpgrade }: Options): Promise<string[]> {
  const version = versionOf(spec);
  if (version === versionOf(before.spec) || otherVersionOf(before.spec) || otherVersionOf(spec)) return [];
  const forecast = forecastUpgrade ? [await forecastUpgrade(before, version)] : [];
  return [...forecast, `To begin: ${commandLine("upgrade")} --stack ${spec.stack} --to ${version}`];
}

/** Returns PostgreSQL's error for invalid edited parameters, or the reason why a newly declared folder is not writable. */
async function validateEdit(applied: Declared, { spec, plan }: Declared): Promise<string | undefined> {
  const { stack, nodes } = spec;
  const [oldSettings, newSettings] = [applied.plan, plan].map(({ scopes }) => parse(scopes[0]!.settings));
  const foldersOf = ({ containers }: ClusterPlan) => containers.flatMap(({ folder = [] }) => folder);
  const known = new Set(foldersOf(applied.plan).map(({ host }) => host));
  // On another host, `up` checks the folder.
  const folders = isMultiHost(plan) ? [] : foldersOf(plan).filter(({ host }) => !known.has(host) && existsSync(host));
  const container = containerOf(applied.plan, applied.plan.nodes[0]!.name);
  const image = (await container.inspect())?.Image;
  if (image === undefined) return undefined;
  try {
    if (!isDeepStrictEqual(oldSettings, newSettings)) {
      const parameters = withoutNewLibraries(newSettings.postgresql.parameters, applied.spec);
      await validateSettings(parameters, { stack, image, resources: nodes[0]!.resources, engine: container.engine });
    }
    for (const folder of folders) await prepareBindMount(folder, stack, image, true);
    return undefined;
  } catch (error) {
    if (error instanceof UserError) return error.message;
    throw error;
  }
}

async function findLosses(before: Declared, declared: Declared, changes: Changes, image: string) {
  const losses = await findLossesOnPrimaries(declared.plan, before.plan);
  const replaced = await Promise.all(losses.map(({ nodes }) => isReplaced(nodes[0]!, declared, changes, image)));
  return losses.filter((_, index) => replaced[index]);
}

/** Whether `up` will replace or remove the node's container. */
async function isReplaced(node: string, { plan }: Declared, { list }: Changes, image: string): Promise<boolean> {
  const replacingCosts = ["network", "replace", "clone", "remove"];
  if (list.some(({ cost, nodes }) => replacingCosts.includes(cost) && (nodes.length === 0 || nodes.includes(node))))
    return true;
  const currentImage = await imageNameOf(containerOf(plan, node));
  return currentImage !== undefined && currentImage !== image;
}
