import type { Deployment } from "../../cluster/guard.ts";
import { containerOf, findUnreachableHosts, hasNodeContainers } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { type BackupService, repositoriesOf } from "../../features/backups/services.ts";
import { gather } from "../../health/gather.ts";
import { allHosts, findHost, serviceAddress, splitHostKey } from "../../model/addresses.ts";
import { type ClusterPlan, clientScope, containerPlanOf, containersWithRole } from "../../model/clusterPlan.ts";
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
  const unreachable = await findUnreachableHosts(plan);
  const running = [];
  for (const { name, docker } of replaced) {
    if (!unreachable.has(name)) {
      if (await hasNodeContainers(plan.stack, docker)) running.push(name!);
    } else if (!(await isConfirmedDown(plan, name!))) {
      return `host ${name} would get a new machine, but may still be in service: it is unreachable from here (${unreachable.get(name)}), and no other host confirms that it is down. Restore your connection to it first.`;
    }
  }
  const [host] = running;
  if (host !== undefined && replaced.length > 1)
    return `this would replace the machines of hosts ${names} at once, which can stop writes. ${advice}`;
  // A machine that is down may only be switched off, and still have the repository on its disk.
  const isLost = (each: BackupService) =>
    !each.repository.s3 && findHost(replaced, each.host) && (each.host === host || unreachable.has(each.host));
  if (plan.backups && repositoriesOf(plan).every(isLost))
    return `the machine of host ${plan.backups.host} would be replaced, and has the only backups. Unless that machine is lost, first set \`backups.s3\` or \`backups.second\`.`;
  if (host === undefined) return undefined;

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

/** Whether other hosts report that they can connect neither to a host's etcd member nor to its nodes, and none reports that it can. */
async function isConfirmedDown(plan: ClusterPlan, host: string): Promise<boolean> {
  const arbiters = containersWithRole(plan, "arbiter");
  const services = [
    ...arbiters.filter((each) => each.host === host).map((each) => serviceAddress(plan.hosts, each, "etcd")),
    ...plan.nodes
      .filter((each) => each.host === host)
      .map((each) => serviceAddress(plan.hosts, containerPlanOf(plan, each.name), "patroni")),
  ];
  const attempts = arbiters
    .filter((each) => each.host !== host)
    .flatMap(({ name }) =>
      services.map((service) =>
        Shell.in(containerOf(plan, name))
          .run('timeout 3 bash -c ": > /dev/tcp/$1/$2"', service.host, `${service.port}`)
          .catch(ignoreNotRunning),
      ),
    );
  const reports = (await Promise.all(attempts)).filter((each) => each !== undefined);
  return reports.length > 0 && reports.every(({ exitCode }) => exitCode !== 0);
}
