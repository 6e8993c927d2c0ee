import { containerOf } from "../../docker/clusterContainers.ts";
import { type ClusterPlan, dockerCommand, isClientScope, type ScopePlan } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, needing, unknown, upRepairs } from "../../model/finding.ts";
import { paths } from "../../model/paths.ts";
import { groupBySite } from "../../model/sites.ts";
import { type Evidence, membersOf, primaryOf, scopeOf, serverOf } from "../../observe/evidence.ts";
import { isDamaged, isRunningPrimary } from "../../postgres/patroni.ts";
import { commandLine, logsCommand } from "../../util/commandLine.ts";
import type { RuntimeFeature } from "../runtimeFeature.ts";
import { type DataVolumeState, describeDataVolume, readDataVolume } from "./dataVolumeState.ts";
import { checkMounts, describeOutdated, findOutdated, mayNotLead, outdatedRemedy } from "./outdatedData.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** Only for nodes whose server does not respond, or has no primary. */
    readonly dataVolumes?: Readonly<Record<string, DataVolumeState | undefined>>;
  }
}

/** Finds nodes whose data is missing, inaccessible or outdated. In a healthy cluster, it reads nothing. */
export const dataChecks = {
  async observe(plan, responses) {
    const known = { servers: await responses };
    const suspects = plan.nodes.filter(
      ({ name, dataFolder }) => !serverOf(known, name) || (dataFolder && !primaryOf(known, scopeOf(plan, name))),
    );
    const entries = suspects.map(async ({ name }) => [name, await readDataVolume(plan.stack, containerOf(plan, name))]);
    return { dataVolumes: Object.fromEntries(await Promise.all(entries)) };
  },
  examine: (evidence) =>
    evidence.plan.scopes.flatMap((scope) => [
      ...scope.nodes.flatMap((node) => examineVolume(evidence, scope, node)),
      ...examineEmptyScope(evidence, scope),
      ...examineOutdated(evidence, scope),
      ...examineDamaged(evidence, scope),
      ...examineLatePromotions(evidence, scope),
    ]),
} satisfies RuntimeFeature;

const hasPrimary = (evidence: Evidence, scope: ScopePlan): boolean =>
  primaryOf(evidence, scope) !== undefined ||
  membersOf(evidence, scope.name).some(
    (member) => isRunningPrimary(member) && evidence.containers[member.name]?.state === "unknown",
  );

function asRootCause(evidence: Evidence, scope: ScopePlan, nodes: readonly string[], finding: Finding): Finding[] {
  const cause = breaking(finding, ...nodes.map((node) => `container ${node}` as const));
  return [isClientScope(evidence.plan, scope.name) && !hasPrimary(evidence, scope) ? breaking(cause, "writes") : cause];
}

const mountAndUp = (plan: ClusterPlan, nodes: readonly string[]): string =>
  `${checkMounts(plan, nodes)}, then \`${commandLine("up")} --stack ${plan.stack}\``;

function examineVolume(evidence: Evidence, scope: ScopePlan, node: string): Finding[] {
  const { plan, dataVolumes, containers } = evidence;
  const volume = dataVolumes?.[node];
  if (volume === undefined || volume.state === "present" || volume.state === "empty") return [];
  if (containers[node]?.state === "unknown") return []; // the host's check reports that
  const detail = describeDataVolume(volume);
  if (volume.state === "unknown")
    return [needing(unknown("data", detail, logsCommand(plan.stack, node), node), `container ${node}`)];
  const remedy = volume.state === "missing" ? mountAndUp(plan, [node]) : upRepairs(plan);
  return asRootCause(evidence, scope, [node], fail("data", detail, remedy, node));
}

function examineEmptyScope(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan, dataVolumes } = evidence;
  if (!scope.nodes.every((node) => dataVolumes?.[node]?.state === "empty")) return [];
  const remedy = isClientScope(plan, scope.name)
    ? `${mountAndUp(plan, scope.nodes)}, which also says how to recover if the data is lost`
    : upRepairs(plan);
  const detail = `there is no data directory on ${scope.nodes.join(", ")}`;
  return asRootCause(evidence, scope, scope.nodes, fail("data", detail, remedy));
}

/** With a primary, an outdated node catches up by itself. One that has only missed WAL is no cause while another may have it. */
function examineOutdated(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan, containers, dataVolumes } = evidence;
  if (hasPrimary(evidence, scope)) return [];
  const running = membersOf(evidence, scope.name).filter(
    ({ name }) => containers[name]?.state === "running" && (dataVolumes?.[name]?.state ?? "present") === "present",
  );
  const outdated = findOutdated(running).filter(mayNotLead);
  const names = outdated.map(({ name }) => name);
  const isWholeSite = groupBySite(plan, scope.nodes).some((site) => site.every((node) => names.includes(node)));
  const hasNoNewerNode = isWholeSite && scope.nodes.every((node) => containers[node]?.state === "running");
  if (!hasNoNewerNode && !outdated.some(({ kind }) => kind === "position")) return [];
  const old = outdated.filter(({ kind }) => kind !== "damaged");
  if (old.length === 0) return [];
  return asRootCause(evidence, scope, names, fail("data", describeOutdated(old), outdatedRemedy(plan, old)));
}

/** A damaged standby does not explain a missing primary: the remedy for that is on the other nodes. */
function examineDamaged(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan, containers } = evidence;
  const running = membersOf(evidence, scope.name).filter(({ name }) => containers[name]?.state === "running");
  return findOutdated(running.filter(isDamaged)).map((node) => {
    const finding = (remedy: string) => fail("data", describeOutdated([node]), remedy, node.name);
    if (!hasPrimary(evidence, scope)) return finding(outdatedRemedy(plan, [node]));
    const wait = `wait: the node is cloned again by itself. Its log shows the progress: ${logsCommand(plan.stack, node.name)}`;
    return breaking(finding(wait), `container ${node.name}`);
  });
}

function examineLatePromotions(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan } = evidence;
  const promoted = findOutdated(membersOf(evidence, scope.name)).filter(({ kind }) => kind === "promoted");
  return promoted.map(({ name, detail }) => {
    const accept = `${dockerCommand(plan, "exec", name)} rm ${paths.dataVolume}/promoted-outdated`;
    const remedy = `${checkMounts(plan, [name])}; docs/how-to/storage.md#outdated-data says how to get the missing rows. To continue without them: ${accept}`;
    return fail("data", `was promoted with old data while the repository did not answer: ${detail}`, remedy, name);
  });
}
