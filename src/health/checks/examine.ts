import type { ScopePlan } from "../../model/clusterPlan.ts";
import { type Finding, fail, note, upRepairs } from "../../model/finding.ts";
import { type Evidence, serverOf } from "../../observe/evidence.ts";
import { runtimeFeatures } from "../../runtime/runtimeFeatures.ts";
import { examineArbiter, examineFastFailover } from "./arbiter.ts";
import { examineCluster } from "./cluster.ts";
import { examineContainers, examineFiles, examineHosts } from "./containers.ts";
import { examineCrashes } from "./crashes.ts";
import { examineDiskUsage } from "./disks.ts";
import { examineMetrics, examineMissingMetrics } from "./metrics.ts";
import { examinePackages } from "./packages.ts";
import { examineServer } from "./server.ts";

/** Runs all passive checks on the evidence. Pure. Causes are listed before their consequences. */
export function examine(evidence: Evidence): Finding[] {
  const { scopes, nodes } = evidence.plan;
  const findings = [
    ...examineHosts(evidence),
    ...examineContainers(evidence),
    ...examineFiles(evidence),
    ...examineCrashes(evidence),
    ...examineArbiter(evidence),
    ...examineFastFailover(evidence),
    ...examinePackages(evidence),
    ...examineDiskUsage(evidence),
    ...scopes.flatMap((scope) => [...examineCluster(evidence, scope), ...examineDrift(evidence, scope)]),
    ...runtimeFeatures.flatMap((each) => each.examine?.(evidence) ?? []),
    ...nodes.flatMap(({ name }) => {
      const server = serverOf(evidence, name);
      return server ? examineServer(evidence, name, server) : [];
    }),
  ];
  // Skip a metric's finding if the same check has already reported a problem that is at least as severe.
  const isReported = ({ check, ok }: Finding) =>
    findings.some((each) => each.check === check && each.remedy !== undefined && (ok || !each.ok));
  const ofMetrics = examineMetrics(evidence).filter((each) => !isReported(each));
  return [...findings, ...ofMetrics, ...examineMissingMetrics(evidence)];
}

/** Reports what `up` would repair on a scope's primary. */
function examineDrift({ plan, drift = {} }: Evidence, { name }: ScopePlan): Finding[] {
  const pending = drift[name] ?? [];
  const scope = plan.scopes.length > 1 ? name : undefined;
  if ("noAnswer" in pending) {
    const skipped = `the primary's databases, roles and slots could not be compared with the stack file: ${pending.noAnswer}`;
    return [note("declared", skipped, "resolve the other findings first, then check again", scope)];
  }
  const repairs = pending.filter((each) => typeof each === "string");
  const detail = `the primary differs from the stack file; pending changes: ${repairs.join("; ")}`;
  return [
    ...pending.filter((each) => typeof each !== "string"),
    ...(repairs.length === 0 ? [] : [fail("declared", detail, upRepairs(plan), scope)]),
  ];
}
