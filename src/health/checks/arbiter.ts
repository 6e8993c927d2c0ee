import { type ClusterPlan, containerPlanOf, containersWithRole, dockerCommand } from "../../model/clusterPlan.ts";
import { type Finding, fail, pass, type Remedy, remedyText, upRepairs } from "../../model/finding.ts";
import { onSameSite } from "../../model/sites.ts";
import { type ArbiterState, isArbiterHealthy } from "../../observe/arbiter.ts";
import type { Evidence, NoAnswer } from "../../observe/evidence.ts";
import { logsCommand } from "../../util/commandLine.ts";

export function examineArbiter({ plan, arbiter, containers }: Evidence): Finding[] {
  // The container check reports an arbiter that does not respond.
  if ("noAnswer" in arbiter) return [];
  const arbiters = containersWithRole(plan, "arbiter");
  const arbiterOf = (node: string) => arbiters.find(({ host }) => host === containerPlanOf(plan, node).host)!.name;
  const etcd = examineEtcd(plan, arbiter);
  const running = plan.nodes.filter(({ name }) => containers[name]?.state === "running").map(({ name }) => name);
  const partition = examineNetwork(arbiter, running);
  if (partition) return [...etcd, partition];
  const sentinel = running.map((node) => {
    const fault = (detail: string, container: string) =>
      fail("sentinel", detail, dockerCommand(plan, "restart", container), node);
    if (!arbiter.watched.includes(node))
      return fault("the sentinel is not monitoring this node; failover would wait for the 20 s lease", arbiterOf(node));
    if (arbiter.alive.includes(node)) return pass("sentinel", "monitored", node);
    return fault("the node does not hold its liveness lock, which the sentinel uses to detect a crash", node);
  });
  return [...etcd, ...sentinel];
}

/** One failed member of several causes no outage, but the cluster cannot afford to lose another. */
function examineEtcd(plan: ClusterPlan, { etcdFault, memberFaults = {} }: ArbiterState): Finding[] {
  const remedy = (fault: string, name: string) =>
    fault.includes("certificate") ? upRepairs(plan) : logsCommand(plan.stack, name);
  if (etcdFault) {
    const name = Object.keys(memberFaults)[0] ?? containersWithRole(plan, "arbiter")[0]!.name;
    return [fail("arbiter", `etcd is not healthy: ${etcdFault}`, remedy(etcdFault, name))];
  }
  const faults = Object.entries(memberFaults).map(([name, fault]) => {
    const site = onSameSite(plan, containerPlanOf(plan, name), containersWithRole(plan, "arbiter"));
    if (site.every((each) => each.name in memberFaults))
      return fail("arbiter", `the etcd of this site is not healthy: ${fault}`, remedy(fault, name), name);
    const detail = `this etcd member is not healthy; the others have a quorum, but the loss of another host may stop writes: ${fault}`;
    const advice = "check the host's disk, and that the other hosts can reach its ports";
    return fail("arbiter", detail, `${advice}: ${remedyText(remedy(fault, name))}`, name);
  });
  return faults.length > 0 ? faults : [pass("arbiter", "etcd is healthy")];
}

/**
 * Detects that the arbiter reaches no running node. Containers of one network reach each other only through Docker's
 * firewall rules.
 */
export function examineNetwork(arbiter: ArbiterState | NoAnswer, running: readonly string[]): Finding | undefined {
  if ("noAnswer" in arbiter || running.length === 0) return undefined;
  if (!running.every((node) => arbiter.unreachable?.includes(node))) return undefined;
  return fail(
    "network",
    "the containers are running but cannot reach each other; the host's firewall was probably reloaded without Docker's rules",
    "sudo systemctl restart docker",
  );
}

/** Checks that each node can take part in a fast failover. No other check would show this before the primary fails. */
export function examineFastFailover({ plan, arbiter, containers, fastFailover = {} }: Evidence): Finding[] {
  if (!isArbiterHealthy(arbiter)) return []; // already reported by `examineArbiter`
  return Object.entries(fastFailover).flatMap(([node, readiness]) => {
    const { state, address, since } = containers[node] ?? { state: "absent" };
    if (readiness === undefined || "noAnswer" in readiness || state !== "running" || address === undefined) return [];
    const { etcdFault, replacedAt } = readiness;
    const notReady = (reason: string, remedy: Remedy) => [
      fail("succession", `cannot take part in a fast failover: ${reason}`, remedy, node),
    ];
    if (etcdFault !== undefined) {
      // A restart would not repair bad certificate files.
      const remedy = /certificate/i.test(etcdFault) ? upRepairs(plan) : dockerCommand(plan, "restart", node);
      return notReady(`etcd is not reachable from this node: ${etcdFault}`, remedy);
    }
    if (replacedAt === undefined) return [pass("succession", "ready for a fast failover", node)];
    const isOutdated = since !== undefined && replacedAt > Date.parse(since);
    const reason = "the node runs an earlier release, which still uses the certificate that it started with";
    return isOutdated ? notReady(reason, upRepairs(plan)) : [];
  });
}
