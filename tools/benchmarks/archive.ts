import { execFileSync } from "node:child_process";
import { JobContainer } from "../../src/docker/job.ts";
import { readBackups } from "../../src/features/backups/readBackups.ts";
import { paths } from "../../src/model/paths.ts";
import { until } from "../../src/util/until.ts";
import { awaitArchived } from "../../tests/support/backups.ts";
import { startBucket } from "../../tests/support/bucket.ts";
import { startCluster, type TestCluster } from "../../tests/support/cluster.ts";
import { type Benchmark, lastRelease, measureSeconds } from "./run.ts";

const archivedFiles = 130_000;
const hex = (number: number) => number.toString(16).toUpperCase().padStart(8, "0");
const walFile = (number: number) => `${hex(1)}${hex(number >> 8)}${hex(number & 255)}`;

/** One node with a tested backup in a bucket, followed by `files` nearly empty WAL files. Its WAL begins after `archivedFiles`. */
async function startWithBucket(resources: AsyncDisposableStack, files: number) {
  const { s3, objects } = await startBucket(resources, { latencyMs: 50 });
  const cluster = resources.use(
    await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } }),
  );
  const node = cluster.container("pg-1");
  await node.handle.stop();
  const image = (await node.inspect())!.Image;
  await using job = await JobContainer.start({ stack: cluster.name, purpose: "bench", image, beside: node.name });
  await job.run(["pg_resetwal", `--next-wal-file=${walFile(archivedFiles)}`, paths.data]);
  await job.run(["find", `${paths.data}/pg_replslot`, "-mindepth", "1", "-delete"]);
  await job.run(["sh", "-c", `postgres --single -D ${paths.data} postgres < /dev/null`]); // records `wal_level` again
  cluster.configure({ backups: { s3 } });
  await cluster.pulumi("config", "set", "--secret", "s3SecretKey", "any");
  await cluster.up();
  await cluster.run("backup");
  const switchWal = "select pg_logical_emit_message(true, '', 'x'); select pg_switch_wal();\n";
  await node.run(["psql", "-Xq"], switchWal.repeat(files));
  await awaitArchived(cluster);
  return { cluster, objects };
}

/** Copies the last release's programs into the backup container, and returns the path of its `backup`. */
async function installLastRelease(cluster: TestCluster): Promise<string> {
  const sources = execFileSync("git", ["archive", "--format=tgz", `${lastRelease}:src/image`]).toString("base64");
  await cluster
    .container("backup")
    .run(["sh", "-ec", "mkdir /tmp/old; cd /tmp/old; base64 -d | tar xz; cp */*.py ."], sources);
  return "/tmp/old/backup.py";
}

const manualScript = `c=$PGBACKREST_CONFIG_PATH
export PGBACKREST_ARCHIVE_ASYNC=y PGBACKREST_PROCESS_MAX=8 PGBACKREST_ARCHIVE_GET_QUEUE_MAX=1GiB PGBACKREST_SPOOL_PATH=$1.spool PGBACKREST_LOCK_PATH=$1.spool
pgbackrest --config=$c/pgbackrest.conf --config-include-path=$c/secrets --stanza=$0 --pg1-path=$1 restore
pg_ctl start -D $1 -l $1.log -o "--listen_addresses= --archive_mode=off --hot_standby=off --hba_file=$1/pg_hba.conf --ident_file=$1/pg_ident.conf"
until pg_isready -q; do pg_ctl status -D $1 > /dev/null; sleep 0.2; done
pg_ctl stop -D $1`;

/** Takes the stanza and the data directory. */
export const manualRestore = ["bash", "-ec", manualScript];

export const recoveryBenchmark: Benchmark = {
  title: "recovery through 500 WAL files from a bucket with 50 ms of latency",
  unit: "s",
  targets: [
    { of: "ours", over: lastRelease, atMost: 1.1 },
    { of: "ours", over: "pgBackRest by hand", atMost: 1 },
  ],
  async contestants(resources) {
    const { cluster } = await startWithBucket(resources, 500);
    const commands = {
      ours: ["backup", "restore"],
      [lastRelease]: ["python3", await installLastRelease(cluster), "restore"],
      "pgBackRest by hand": manualRestore,
    };
    const data = `${paths.backups}/bench`;
    return Object.entries(commands).map(([name, command]) => async () => {
      const restore = [...command, cluster.plan.scopes[0]!.stanza, data];
      const seconds = await measureSeconds(() => cluster.container("backup").runStreaming(restore, () => {}));
      await cluster.shell("backup", `rm -rf ${data}*`);
      return { [name]: seconds };
    });
  },
};

export const largeArchiveBenchmark: Benchmark = {
  title: "130,000 WAL files and a gap, in a bucket with 50 ms of latency",
  unit: "s",
  targets: [{ of: "npm run status", atMost: 5 }],
  async contestants(resources) {
    const { cluster, objects } = await startWithBucket(resources, 4);
    const gap = [...objects.keys()].filter((key) => /\/\w{24}-/.test(key)).at(-3)!;
    objects.delete(gap);
    await cluster.run("backup");
    const folder = gap.split("/").slice(0, -2).join("/");
    const empty = { body: Buffer.alloc(0), at: new Date() };
    for (const name of Array.from({ length: archivedFiles }, (_, number) => walFile(number)))
      objects.set(`${folder}/${name.slice(0, 16)}/${name}-${"0".repeat(40)}.zst`, empty);
    await cluster.container("backup").handle.restart();
    const isScanned = async () =>
      (await readBackups(cluster.plan)).find(({ restorableSince, doing }) => restorableSince && !doing);
    await until(isScanned, {
      timeout: 600_000,
      interval: 5000,
      onTimeout: () => new Error("the archive was not scanned"),
    });
    const list = ["python3", await installLastRelease(cluster), "list"];
    return [
      async () => ({ "npm run status": await measureSeconds(() => cluster.run("status")) }),
      async () => ({
        [`reading the backups, ${lastRelease}`]: await measureSeconds(() => cluster.container("backup").run(list)),
      }),
    ];
  },
};
