import { editGuard, type Guards, pass, refuse } from "../../cluster/guard.ts";
import { containerOf, findUnreachableHosts, hasNodeContainers } from "../../docker/clusterContainers.ts";
import { ignoreUnreachableHost } from "../../docker/container.ts";
import { allHosts, findHost, nameOnHost } from "../../model/addresses.ts";
import { type ClusterPlan, containersWithRole, dockerCommand } from "../../model/clusterPlan.ts";
import { siteOf } from "../../model/sites.ts";
import type { UnreachableHost } from "../../pulumi/unreachableHosts.ts";

/** Of the unreachable hosts in Pulumi's state, those that are no longer declared, or whose name a new machine has taken. */
export async function findLostHosts(
  plan: ClusterPlan,
  unreachable: readonly UnreachableHost[],
): Promise<readonly UnreachableHost[]> {
  const perHost = unreachable.map(async (old) => {
    const host = allHosts(plan).find((each) => nameOnHost("host", each) === old.provider);
    // A machine that has only a new address still has its containers.
    const isKept = host && (host.docker === old.docker || (await hasNodeContainers(plan.stack, host.docker)));
    return isKept ? [] : [old];
  });
  return (await Promise.all(perHost)).flat();
}

/** Without a quorum, etcd admits no new member. Reinitialising etcd may lose commits, so the operator does that. */
const etcdQuorum = editGuard("whether etcd can admit the new hosts", async ({ applied: { plan: old }, plan }) => {
  const replaced = old.hosts.filter(({ name, docker }) => findHost(plan.hosts, name)?.docker !== docker);
  if (replaced.length < 2) return pass();
  const unreachable = await findUnreachableHosts({ hosts: replaced });
  for (const arbiters of Map.groupBy(containersWithRole(old, "arbiter"), (each) => siteOf(old, each)).values()) {
    const remaining = arbiters.filter(({ host }) => !unreachable.has(host));
    if (2 * remaining.length > arbiters.length) continue;
    const commands = [];
    for (const { name } of remaining) {
      if (!(await containerOf(old, name).inspect().catch(ignoreUnreachableHost))) continue;
      commands.push(`  ${dockerCommand(old, "rm --force", name)} && ${dockerCommand(old, "volume rm", name)}`);
    }
    if (commands.length === 0) continue;
    return refuse(`etcd has lost its quorum with the hosts ${[...unreachable.keys()].join(", ")}, so no new host can join.
Make sure that they never start again. Commits that only they had are lost. Then discard etcd's data, and run \`up\` again:
${commands.join("\n")}`);
  }
  return pass();
});

export const lostHostGuards: Guards = { edit: [etcdQuorum] };
