import type { ScopePlan } from "../../model/clusterPlan.ts";
import { type Finding, fail, unknown, upRepairs } from "../../model/finding.ts";
import { type Evidence, serverOf } from "../../observe/evidence.ts";
import { runtimeFeatures } from "../../runtime/runtimeFeatures.ts";
import { commandLine } from "../../util/commandLine.ts";
import { examineArbiter, examineFastFailover } from "./arbiter.ts";
import { examineCluster } from "./cluster.ts";
import { examineContainers, examineHosts } from "./containers.ts";
import { examineCrashes } from "./crashes.ts";
import { examineDeployments } from "./deployment.ts";
import { examineDisks } from "./disks.ts";
import { examineMetrics, examineMissingMetrics } from "./metrics.ts";
import { examineMissingEvidence } from "./missingEvidence.ts";
import { examinePackages } from "./packages.ts";
import { examineServer } from "./server.ts";
import { examineSlots } from "./slots.ts";

/** Runs all passive checks on the evidence. Pure. */
export function examine(evidence: Evidence): Finding[] {
  const { scopes, nodes } = evidence.plan;
  const findings = [
    ...examineHosts(evidence),
    ...examineContainers(evidence),
    ...examineDeployments(evidence),
    ...examineCrashes(evidence),
    ...examineArbiter(evidence),
    ...examineFastFailover(evidence),
    ...examinePackages(evidence),
    ...examineDisks(evidence),
    ...scopes.flatMap((scope) => [
      ...examineCluster(evidence, scope),
      ...examineDrift(evidence, scope),
      ...examineSlots(evidence, scope),
    ]),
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
  const all = [...findings, ...ofMetrics, ...examineMissingMetrics(evidence)];
  return all.every(({ ok }) => ok) ? [...all, ...examineMissingEvidence(evidence)] : all;
}

/** Reports what `up` would repair on a scope's primary. */
function examineDrift({ plan, drift = {} }: Evidence, { name }: ScopePlan): Finding[] {
  const pending = drift[name] ?? [];
  const scope = plan.scopes.length > 1 ? name : undefined;
  if ("noAnswer" in pending) {
    const skipped = `the primary's databases, roles and slots could not be compared with the stack file: ${pending.noAnswer}`;
    return [
      unknown(
        "declared",
        skipped,
        `if this persists, look for locks: ${commandLine("top")} --stack ${plan.stack}`,
        scope,
      ),
    ];
  }
  const repairs = pending.filter((each) => typeof each === "string");
  const detail = `the primary differs from the stack file; pending changes: ${repairs.join("; ")}`;
  return [
    ...pending.filter((each) => typeof each !== "string"),
    ...(repairs.length === 0 ? [] : [fail("declared", detail, upRepairs(plan), scope)]),
  ];
}
