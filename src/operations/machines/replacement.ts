import type { Deployment } from "../../cluster/guard.ts";
import { findPingError, hasNodeContainers } from "../../docker/clusterContainers.ts";
import { engineAt } from "../../docker/engine.ts";
import { repositoriesOf } from "../../features/backups/services.ts";
import { gather } from "../../health/gather.ts";
import { allHosts, findHost, splitHostKey } from "../../model/addresses.ts";
import { type ClusterPlan, clientScope, containerPlanOf } from "../../model/clusterPlan.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { siteOf } from "../../model/sites.ts";
import { renderChanges } from "../../plan/changes/review.ts";
import { Connections } from "../../postgres/connections.ts";
import { commandToAcceptLoss, findLossesOnPrimaries } from "../../reconcile/losses.ts";
import { commandLine } from "../../util/commandLine.ts";
import { Refusal } from "../../util/userError.ts";
import { planDrain } from "../drain/spare.ts";
import type { Machine } from "./survey.ts";

/** Returns what the replacement of machines does to the cluster `old`. Throws a Refusal if it would lose data or stop writes. */
export async function reviewReplacements(
  deployment: Deployment,
  old: ClusterPlan,
  machines: readonly Machine[],
): Promise<string[]> {
  const isKept = ({ name }: HostSpec) => machines.some(({ host, isReplaced }) => host === name && !isReplaced);
  refuseReusedMachines(
    deployment.plan,
    allHosts(old).filter((host) => !isKept(host)),
  );
  const replaced = old.hosts.filter((host) => !isKept(host) && findHost(deployment.plan.hosts, host.name));
  const harm = !deployment.allowsDataLoss && replaced.length > 0 && (await findHarm(old, replaced));
  if (harm) throw new Refusal(`${old.stack}: ${harm}\nTo go on anyway: ${commandToAcceptLoss(deployment)}`);
  return replaced.map(({ name }) => {
    const nodes = old.nodes.filter(({ host }) => host === name).map((node) => node.name);
    const data = `${nodes.join(", ")}: shut down cleanly, and cloned again there. If one is the primary, a standby takes over first.`;
    return `Host ${name} gets a new machine. Connections through that host are closed. ${nodes.length > 0 ? data : "It has no node."}`;
  });
}

/** The cluster's containers are removed from a machine that a host gives up, so no other host may take it in the same run. */
function refuseReusedMachines(plan: ClusterPlan, released: readonly HostSpec[]): void {
  const urlOf = ({ docker = "" }: HostSpec) => splitHostKey(docker).url;
  for (const old of released) {
    const next = allHosts(plan).find((host) => host.name !== old.name && urlOf(host) === urlOf(old));
    if (next)
      throw new Refusal(`${plan.stack}: host ${next.name} would take the machine of host ${old.name}. Keep that name.`);
  }
}

async function findHarm(plan: ClusterPlan, replaced: readonly HostSpec[]): Promise<string | undefined> {
  const isAffected = (node: string) => findHost(replaced, containerPlanOf(plan, node).host) !== undefined;
  const names = replaced.map(({ name }) => name).join(", ");
  const advice = "Edit one machine for each `pulumi up`, or keep them with `ignoreChanges`.";
  if (clientScope(plan).nodes.every(isAffected))
    return `this would replace the machines of all nodes (${names}) at once, and lose the database. ${advice}`;
  const running = [];
  for (const { name, docker } of replaced)
    if (!(await findPingError(engineAt(docker))) && (await hasNodeContainers(plan.stack, docker))) running.push(name!);
  const [host] = running;
  if (host === undefined) return undefined;
  if (replaced.length > 1)
    return `this would replace the machines of hosts ${names} at once, which can stop writes. ${advice}`;
  if (plan.backups && repositoriesOf(plan).every((each) => each.host === host && !each.repository.s3))
    return `the machine of host ${host} would be replaced, and has the only backups. First set \`backups.s3\` or \`backups.second\`.`;

  await using connections = new Connections();
  const { clientHosts, backups, ...database } = plan;
  const successors = planDrain(plan, await gather(database, connections).evidence, host);
  const remote = successors.find((node) => siteOf(plan, containerPlanOf(plan, node)) !== replaced[0]!.site);
  if (remote)
    return `host ${host} has the primary, and no standby on its site. First: ${commandLine("switchover")} --stack ${plan.stack} --to ${remote}`;
  const list = await findLossesOnPrimaries(plan, {
    allowsDataLoss: false,
    isAffected: async (node) => isAffected(node),
  });
  return list.length > 0
    ? `the machine of host ${host} would be replaced.\n${renderChanges({ list }).trimEnd()}`
    : undefined;
}
