import { cpus } from "node:os";
import { engineAt } from "../../src/docker/engine.ts";
import { JobContainer } from "../../src/docker/job.ts";
import { freePorts, type StackConfig, startCluster, type TestCluster } from "../../tests/support/cluster.ts";
import type { Run } from "./run.ts";

/** The usual advice for an OLTP server with 4 GB of memory on SSDs. */
const tunedByHand = {
  shared_buffers: "1GB",
  effective_cache_size: "3GB",
  maintenance_work_mem: "256MB",
  work_mem: "8MB",
  min_wal_size: "2GB",
  max_wal_size: "8GB",
  random_page_cost: 1.1,
  effective_io_concurrency: 200,
};

interface Route {
  readonly cluster: TestCluster;
  readonly host: string;
  readonly port: number;
  readonly readsOnly?: true;
}

/** The CPU time that the whole machine has used, in milliseconds. */
const machineCpuMs = () => cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0);

/** Measures pgbench's transactions per second on 600 MB of data, and the machine's CPU time for each, on every route to the data. */
export async function throughputContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const start = async (config: StackConfig) => {
    const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
    const common = { nodes, resources: { memory: "4GB" }, backups: { enabled: false } };
    return resources.use(await startCluster("quorum", { ...common, ...config }));
  };
  const manual = await start({ parameters: tunedByHand, pooling: { port: await freePorts(), resetSession: true } });
  // At any address but 127.0.0.1, the kernel forwards a published port, as it does for clients on other machines.
  const gateway: string = (await engineAt().getNetwork("bridge").inspect()).IPAM!.Config![0]!.Gateway!;
  const nodes = [
    { name: "pg-1", directPort: await freePorts() },
    { name: "pg-2", directPort: await freePorts() },
  ];
  const ours = await start({ tuning: "auto", nodes, publishAddress: gateway, pooling: { port: await freePorts() } });
  const primary = await ours.primary();
  const inNetwork = async (cluster: TestCluster, name: string, port = 5432): Promise<Route> => {
    const { NetworkSettings } = (await cluster.container(name).inspect())!;
    return { cluster, host: NetworkSettings.Networks[cluster.name]!.IPAddress, port };
  };
  const routes = {
    "tuned by hand": await inNetwork(manual, await manual.primary()),
    direct: await inNetwork(ours, primary),
    directPort: { cluster: ours, host: gateway, port: nodes.find(({ name }) => name === primary)!.directPort },
    port: await inNetwork(ours, "proxy"),
    "port on 127.0.0.1": { cluster: manual, host: "127.0.0.1", port: manual.plan.port },
    readOnlyPort: { ...(await inNetwork(ours, "proxy", 5433)), readsOnly: true },
    pool: await inNetwork(ours, "pool", 6432),
    "pool with resetSession": await inNetwork(manual, "pool", 6432),
  } satisfies Record<string, Route>;
  const { Image: image } = (await ours.container("proxy").inspect())!;
  const clients = resources.use(
    await JobContainer.start({ stack: ours.name, purpose: "clients", image, network: "host" }),
  );
  const pgbench = async ({ cluster, host, port }: Route, ...options: readonly string[]) => {
    const script = 'read -r PGPASSWORD; export PGPASSWORD; exec pgbench "$@"';
    const target = `host=${host} port=${port} user=app dbname=app sslmode=require`;
    const { password } = new URL(await cluster.connectionString());
    return clients.container.run(["bash", "-ec", script, "pgbench", ...options, target], `${password}\n`);
  };
  for (const route of [routes["tuned by hand"], routes.direct]) {
    await pgbench(route, "--initialize", "--init-steps=dtGvp", "--scale=40");
    const primary = await route.cluster.primary();
    await route.cluster.sql(primary, "set synchronous_commit = remote_apply; create extension pg_prewarm", "app");
    for (const { name } of route.cluster.plan.nodes)
      await route.cluster.sql(
        name,
        "checkpoint; select pg_prewarm(oid) from pg_class where relname ~ '^pgbench'",
        "app",
      );
    await pgbench(route, "--client=16", "--time=20"); // the first change to each page writes all of it to the WAL
  }
  const measure =
    (label: string, route: Route, script: string): Run =>
    async () => {
      const before = machineCpuMs();
      const output = await pgbench(route, `--builtin=${script}`, "--client=16", "--jobs=2", "--time=5", "--no-vacuum");
      const [, count, tps] = /actually processed: (\d+).*tps = ([\d.]+)/s.exec(output) ?? [];
      if (tps === undefined) throw new Error(`${label}: pgbench reported no throughput:\n${output}`);
      return { [label]: Number(tps), [`  µs of CPU: ${label}`]: (1000 * (machineCpuMs() - before)) / Number(count) };
    };
  const all = Object.entries<Route>(routes);
  return [
    ...all.map(([name, route]) => measure(`${name}, reads`, route, "select-only")),
    ...all.flatMap(([name, route]) => (route.readsOnly ? [] : measure(`${name}, writes`, route, "tpcb-like"))),
  ];
}
