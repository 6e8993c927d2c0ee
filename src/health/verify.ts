import { withoutDrainedHosts } from "../features/drain/runtime.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { Secrets } from "../model/secrets.ts";
import type { GatherOptions } from "../observe/evidence.ts";
import type { Probe, ProbeContext } from "../observe/probe.ts";
import type { Connections } from "../postgres/connections.ts";
import { runtimeFeatures } from "../runtime/runtimeFeatures.ts";
import { clientProbe } from "./checks/clientProbe.ts";
import { commitProbe } from "./checks/commitProbe.ts";
import { examine } from "./checks/examine.ts";
import { diagnose } from "./diagnose.ts";
import { gather } from "./gather.ts";
import { describeImpact, reasonsDown } from "./impact.ts";
import type { Report } from "./report.ts";

const probes = [
  commitProbe,
  clientProbe,
  ...runtimeFeatures.flatMap(({ probe }) => probe ?? []),
] as readonly Probe<unknown>[];

/** How long a fault must last to be reported. Patroni needs a second to notice a change, and another to act on it. */
const gracePeriodMs = 5_000;

/**
 * Verifies that replication works: every node is as declared, a test row reaches all of them, and the right clients can
 * log in. Changes nothing but that row. Retries for a few seconds, so that transient faults are not reported.
 */
export async function verify(
  declared: ClusterPlan,
  secrets: Secrets,
  connections: Connections,
  options: GatherOptions = {},
): Promise<Report> {
  const start = performance.now();
  const plan = await withoutDrainedHosts(declared);
  for (let attempt = 1; ; attempt++) {
    const gathering = gather(plan, connections, { ...options, secrets });
    const context: ProbeContext = { plan, secrets, connections, servers: gathering.servers };
    const probing = probes.map((probe) => probe.gather(context));
    const [evidence, ...results] = await Promise.all([gathering.evidence, ...probing]);
    const probed = probes.flatMap((probe, index) => probe.judge(results[index], evidence));
    const findings = [...examine(evidence), ...probed];
    const ok = findings.every((finding) => finding.ok);
    const milliseconds = Math.round(performance.now() - start);
    if (ok || (milliseconds > gracePeriodMs && attempt > 1)) {
      const isReachable = probed.some(({ check, ok }) => check === "clients" && ok);
      return {
        stack: plan.stack,
        mode: plan.mode,
        ok,
        at: new Date(evidence.at).toISOString(),
        milliseconds,
        ...describeImpact(evidence, findings, reasonsDown(evidence, isReachable)),
        findings: diagnose(plan, findings),
      };
    }
  }
}
