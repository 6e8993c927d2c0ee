import {
  arbiterOf,
  type ClusterPlan,
  type ContainerPlan,
  containerPlanOf,
  containersWithRole,
  dockerCommand,
} from "../../model/clusterPlan.ts";
import {
  breaking,
  type Finding,
  fail,
  needing,
  pass,
  type Remedy,
  reaching,
  unknown,
  upRepairs,
} from "../../model/finding.ts";
import { paths } from "../../model/paths.ts";
import { onSameSite } from "../../model/sites.ts";
import { isArbiterHealthy } from "../../observe/arbiter.ts";
import { type ArbiterState, type Evidence, type NoAnswer, restartRemedy } from "../../observe/evidence.ts";
import { logsCommand } from "../../util/commandLine.ts";

export function examineArbiter({ plan, arbiter, containers }: Evidence): Finding[] {
  // The container check reports an arbiter that does not respond.
  if ("noAnswer" in arbiter) return [];
  const etcd = examineEtcd(plan, arbiter);
  const running = plan.nodes.filter(({ name }) => containers[name]?.state === "running").map(({ name }) => name);
  const partition = examineNetwork(arbiter, running);
  if (partition) return [breaking(partition, "etcd", ...networksOf(plan.containers)), ...etcd];
  const sentinel = running.map((node) => {
    const fault = (detail: string, container: string) =>
      needing(
        fail("sentinel", detail, dockerCommand(plan, "restart", container), node),
        `container ${arbiterOf(plan, node)}`,
      );
    if (!arbiter.watched.includes(node))
      return fault(
        "the sentinel is not monitoring this node; failover would wait for the 20 s lease",
        arbiterOf(plan, node),
      );
    if (arbiter.alive.includes(node)) return pass("sentinel", "monitored", node);
    return fault("the node does not hold its liveness lock, which the sentinel uses to detect a crash", node);
  });
  return [...etcd, ...sentinel];
}

const networksOf = (containers: readonly ContainerPlan[]) => containers.map(({ name }) => `network ${name}` as const);

/** One failed member of several causes no outage, but the cluster cannot afford to lose another. */
function examineEtcd(plan: ClusterPlan, { etcdFault, memberFaults = {} }: ArbiterState): Finding[] {
  const arbiters = containersWithRole(plan, "arbiter");
  if (etcdFault) {
    // The other members may only lack the vote of this one.
    const [name = arbiters[0]!.name, fault = etcdFault] =
      Object.entries(memberFaults).find(([, each]) => !lacksQuorum(each)) ?? [];
    const finding = fail("arbiter", `etcd is not healthy: ${fault}`, etcdRemedy(plan, name, fault));
    const isolated = lacksQuorum(fault) ? networksOf(plan.containers) : [];
    return [breaking(needing(finding, "etcd", ...reaching(name)), "etcd", ...isolated)];
  }
  const faults = Object.entries(memberFaults).map(([name, fault]) => {
    const member = containerPlanOf(plan, name);
    const site = onSameSite(plan, member, arbiters);
    const isSiteDown = site.every((each) => each.name in memberFaults);
    const state = isSiteDown
      ? "the etcd of this site is not healthy"
      : "this etcd member is not healthy; the others have a quorum, but the loss of another host may stop writes";
    const finding = needing(
      fail("arbiter", `${state}: ${fault}`, etcdRemedy(plan, name, fault), name),
      ...reaching(name),
    );
    if (!lacksQuorum(fault)) return breaking(finding, `container ${name}`);
    const isolated = networksOf(plan.containers.filter(({ host }) => host === member.host));
    return breaking(needing(finding, ...site.map((each) => `container ${each.name}` as const)), ...isolated);
  });
  return faults.length > 0 ? faults : [pass("arbiter", "etcd is healthy")];
}

/** Whether the member works, but does not reach enough others. */
const lacksQuorum = (fault: string) => fault.includes("RAFT NO LEADER");

function etcdRemedy(plan: ClusterPlan, name: string, fault: string): Remedy {
  if (fault.includes("certificate")) return upRepairs(plan);
  const { host } = containerPlanOf(plan, name);
  if (host && lacksQuorum(fault))
    return `repair the network or the firewall: host ${host} and the other hosts must reach each other at \`internalPorts\``;
  if (fault.includes("NOSPACE")) {
    const etcdctl = `${dockerCommand(plan, "exec", name)} etcdctl --cacert ${paths.ca} --cert ${paths.certificate} --key ${paths.certificate}`;
    return `${etcdctl} defrag --cluster && ${etcdctl} alarm disarm`;
  }
  return `${restartRemedy(plan, name)}. If the fault returns, check the host's disk, and the log: ${logsCommand(plan.stack, name)}`;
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
    if (state !== "running" || address === undefined) return [];
    const arbiters = onSameSite(plan, containerPlanOf(plan, node), containersWithRole(plan, "arbiter"));
    const needs = arbiters.map(({ name }) => `container ${name}` as const);
    if ("noAnswer" in readiness)
      return [needing(unknown("succession", readiness.noAnswer, restartRemedy(plan, node), node), ...needs)];
    const { etcdFault, replacedAt } = readiness;
    const notReady = (reason: string, remedy: Remedy) => [
      needing(fail("succession", `cannot take part in a fast failover: ${reason}`, remedy, node), ...needs),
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
