import { setTimeout as delay } from "node:timers/promises";
import { ClusterOnHosts } from "../../tests/support/clusterOnHosts.ts";
import { measureSeconds, type Run } from "./run.ts";

/** Two sites of two nodes each, 40 ms apart. The baseline of the commit latency is the same cluster with its second site stopped. */
export async function siteContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const sites = resources.use(
    await ClusterOnHosts.startSites({ pooling: { port: 5444 }, backups: { enabled: false } }),
  );
  const { cluster, hosts } = sites;
  (await hosts.distance(2))({ roundTripMs: 40 });
  const underLoad = async () => {
    await using clients = await sites.clientsOn(1, { clients: 8, rate: 500 });
    await delay(8000);
    const lagQuery =
      "select extract(epoch from max(replay_lag))::float8 as lag from pg_stat_replication where sync_state = 'async'";
    const [row] = await cluster.sql("pg-1", lagQuery);
    return { lag: row!.lag as number, latency: (await clients.account()).latency!.p50 };
  };
  const west = cluster.plan.containers
    .filter(({ host }) => host === "h2")
    .map(({ name }) => cluster.container(name).handle);
  return [
    async () => {
      const { stdout } = await cluster.run("drill", "--scenario", "site", "--pooled", "--clients", "50", "--json");
      const { longestGap, errors } = JSON.parse(stdout).account;
      if (Object.keys(errors).length > 0) throw new Error(`clients saw errors: ${JSON.stringify(errors)}`);
      return { "s, longest pause in four switches": longestGap.milliseconds / 1000 };
    },
    async () => {
      const { lag, latency } = await underLoad();
      await Promise.all(west.map((each) => each.kill()));
      const alone = await underLoad();
      await Promise.all(west.map((each) => each.start()));
      await sites.awaitReplication();
      return { "s of lag": lag, "ms per commit": latency, "ms per commit, one site": alone.latency };
    },
    async () => {
      hosts.kill(1);
      const seconds = await measureSeconds(async () => {
        await cluster.run("failover", "--to", "pg-3", "--allow-data-loss");
        await cluster.sql("pg-3", "select pg_logical_emit_message(true, 'benchmark', '')");
      });
      await hosts.boot(1);
      await sites.awaitReplication();
      await cluster.run("switchover", "--to", "pg-1");
      return { "s from failover to a commit": seconds };
    },
  ];
}
