import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { withoutNodesOn } from "../../docker/clusterContainers.ts";
import { type ClusterPlan, clientScope } from "../../model/clusterPlan.ts";
import { breaking, fail, note } from "../../model/finding.ts";
import { isArbiterHealthy } from "../../observe/arbiter.ts";
import { declaredSettings, type Evidence, membersOf, primaryOf } from "../../observe/evidence.ts";
import { isRunningPrimary } from "../../postgres/patroni.ts";
import { commandLine } from "../../util/commandLine.ts";
import { formatMinute } from "../../util/units.ts";
import { type DrainedHost, readDrainMark } from "./mark.ts";

declare module "../../model/clusterPlan.ts" {
  interface ClusterPlan {
    /** The hosts that `withoutDrainedHosts` has left out. */
    readonly drained?: readonly DrainedHost[];
  }
}

/** The part of the cluster that has to work now. Health checks apply to it in full, so a drain hides no other fault. */
export async function withoutDrainedHosts(plan: ClusterPlan, except?: string): Promise<ClusterPlan> {
  const drained = (await readDrainMark(plan)).hosts.filter(({ name }) => name !== except);
  if (drained.length === 0) return plan;
  const names = new Set<string | undefined>(drained.map(({ name }) => name));
  const rest = {
    ...withoutNodesOn(plan, names),
    hosts: plan.hosts.filter(({ name }) => !names.has(name)),
    containers: plan.containers.filter(({ host }) => !names.has(host)),
    drained,
  };
  if (!plan.pooling || clientScope(rest).nodes.length > 1) return rest;
  const { readOnlyPort, ...pooling } = plan.pooling;
  return { ...rest, pooling };
}

export const undrainCommand = (stack: string, host: string): string =>
  `${commandLine("undrain")} --stack ${stack} --host ${host}`;

export const drain: RuntimeFeature = {
  examine(evidence) {
    const { stack, scopes, drained = [] } = evidence.plan;
    const primaries = scopes.flatMap(({ name }) => membersOf(evidence, name).filter(isRunningPrimary));
    return drained.map(({ name, since, containers }) => {
      const [detail, remedy] = [`the host is drained since ${formatMinute(since)}`, undrainCommand(stack, name)];
      const primary = primaries.find((each) => containers.includes(each.name));
      if (primary) {
        const finding = fail("drain", `${detail}, but ${primary.name} was started and is the primary`, remedy, name);
        return breaking(finding, "writes");
      }
      if (lacksAnotherHost(evidence))
        return fail("drain", `${detail}, and another host has failed too`, `to bring writes back: ${remedy}`, name);
      return note(
        "drain",
        `${detail}; not in service: ${containers.join(", ")}`,
        `after its maintenance: ${remedy}`,
        name,
      );
    });
  },
};

/** Whether a node or an etcd member in service is down, and that leaves no primary, or one without its synchronous standbys. */
function lacksAnotherHost(evidence: Evidence): boolean {
  const { plan, containers } = evidence;
  const members = plan.containers.filter(({ role }) => role === "node" || role === "arbiter");
  if (members.every(({ name }) => containers[name]?.state === "running")) return false;
  const scope = clientScope(plan);
  const primary = primaryOf(evidence, scope);
  // A primary whose Docker Engine is down still serves. Without a quorum, Patroni reports the last leader that it knew.
  if (!primary) return !isArbiterHealthy(evidence.arbiter) || !membersOf(evidence, scope.name).some(isRunningPrimary);
  const { strict, standbys } = declaredSettings(scope);
  return strict && primary.server.standbys.filter(({ name }) => scope.nodes.includes(name)).length < standbys;
}
