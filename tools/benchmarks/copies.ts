import { execFileSync } from "node:child_process";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { JobContainer } from "../../src/docker/job.ts";
import { restoreTemporaryCopy } from "../../src/features/backups/temporaryCopy.ts";
import { serverOptions } from "../../src/features/copies/serverOptions.ts";
import { paths } from "../../src/model/paths.ts";
import { startIsolatedServer } from "../../src/postgres/isolatedServer.ts";
import { checkOut } from "../../tests/support/checkOut.ts";
import { TestCluster } from "../../tests/support/cluster.ts";
import { mountDisk } from "../../tests/support/disk.ts";
import { query } from "../../tests/support/query.ts";
import { type Benchmark, lastRelease, measureSeconds } from "./run.ts";
import { insertShopRows, shopSchema } from "./subscriber.ts";

const rules = `customers: { keep: [id, created_at], name: name, email: email, address: text }
orders: keep
items: keep
events: keep`;

async function startShop(resources: AsyncDisposableStack, gigabytes: number, revision?: string): Promise<TestCluster> {
  const cluster = resources.use(await TestCluster.create({ mode: "async", nodes: [{ name: "pg-1" }], tuning: "auto" }));
  if (revision) checkOut(cluster, revision);
  await cluster.up();
  const url = (await cluster.run("url")).stdout.trim();
  await query(url, shopSchema);
  while ((await query(url, `select where pg_database_size('app') < ${gigabytes}e9`)).length > 0)
    await query(url, insertShopRows(80_000));
  await query(url, "vacuum (freeze, analyze)");
  await cluster.run("backup", "--full");
  writeFileSync(join(cluster.directory, "configs/copies.yaml"), rules);
  return cluster;
}

/** From the start of the command to the result of a query. */
async function measureCopy(cluster: TestCluster): Promise<number> {
  const seconds = await measureSeconds(async () =>
    query((await cluster.run("copy", "bench")).stdout.trim(), "select from orders where id = 1"),
  );
  await cluster.run("copy", "bench", "--delete");
  return seconds;
}

/** With the settings of the base's server, so that only masking and its checks make the difference. */
async function restoreAndDump({ plan }: TestCluster): Promise<void> {
  await using restored = await restoreTemporaryCopy(plan, plan.scopes[0]!, () => {});
  const { Image: image } = (await restored.container.inspect())!;
  const network = `container:${restored.container.name}`;
  await using empty = await JobContainer.start({
    stack: plan.stack,
    purpose: "bench",
    image,
    network,
    scratch: paths.dataVolume,
  });
  const options = serverOptions({ ...plan, copies: plan.copies! });
  await startIsolatedServer(restored.container, options, "127.0.0.1");
  await startIsolatedServer(empty.container, options);
  await empty.run(["bash", "-ec", "set -o pipefail; pg_dump -h 127.0.0.1 -Fc -Z0 app | pg_restore -Ox -d postgres"]);
}

export const copiesBenchmark: Benchmark = {
  title: "masked copies of 2 GB, on ext4 and on XFS",
  unit: "s",
  targets: [
    { of: "refresh", over: "restore, pg_dump | pg_restore", atMost: 1.3 },
    { of: "copy on ext4", over: "1.2 × cp + 3 s", atMost: 1 },
    { of: "copy on XFS", atMost: 3 },
  ],
  async contestants(resources) {
    const xfs = resources.use(mountDisk("xfs", 12e9));
    const cluster = await startShop(resources, 2);
    const refreshIn = async (folder?: string) => {
      cluster.configure({ copies: { rules: "copies.yaml", folder } });
      await cluster.run("copy", "--delete-all");
      return measureSeconds(() => cluster.run("copy", "--refresh"));
    };
    const measureCp = async () => {
      const store = execFileSync("docker", ["volume", "inspect", "-f", "{{.Mountpoint}}", `${cluster.name}-copies`]);
      const folder = store.toString().trim();
      const seconds = await measureSeconds(async () =>
        execFileSync("cp", ["-a", `${folder}/base/data`, `${folder}/plain`]),
      );
      rmSync(`${folder}/plain`, { recursive: true });
      return seconds;
    };
    return [
      async () => {
        const [refresh, copy, cp] = [await refreshIn(), await measureCopy(cluster), await measureCp()];
        return { refresh, "copy on ext4": copy, cp, "1.2 × cp + 3 s": 1.2 * cp + 3 };
      },
      async () => ({ "restore, pg_dump | pg_restore": await measureSeconds(() => restoreAndDump(cluster)) }),
      async () => refreshIn(xfs.path).then(async () => ({ "copy on XFS": await measureCopy(cluster) })),
    ];
  },
};

export const releaseRefreshBenchmark: Benchmark = {
  title: "this code and the last release: a refresh of 1 GB",
  unit: "s",
  targets: [{ of: "refresh", over: lastRelease, atMost: 1.1 }],
  contestants: (resources) =>
    Promise.all(
      [undefined, lastRelease].map(async (revision) => {
        const cluster = await startShop(resources, 1, revision);
        cluster.configure({ copies: { rules: "copies.yaml" } });
        return async () => ({ [revision ?? "refresh"]: await measureSeconds(() => cluster.run("copy", "--refresh")) });
      }),
    ),
};

/** Grows a small base with files instead of rows: a copy never reads them, and 20 GB of rows need 100 GB to build. */
export const largeCopyBenchmark: Benchmark = {
  title: "a copy on XFS, of a base of 2 GB and of 20 GB",
  unit: "s",
  targets: [
    { of: "20 GB", atMost: 3 },
    { of: "20 GB", over: "2 GB", atMost: 1.2 },
  ],
  async contestants(resources) {
    const xfs = resources.use(mountDisk("xfs", 32e9));
    const cluster = await startShop(resources, 0.05);
    cluster.configure({ copies: { rules: "copies.yaml", folder: xfs.path } });
    await cluster.run("copy", "--refresh");
    const store = join(xfs.path, readdirSync(xfs.path)[0]!);
    const names = Array.from({ length: 20 }, (_, index) => `filler.${index}`);
    for (const name of names) {
      execFileSync("dd", ["if=/dev/zero", `of=${store}/${name}`, "bs=1MB", "count=1000", "conv=fsync", "status=none"]);
      execFileSync("chown", ["999:999", `${store}/${name}`]);
    }
    return [2, 20].map((gigabytes) => async () => {
      const files = names.slice(0, gigabytes);
      execFileSync("ln", [...files, "base/data/base"], { cwd: store });
      const seconds = await measureCopy(cluster);
      execFileSync("rm", files, { cwd: join(store, "base/data/base") });
      return { [`${gigabytes} GB`]: seconds };
    });
  },
};
