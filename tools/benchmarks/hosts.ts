import { setTimeout as delay } from "node:timers/promises";
import { ClusterOnHosts } from "../../tests/support/clusterOnHosts.ts";
import type { Run } from "./run.ts";

/** Measures the longest gap in acknowledged writes, from another machine, when the primary's host loses power. */
export async function hostContestants(resources: AsyncDisposableStack, nodes: number): Promise<readonly Run[]> {
  // With two nodes, the new primary has no standby, so commits must not wait for one.
  const synchronous = { dataDurability: nodes === 2 ? "preferred" : "required" };
  const cluster = resources.use(await ClusterOnHosts.start(3, nodes, { synchronous }));
  return [async () => ({ ours: await measureHostLoss(cluster) })];
}

export async function measureHostLoss(cluster: ClusterOnHosts): Promise<number> {
  const primary = await cluster.awaitReplication();
  await using clients = await cluster.clientsOutside({ clients: 8, rate: 500 });
  await delay(2000);
  cluster.hosts.kill(primary);
  await delay(8000);
  const { ok, longestGap } = await clients.account();
  if (!ok) throw new Error("a row is lost");
  await cluster.hosts.boot(primary);
  await cluster.awaitReplication();
  return longestGap.milliseconds / 1000;
}
