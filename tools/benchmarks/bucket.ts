import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { paths } from "../../src/model/paths.ts";
import { until } from "../../src/util/until.ts";
import { awaitArchived, wal } from "../../tests/support/backups.ts";
import { TestCluster } from "../../tests/support/cluster.ts";
import { ClusterOnHosts } from "../../tests/support/clusterOnHosts.ts";
import { type Minio, secretKey, startMinio } from "../../tests/support/s3Server.ts";
import { manualRestore } from "./archive.ts";
import { fill } from "./backups.ts";
import { type Benchmark, measureSeconds } from "./run.ts";

async function declareBucket(cluster: TestCluster, minio: Minio): Promise<void> {
  cluster.configure({ backups: { s3: await minio.createBucket("backups", "locked") } });
  await cluster.setSecret("s3SecretKey", secretKey);
  await cluster.setSecret("backupPassphrase", "correct horse");
}

async function startWithBucket(resources: AsyncDisposableStack): Promise<TestCluster> {
  const minio = await startMinio(resources);
  const cluster = resources.use(await TestCluster.create({ mode: "async", nodes: [{ name: "pg-1" }] }));
  await declareBucket(cluster, minio);
  await cluster.up();
  return cluster;
}

/** Times a command that restores in the backup container. The stanza and the data directory are its last arguments. */
async function timeRestore(cluster: TestCluster, command: readonly string[]): Promise<number> {
  const data = `${paths.backups}/bench`;
  const restore = [...command, cluster.name, data];
  const seconds = await measureSeconds(() => cluster.container("backup").runStreaming(restore, () => {}));
  await cluster.shell("backup", `rm -rf ${data}*`);
  return seconds;
}

export const oldVersionsBenchmark: Benchmark = {
  title: "2 GB from an encrypted repository in MinIO",
  unit: "s",
  targets: [{ of: "with --repository-at", over: "without", atMost: 1.2 }],
  async contestants(resources) {
    const cluster = await startWithBucket(resources);
    await fill(cluster);
    await cluster.run("backup", "--full");
    const now = (await cluster.shell("backup", "date -u '+%F %T+00'")).trim();
    return [
      async () => ({ "with --repository-at": await timeRestore(cluster, ["backup", "at", now, "restore"]) }),
      async () => ({ without: await timeRestore(cluster, ["backup", "restore"]) }),
    ];
  },
};

const manualSteps = "`up` of an empty cluster + pgBackRest by hand";

export const disasterBenchmark: Benchmark = {
  title: "three simulated hosts that have only the image, 2 GB in MinIO, mode quorum: until the first commit",
  unit: "s",
  targets: [{ of: "npm run restore", over: manualSteps, atMost: 1.3 }],
  async contestants(resources) {
    let started = 0;
    const { cluster, hosts } = resources.use(
      await ClusterOnHosts.start(3, 3, async (hosts, cluster) => {
        hosts.copyImages(1, 4);
        await hosts.boot(4);
        await declareBucket(cluster, await startMinio(resources, hosts));
        started = performance.now();
      }),
    );
    const upSeconds = (performance.now() - started) / 1000;
    await fill(cluster);
    await cluster.run("backup", "--full");
    const timeUntilSuccess = (sql: string) => {
      const attempt = async () => {
        await cluster.sql(await cluster.primary(), sql, "app");
        return true;
      };
      const onTimeout = () => new Error(`the restored cluster does not run: ${sql}`);
      const options = { timeout: 900_000, interval: 1000, onTimeout };
      return measureSeconds(() => until(() => attempt().catch(() => undefined), options));
    };
    return [
      async () => ({ [manualSteps]: upSeconds + (await timeRestore(cluster, manualRestore)) }),
      async () => {
        for (const host of [1, 2, 3]) {
          hosts.kill(host);
          hosts.replaceDisk(host);
          hosts.copyImages(4, host);
          await hosts.boot(host);
        }
        rmSync(join(cluster.directory, ".pulumi-state"), { recursive: true });
        const [readable, seconds, verified] = await Promise.all([
          timeUntilSuccess("select 1"),
          timeUntilSuccess("create table first (); drop table first"),
          measureSeconds(() => cluster.run("restore", "--in-place", "--take-over")),
        ]);
        await cluster.run("backup");
        return {
          "npm run restore, until the first query": readable,
          "npm run restore": seconds,
          "npm run restore, until verified": verified,
        };
      },
    ];
  },
};

export const archiveRateBenchmark: Benchmark = {
  title: "20 MB of incompressible WAL a second for five minutes, encrypted, into MinIO",
  unit: "",
  targets: [
    { of: "MB/s written", atLeast: 19 },
    { of: "files that the queue has grown by", atMost: 2 },
  ],
  async contestants(resources) {
    const cluster = await startWithBucket(resources);
    await cluster.sql("pg-1", "create extension pgcrypto", "app");
    await cluster.sql(
      "pg-1",
      "create table noise as select string_agg(gen_random_bytes(1000), '') as bytes from generate_series(1, 20000)",
      "app",
    );
    await cluster.run("backup");
    const readQueue = async () =>
      Number(await cluster.shell("pg-1", `ls ${wal}/archive_status | grep -c ready || true`));
    return [
      async () => {
        await awaitArchived(cluster);
        const [start, queue] = [performance.now(), [] as number[]];
        for (let second = 1; second <= 300; second++) {
          await cluster.sql("pg-1", "select pg_logical_emit_message(true, 'bench', bytes) from noise", "app");
          if (second % 5 === 0) queue.push(await readQueue());
          await delay(Math.max(0, start + 1000 * second - performance.now()));
        }
        return {
          "MB/s written": (20 * 300_000) / (performance.now() - start),
          "files in the queue, at most": Math.max(...queue),
          "files that the queue has grown by": Math.max(...queue.slice(-12)) - Math.max(...queue.slice(0, 12)),
        };
      },
    ];
  },
};
