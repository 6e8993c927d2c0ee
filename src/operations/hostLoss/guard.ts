import { type Deployment, editGuard, type Guards, pass, refuse, type Verdict } from "../../cluster/guard.ts";
import { containerOf, findUnreachableHosts, hasNodeContainers } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning, ignoreUnreachableHost } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { gather } from "../../health/gather.ts";
import { allHosts, findHost, isMultiHost, serviceAddress, splitHostKey } from "../../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, containersWithRole, dockerCommand } from "../../model/clusterPlan.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { siteOf } from "../../model/sites.ts";
import { renderChanges } from "../../plan/changes/review.ts";
import { Connections } from "../../postgres/connections.ts";
import { readLastApplied } from "../../reconcile/appliedCluster.ts";
import { commandToAcceptLoss, findLossesOnPrimaries } from "../../reconcile/losses.ts";
import { type HostLoss, type HostState, judgeHostLoss } from "./rule.ts";

/** Also runs in a preview that has to postpone the other guards, since Pulumi may delete a machine before the update can refuse. */
export const machineGuard = {
  subject: "whether the cluster can lose these machines",
  async check(deployment: Deployment): Promise<Verdict> {
    const { plan, keptMachines, pulumi, state } = deployment;
    const old = keptMachines && readLastApplied((await state).resources, pulumi?.prefix)?.plan;
    if (!old || !isMultiHost(old) || !isMultiHost(plan)) return pass();
    const released = allHosts(old).filter(({ name }) => !keptMachines.includes(name!));
    // The cluster's containers are removed from a machine that a host gives up, so no other host may take it in the same run.
    const urlOf = ({ docker = "" }: HostSpec) => splitHostKey(docker).url;
    for (const host of released) {
      const next = allHosts(plan).find((each) => each.name !== host.name && urlOf(each) === urlOf(host));
      if (next) return refuse(`Host ${next.name} would take the machine of host ${host.name}. Keep that name.`);
    }
    return checkHostLoss(deployment, old, "deletion", released);
  },
};

const removedHosts = editGuard("whether the cluster can lose the removed hosts", async (context) => {
  const { plan, applied, keptMachines } = context;
  if (keptMachines || !isMultiHost(applied.plan) || !isMultiHost(plan)) return pass();
  const perHost = applied.plan.hosts.map(async (old) => {
    // A machine that has only a new address still has its containers.
    const { docker } = findHost(plan.hosts, old.name) ?? {};
    return docker && (docker === old.docker || (await hasNodeContainers(plan.stack, docker))) ? [] : old;
  });
  return checkHostLoss(context, applied.plan, "removal", (await Promise.all(perHost)).flat());
});

export const hostLossGuards: Guards = { edit: [machineGuard, removedHosts] };

async function checkHostLoss(
  deployment: Deployment,
  old: ClusterPlan,
  kind: HostLoss["kind"],
  leaving: readonly HostSpec[],
): Promise<Verdict> {
  const hosts = await readHostStates(
    old,
    leaving.filter(({ role }) => !role),
  );
  if (hosts.size === 0) return pass();
  const goOn = commandToAcceptLoss(deployment);
  const lostQuorum = await describeLostQuorum(old, hosts);
  if (lostQuorum) return refuse(`${lostQuorum}\n  ${goOn}`);
  if (deployment.allowsDataLoss || deployment.isAfterRestore) return pass();
  await using connections = new Connections();
  const { clientHosts, backups, ...database } = old;
  const { objection } = judgeHostLoss(old, await gather(database, connections).evidence, { kind, hosts });
  if (objection) return refuse(`${objection}\nTo go on anyway: ${goOn}`);
  if (kind === "removal") return pass(); // `lossGuards` lists what only a primary has
  const isAffected = async (node: string) => hosts.get(containerPlanOf(old, node).host) === "running";
  const list = await findLossesOnPrimaries(old, { allowsDataLoss: false, isAffected });
  return list.length > 0 ? refuse(`${renderChanges({ list })}To go on anyway: ${goOn}`) : pass();
}

async function readHostStates(plan: ClusterPlan, hosts: readonly HostSpec[]): Promise<HostLoss["hosts"]> {
  const unreachable = hosts.length > 0 ? await findUnreachableHosts(plan) : new Map();
  const read = async ({ name, docker }: HostSpec): Promise<HostState> => {
    if (unreachable.has(name)) return (await isConfirmedDown(plan, name!)) ? "down" : "unknown";
    return (await hasNodeContainers(plan.stack, docker)) ? "running" : "empty";
  };
  return new Map(await Promise.all(hosts.map(async (host) => [host.name, await read(host)] as const)));
}

/** The exit codes of a connection that was refused or had no route, and of one that timed out. */
const noConnection = [1, 124];

/** Whether other hosts report that they can connect neither to a host's etcd member nor to its nodes, and none reports that it can. */
async function isConfirmedDown(plan: ClusterPlan, host: string): Promise<boolean> {
  const arbiters = containersWithRole(plan, "arbiter");
  const services = [
    ...arbiters.filter((each) => each.host === host).map((each) => serviceAddress(plan.hosts, each, "etcd")),
    ...plan.nodes.filter((each) => each.host === host).map((each) => serviceAddress(plan.hosts, each, "patroni")),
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
  return reports.length > 0 && reports.every(({ exitCode }) => noConnection.includes(exitCode));
}

/** Without a quorum, etcd admits no new member. Reinitialising etcd may lose commits, so the operator does that. */
async function describeLostQuorum(plan: ClusterPlan, hosts: HostLoss["hosts"]): Promise<string | undefined> {
  const lost = [...hosts].flatMap(([name, state]) => (state === "down" || state === "unknown" ? name : []));
  for (const arbiters of Map.groupBy(containersWithRole(plan, "arbiter"), (each) => siteOf(plan, each)).values()) {
    const remaining = arbiters.filter(({ host }) => !lost.includes(host));
    if (2 * remaining.length > arbiters.length) continue;
    const commands = [];
    for (const { name } of remaining) {
      if (!(await containerOf(plan, name).inspect().catch(ignoreUnreachableHost))) continue;
      commands.push(`  ${dockerCommand(plan, "rm --force", name)} && ${dockerCommand(plan, "volume rm", name)}`);
    }
    if (commands.length === 0) continue;
    return `etcd has lost its quorum with the hosts ${lost.join(", ")}, so no new host can join.
Make sure that they never start again. Commits that only they had are lost. Then discard etcd's data, and deploy again:
${commands.join("\n")}`;
  }
  return undefined;
}
