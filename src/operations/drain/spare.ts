import { findHost } from "../../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, containersWithRole, type ScopePlan } from "../../model/clusterPlan.ts";
import { hasTwoSites, siteOf } from "../../model/sites.ts";
import { declaredSettings, type Evidence, primaryOf } from "../../observe/evidence.ts";
import { Refusal } from "../../util/userError.ts";

/** What `planDrain` needs to know of the hosts that are in service. */
type State = Pick<Evidence, "servers" | "containers" | "arbiter">;

const cannotSpare = (host: string, reason: string) => new Refusal(`The cluster cannot spare host ${host}: ${reason}.`);

/** Returns the nodes to promote before `host` stops. Throws a Refusal if clients could not write without that host. Pure. */
export function planDrain(plan: ClusterPlan, state: State, host: string): string[] {
  if (plan.scopes.some(({ follows }) => follows)) throw cannotSpare(host, "a major upgrade is under way");
  const successors = plan.scopes.flatMap((scope) => findSuccessor(plan, state, scope, host) ?? []);
  refuseQuorumLoss(plan, state, host);
  return successors;
}

function refuseQuorumLoss(plan: ClusterPlan, { containers, arbiter }: State, host: string): void {
  const { site } = findHost(plan.hosts, host)!;
  const isLastOfSite = !plan.nodes.some(
    (node) => siteOf(plan, node) === site && node.host !== host && containers[node.name]?.state === "running",
  );
  if (plan.siteFencingSeconds && isLastOfSite)
    throw cannotSpare(host, `without site ${site}, \`siteFencingSeconds\` stops writes. Remove that key meanwhile`);
  const members = containersWithRole(plan, "arbiter").filter((each) => siteOf(plan, each) === site);
  if (members.length === 1 && hasTwoSites(plan)) return;
  const isHealthy = (name: string) =>
    containers[name]?.state === "running" && !("noAnswer" in arbiter) && arbiter.memberFaults?.[name] === undefined;
  const missing = members.filter((each) => each.host !== host && !isHealthy(each.name)).map((each) => each.host);
  if (2 * (members.length - 1 - missing.length) > members.length) return;
  throw cannotSpare(
    host,
    `etcd would lose its quorum, because its member on host ${missing.join(", ")} is drained or not healthy`,
  );
}

/** Undefined if the scope's primary is on another host. Prefers a standby on the primary's site. */
function findSuccessor(plan: ClusterPlan, state: State, scope: ScopePlan, host: string): string | undefined {
  const primary = primaryOf(state, scope);
  if (!primary) throw cannotSpare(host, `${scope.name} has no primary that responds`);
  const isStreaming = (node: string) =>
    primary.server.standbys.some((each) => each.name === node && each.state === "streaming");
  const remaining = [primary.name, ...scope.nodes.filter((node) => node in state.servers && isStreaming(node))]
    .map((node) => containerPlanOf(plan, node))
    .filter((node) => node.host !== host);
  if (remaining.length === 0)
    throw cannotSpare(host, `${primary.name} is the primary, and no standby on another host streams from it`);
  const current = containerPlanOf(plan, primary.name);
  const next = remaining.find((node) => siteOf(plan, node) === siteOf(plan, current)) ?? remaining[0]!;
  const standbys = remaining.filter((node) => node !== next && siteOf(plan, node) === siteOf(plan, next)).length;
  const declared = declaredSettings(scope);
  if (declared.strict && standbys < declared.standbys) {
    const remedy = "Bring a standby back or add one, or set `synchronous.dataDurability: preferred`";
    throw cannotSpare(
      host,
      `commits need synchronous standbys, and ${standbys} of ${declared.standbys} would remain. ${remedy}`,
    );
  }
  return next === current ? undefined : next.name;
}
