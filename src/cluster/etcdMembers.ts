import { containerOf } from "../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../docker/container.ts";
import { hostAndPort, isMultiHost, serviceAddress } from "../model/addresses.ts";
import { type ClusterPlan, containersWithRole } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { siteOf } from "../model/sites.ts";
import type { Repair } from "./runtimeFeature.ts";

export const etcdctl = ["etcdctl", `--cacert=${paths.ca}`, `--cert=${paths.certificate}`, `--key=${paths.certificate}`];

/** Succeeds if etcd responds at the URL in `$0`. */
const respondsScript = `curl -s -o /dev/null --max-time 3 --cacert ${paths.ca} --cert ${paths.certificate} "$0/health"`;

/**
 * Removes the etcd members of hosts that are no longer declared, which would otherwise still count towards the quorum.
 * A member that is still running is kept, because it would join again.
 */
export async function removeStaleEtcdMembers(plan: ClusterPlan, repair: Repair): Promise<void> {
  if (!isMultiHost(plan)) return;
  const sites = Map.groupBy(containersWithRole(plan, "arbiter"), (each) => siteOf(plan, each));
  for (const arbiters of sites.values()) await removeStaleOnSite(plan, arbiters, repair);
}

async function removeStaleOnSite(
  plan: ClusterPlan,
  arbiters: ClusterPlan["containers"],
  repair: Repair,
): Promise<void> {
  const declared = arbiters.map((each) => `https://${hostAndPort(serviceAddress(plan.hosts, each, "peers"))}`);
  for (const { name } of arbiters) {
    const container = containerOf(plan, name);
    const listed = await container.exec([...etcdctl, "member", "list"]).catch(ignoreNotRunning);
    if (listed?.exitCode !== 0) continue;
    const members = listed.stdout.trimEnd().split("\n");
    for (const [id, , memberName, peer, client] of members.map((line) => line.split(", "))) {
      if (declared.includes(peer!) || plan.drained?.some(({ containers }) => containers.includes(memberName!)))
        continue;
      if (client && (await container.exec(["sh", "-c", respondsScript, client])).exitCode === 0) continue;
      const label = memberName || "(never started)";
      await repair(`remove etcd member ${label}`, () => container.run([...etcdctl, "member", "remove", id!]));
    }
    return;
  }
}
