import { setTimeout as delay } from "node:timers/promises";
import { ClusterOnHosts } from "../../tests/support/clusterOnHosts.ts";
import { installPrisma } from "./prisma.ts";
import { type Benchmark, measureSeconds } from "./run.ts";

export const maintenanceBenchmark: Benchmark = {
  title: "three database hosts, seen through a client host's pooler",
  unit: "s",
  targets: [
    { of: "all hosts drained in turn", atMost: 1.5 },
    { of: "power loss", atMost: 4 },
    { of: "adopt", atMost: 30 },
  ],
  async contestants(resources) {
    const site = resources.use(await ClusterOnHosts.startWithClient({ pooling: { port: 5444 } }));
    const { cluster, hosts } = site;
    const startPrisma = installPrisma(site);
    const url = await site.clientHostUrl("--pooled");
    /** The longest pause of node-postgres's writes. Prisma writes too. */
    const pauseDuring = async (work: (primary: number) => Promise<unknown>, { allowsErrors = false } = {}) => {
      const primary = await site.awaitReplication();
      const stopPrisma = await startPrisma(url);
      await using clients = await site.pooledClientsOnClientHost();
      await work(primary);
      const [{ ok, errors, longestGap }, prisma] = await Promise.all([clients.account(), stopPrisma()]);
      if (!ok || prisma.lost > 0) throw new Error("a row is lost");
      if (!allowsErrors && prisma.errors + Object.keys(errors).length > 0)
        throw new Error(`clients got errors: ${JSON.stringify([errors, prisma])}`);
      return longestGap.milliseconds / 1000;
    };
    const drainAll = async () => {
      for (const host of site.numbers) {
        await cluster.run("drain", "--host", `h${host}`);
        await hosts.shutDown(host);
        await hosts.boot(host);
        await cluster.run("undrain", "--host", `h${host}`);
      }
    };
    const cutPower = async (host: number) => {
      hosts.kill(host);
      await delay(15_000);
      await hosts.boot(host);
    };
    const adopt = async () => {
      let seconds = 0;
      await pauseDuring(async () => {
        await cluster.paste("rm -r .pulumi-state .postgres-cluster/passphrase");
        seconds = await measureSeconds(() => cluster.run("adopt"));
      });
      return { adopt: seconds };
    };
    return [
      async () => ({ switchover: await pauseDuring(() => cluster.run("switchover")) }),
      async () => ({ "all hosts drained in turn": await pauseDuring(drainAll) }),
      async () => ({ "Docker stops": await pauseDuring((host) => hosts.shutDown(host).then(() => hosts.boot(host))) }),
      async () => ({ "power loss": await pauseDuring(cutPower, { allowsErrors: true }) }),
      adopt,
    ];
  },
};
