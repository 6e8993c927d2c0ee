import { repositoriesOf } from "../../features/backups/services.ts";
import { findHost } from "../../model/addresses.ts";
import {
  type ClusterPlan,
  clientScope,
  containerPlanOf,
  containersWithRole,
  type ScopePlan,
} from "../../model/clusterPlan.ts";
import { hasTwoSites, siteOf } from "../../model/sites.ts";
import { declaredSettings, type Evidence, primaryOf } from "../../observe/evidence.ts";
import { commandLine } from "../../util/commandLine.ts";

/**
 * `empty`: the host answers, and has no container of the cluster. `down`: neither this machine nor the other hosts reach it.
 * `unknown`: this machine does not reach it, and no other host confirms that it is down.
 */
export type HostState = "running" | "empty" | "down" | "unknown";

export interface HostLoss {
  /** After a `drain`, the host returns. After a `removal` from the cluster, its machine remains. A `deletion` erases its disk. */
  readonly kind: "drain" | "removal" | "deletion";
  /** The hosts that go, by name. */
  readonly hosts: ReadonlyMap<string | undefined, HostState>;
}

type State = Pick<Evidence, "servers" | "containers" | "arbiter">;

/** Without an objection, the hosts can go once `successors` have been promoted. */
export type Judgement =
  | { readonly objection: string; readonly successors?: never }
  | { readonly objection?: never; readonly successors: readonly string[] };

/** Whether the cluster can lose these hosts without losing data or stopping writes. Missing evidence objects. Pure. */
export function judgeHostLoss(plan: ClusterPlan, state: State, loss: HostLoss): Judgement {
  const objection = findDataRisk(plan, state, loss);
  if (objection) return { objection };
  const [host] = hostsIn(loss, "running");
  if (host === undefined) return { successors: [] };
  const successors = plan.scopes.map((scope) => findSuccessor(plan, state, scope, loss));
  const [reason] = [...successors.map(({ objection }) => objection), findQuorumLoss(plan, state, loss, host)].filter(
    Boolean,
  );
  if (reason) return { objection: `The cluster cannot spare host ${host}: ${reason}.` };
  return { successors: successors.flatMap((each) => each.successors!) };
}

const hostsIn = ({ hosts }: HostLoss, ...states: readonly HostState[]) =>
  [...hosts].flatMap(([name, state]) => (states.includes(state) ? name! : []));

function findDataRisk(plan: ClusterPlan, state: State, loss: HostLoss): string | undefined {
  const hostOf = (node: string) => containerPlanOf(plan, node).host;
  const names = [...loss.hosts.keys()].join(", ");
  const advice = "Edit one machine for each `pulumi up`, or keep them with `ignoreChanges`.";
  if (loss.kind === "deletion" && clientScope(plan).nodes.every((node) => loss.hosts.has(hostOf(node))))
    return `This would replace the machines of all nodes (${names}) at once, and lose the database. ${advice}`;
  const [unknown] = hostsIn(loss, "unknown");
  if (unknown)
    return `Host ${unknown} may still be in service: it is unreachable from here, and no other host confirms that it is down. Restore your connection to it first.`;
  if (loss.kind === "deletion" && hostsIn(loss, "running").length > 0 && loss.hosts.size > 1)
    return `This would replace the machines of hosts ${names} at once, which can stop writes. ${advice}`;
  // A machine that is down may only be switched off, and still have a repository or the newest commits on its disk.
  const withDisk = hostsIn(loss, "running", "down");
  const repositories = loss.kind === "deletion" && plan.backups ? repositoriesOf(plan) : [];
  if (
    repositories.length > 0 &&
    repositories.every(({ repository, host }) => !repository.s3 && withDisk.includes(host!))
  )
    return `The machine of host ${plan.backups!.host} has the only backups. Unless that machine is lost, first set \`backups.s3\` or \`backups.second\`.`;
  for (const scope of plan.scopes) {
    const down = scope.nodes.filter((node) => loss.hosts.get(hostOf(node)) === "down");
    // With none of its nodes left, a subscriber is copied again, and another guard refuses an empty database.
    if (down.length === 0 || down.length === scope.nodes.length || primaryOf(state, scope)) continue;
    return `No primary responds, so ${down.join(", ")} may have the only copy of the newest commits. Start host ${hostOf(down[0]!)}, or promote another node first: ${commandLine("failover")} --stack ${plan.stack}`;
  }
  return undefined;
}

function findQuorumLoss(plan: ClusterPlan, { containers, arbiter }: State, loss: HostLoss, host: string) {
  const { site } = findHost(plan.hosts, host)!;
  const isLastOfSite = !plan.nodes.some(
    (node) => siteOf(plan, node) === site && node.host !== host && containers[node.name]?.state === "running",
  );
  if (plan.siteFencingSeconds && isLastOfSite && loss.kind !== "removal")
    return `without site ${site}, \`siteFencingSeconds\` stops writes. Remove that key meanwhile`;
  const members = containersWithRole(plan, "arbiter").filter((each) => siteOf(plan, each) === site);
  if (members.length === 1 && hasTwoSites(plan)) return undefined;
  const isHealthy = (name: string) =>
    containers[name]?.state === "running" && !("noAnswer" in arbiter) && arbiter.memberFaults?.[name] === undefined;
  const remaining = members.filter((each) => !loss.hosts.has(each.host));
  const missing = remaining.filter(({ name }) => !isHealthy(name)).map((each) => each.host);
  // A removed member no longer counts towards the quorum.
  const voters = loss.kind === "removal" ? remaining : members;
  if (missing.length === 0 || 2 * (remaining.length - missing.length) > voters.length) return undefined;
  return `etcd would lose its quorum, because its member on host ${missing.join(", ")} is drained or not healthy`;
}

/** None if the scope's primary is on another host. Prefers a standby on the primary's site. */
function findSuccessor(plan: ClusterPlan, state: State, scope: ScopePlan, { kind, hosts }: HostLoss): Judgement {
  if (scope.replicatesFrom && kind !== "removal") return { objection: "a major upgrade is under way" };
  const primary = primaryOf(state, scope);
  if (!primary) return { objection: `${scope.name} has no primary that responds` };
  // The same edit may declare new nodes, and `up` removes a primary only after its switchover to one of the others.
  if (kind === "removal") return { successors: [] };
  const isStreaming = (node: string) =>
    primary.server.standbys.some((each) => each.name === node && each.state === "streaming");
  const remaining = [primary.name, ...scope.nodes.filter((node) => node in state.servers && isStreaming(node))]
    .map((node) => containerPlanOf(plan, node))
    .filter((node) => !hosts.has(node.host));
  if (remaining.length === 0)
    return { objection: `${primary.name} is the primary, and no standby on another host streams from it` };
  const current = containerPlanOf(plan, primary.name);
  const next = remaining.find((node) => siteOf(plan, node) === siteOf(plan, current)) ?? remaining[0]!;
  // `drain` switches sites, but the shutdown of a machine does not.
  if (kind === "deletion" && siteOf(plan, next) !== siteOf(plan, current)) {
    const switchover = `${commandLine("switchover")} --stack ${plan.stack} --to ${next.name}`;
    return { objection: `it has the primary, and its site has no standby. First run \`${switchover}\`` };
  }
  const standbys = remaining.filter((node) => node !== next && siteOf(plan, node) === siteOf(plan, next)).length;
  const declared = declaredSettings(scope);
  if (declared.strict && standbys < declared.standbys) {
    const remedy = "Undrain or repair a standby, add one, or set `synchronous.dataDurability: preferred`";
    return {
      objection: `commits need synchronous standbys, and ${standbys} of ${declared.standbys} would remain. ${remedy}`,
    };
  }
  return { successors: next === current ? [] : [next.name] };
}
