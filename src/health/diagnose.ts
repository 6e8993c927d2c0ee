import type { ClusterPlan } from "../model/clusterPlan.ts";
import { breaking, type Dependency, type Finding, needing, reaching, streamingTo } from "../model/finding.ts";

// A fault explains another if it breaks something that the other's check needs. See ADR 0093.

/** A fault or note that no other fault explains, and the findings that it explains, directly or not. */
export interface RootCause {
  readonly finding: Finding;
  readonly consequences: readonly Finding[];
}

/** Orders faults and notes by root cause, marks the consequences, and puts the passed checks last. Pure. */
export function diagnose(plan: Pick<ClusterPlan, "nodes">, findings: readonly Finding[]): Finding[] {
  const problems = findings.filter(({ remedy }) => remedy !== undefined);
  const ordered = findRootCauses(problems.map((each) => withDependencies(plan, each))).flatMap(
    ({ finding, consequences }) => {
      const causedBy = { check: finding.check, ...(finding.node && { node: finding.node }) };
      return [finding, ...consequences.map((each) => ({ ...each, causedBy }))];
    },
  );
  // Dependencies are internal, and would otherwise become part of `--json`.
  const published = ordered.map(({ needs, breaks, ...finding }) => finding);
  return [...published, ...findings.filter(({ remedy }) => remedy === undefined)];
}

/** Groups the result of `diagnose`, in which consequences follow their root cause. */
export function groupByRootCause(findings: readonly Finding[]): RootCause[] {
  const groups: { finding: Finding; consequences: Finding[] }[] = [];
  for (const finding of findings.filter(({ remedy }) => remedy !== undefined)) {
    const last = groups.at(-1);
    const { check, node } = finding.causedBy ?? {};
    if (last && last.finding.check === check && last.finding.node === node) last.consequences.push(finding);
    else groups.push({ finding, consequences: [] });
  }
  return groups;
}

function findRootCauses(problems: readonly Finding[]): RootCause[] {
  const causes = new Map<Finding, Finding>();
  const rootOf = (finding: Finding): Finding => (causes.has(finding) ? rootOf(causes.get(finding)!) : finding);
  const faults = problems.filter(({ ok, breaks }) => !ok && breaks);
  // Backwards, so that of two faults which explain each other, the earlier one remains the root.
  for (const finding of problems.toReversed()) {
    const candidates = (finding.needs ?? []).flatMap((need) => faults.filter(({ breaks }) => breaks!.includes(need)));
    const cause = candidates.find((each) => rootOf(each) !== finding);
    if (cause) causes.set(finding, cause);
  }
  const byRoot = Map.groupBy(problems, rootOf);
  return problems
    .filter((finding) => byRoot.has(finding))
    .map((finding) => ({ finding, consequences: byRoot.get(finding)!.filter((each) => each !== finding) }))
    .toSorted((one, other) => rank(one) - rank(other));
}

const outages: readonly Dependency[] = ["writes", "commits", "logins"];

/** Outages come first. `up` comes after other remedies, because it fails as long as any fault remains. */
function rank({ finding, consequences }: RootCause): number {
  if (finding.ok) return 5;
  if (finding.check === "drain") return -1; // a drained host returns sooner than one that has failed
  const isOutage = [finding, ...consequences].some(({ breaks }) => breaks?.some((each) => outages.includes(each)));
  if (isOutage) return finding.repairedByUp ? 1 : 0;
  if (finding.result === "unknown") return 4;
  return finding.repairedByUp ? 3 : 2;
}

/** Adds the dependencies that all findings of a check have. Checks add those that depend on the evidence. */
function withDependencies({ nodes }: Pick<ClusterPlan, "nodes">, finding: Finding): Finding {
  // Identical alerts of several containers are merged into one finding.
  const names = finding.node?.split(", ") ?? [];
  const own = names.flatMap(reaching);
  const scopes = nodes.filter(({ name }) => names.includes(name)).map(({ scope }) => scope);
  const peers = nodes.filter(({ scope }) => scopes.includes(scope)).map(({ name }) => name);
  // No outage explains that files were deleted.
  if (finding.code === "vanished")
    return breaking(finding, finding.check === "backup" ? "repository" : "second repository");
  switch (finding.check) {
    case "sentinel":
    case "succession":
    case "unknown":
      return needing(finding, ...own, "etcd");
    case "replication":
      return breaking(needing(finding, ...names.flatMap(streamingTo)), `replication ${finding.node}`);
    case "row":
    case "lag":
      return needing(finding, ...names.flatMap(streamingTo), "writes");
    case "commit":
      return needing(finding, "writes", "commits", ...peers.flatMap(streamingTo));
    case "queue":
      return needing(finding, "writes", "commits", "locks");
    case "locks":
      return breaking(needing(finding, "commits"), "locks");
    case "subscription":
      return needing(finding, ...own, "writes");
    case "backup":
      return breaking(needing(finding, ...reaching("backup"), "disk backup"), "repository");
    case "second-backup":
      return breaking(needing(finding, ...reaching("backup-second")), "second repository");
    case "archive":
      return breaking(needing(finding, ...reaching("backup"), "repository"), "archive");
    case "closed":
    case "lost":
    case "declared":
      if (finding.result === "bad") return breaking(finding, "databases");
  }
  return finding.result === "unknown" ? needing(finding, ...own, "writes", "databases", "locks") : finding;
}
