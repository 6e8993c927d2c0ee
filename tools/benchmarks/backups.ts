import { setTimeout as delay } from "node:timers/promises";
import { engineAt } from "../../src/docker/engine.ts";
import { JobContainer } from "../../src/docker/job.ts";
import { renderRepository } from "../../src/features/backups/pgbackrest.ts";
import { publisherConninfo } from "../../src/features/logical/subscriber.ts";
import { backupsVolume } from "../../src/model/clusterPlan.ts";
import { internalHostName, paths } from "../../src/model/paths.ts";
import { Witness } from "../../src/operations/drill/witness.ts";
import { startCluster, type TestCluster } from "../../tests/support/cluster.ts";
import { measureSeconds, type Run } from "./run.ts";

const twoNodes = { nodes: [{ name: "pg-1" }, { name: "pg-2" }] };

/** Adds 2 GB of data that compresses about as well as an application's rows. */
export async function fill(cluster: TestCluster): Promise<void> {
  const rows = "select g, md5(g::text) || md5((g / 7)::text) as text, now() - g * interval '1 s' as at";
  await cluster.sql(
    await cluster.primary(),
    `create table filler as ${rows} from generate_series(1, 19000000) g`,
    "app",
  );
  // Otherwise autovacuum would run during the benchmark, and write as much WAL again.
  await cluster.sql(await cluster.primary(), "vacuum (freeze, analyze) filler", "app");
}

async function startFilledCluster(resources: AsyncDisposableStack): Promise<TestCluster> {
  const cluster = resources.use(await startCluster("async", twoNodes));
  await fill(cluster);
  await cluster.run("backup"); // so that the initial backup has finished
  return cluster;
}

/** Times a full backup until it is restorable, without the restore test that comes after it. */
export async function backupContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startFilledCluster(resources);
  const container = cluster.container("backup");
  const { stanza } = cluster.plan.scopes[0]!;
  return [
    async () => {
      let [started, ended] = [0, 0];
      await container.runStreaming(["backup", "now", "full", stanza], (line) => {
        // Before this line, the command waits for the restore test of the other contestant's backup.
        if (line === "full backup") started = performance.now();
        if (/^backup .* new$/.test(line)) ended = performance.now();
      });
      return { "npm run backup": (ended - started) / 1000 };
    },
    async () => ({
      "pgbackrest backup": await measureSeconds(() =>
        container.run(["pgbackrest", `--stanza=${stanza}`, "--type=full", "backup"]),
      ),
    }),
  ];
}

/** Measures the latency of clients on the primary, with and without a backup of a standby. */
export async function backupLatencyContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startFilledCluster(resources);
  const { stanza } = cluster.plan.scopes[0]!;
  const latency = (name: string, work: () => Promise<unknown>) => async () => {
    await using witness = await Witness.start({
      connectionString: await cluster.connectionString(),
      clients: 8,
      rate: 500,
    });
    await work();
    const { ok, latency } = await witness.stop();
    if (!ok) throw new Error(`${name}: a row is lost`);
    return { [name]: latency!.p99 };
  };
  const backup = ["pgbackrest", `--stanza=${stanza}`, "--type=full", "backup"];
  // Hold the stanza's lock, so that no restore test starts between the runs.
  await cluster.container("backup").open(["flock", `/run/postgresql/${stanza}.lock`, "cat"]);
  return [
    latency("no backup", () => delay(20_000)),
    latency("while a standby is backed up", () => cluster.container("backup").run(backup)),
  ];
}

/** Times a restore onto an empty volume, flushed to disk. Ours includes PostgreSQL's recovery. */
export async function restoreContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startFilledCluster(resources);
  const { plan, name } = cluster;
  const { Image: image } = (await cluster.container("backup").inspect())!;
  const docker = engineAt();
  const primary = await cluster.primary();
  const timeRestore = async (work: (job: JobContainer) => Promise<unknown>) => {
    const target = await docker.createVolume({ Name: `${name}-target` });
    const source = plan.nodes.find((node) => node.name !== primary)!.volumeMount.volume;
    try {
      await using job = await JobContainer.start({
        stack: name,
        purpose: "bench",
        image,
        volumes: {
          [paths.dataVolume]: `${name}-target`,
          [paths.backups]: `${backupsVolume(plan.stack)}:ro`,
          "/source": `${source}:ro`,
        },
      });
      return await measureSeconds(() => work(job));
    } finally {
      await target.remove();
    }
  };
  const config = renderRepository({ repository: {}, encrypted: false, full: "", differential: "", days: 7 });
  const script = `d=/run/postgresql/pgbackrest; mkdir -p $d/secrets; cat > $d/pgbackrest.conf`;
  return [
    async () => ({
      "a restored database": await timeRestore(async ({ container }) => {
        await container.run(["sh", "-ec", script], config);
        await container.runStreaming(["backup", "restore", plan.scopes[0]!.stanza, paths.data], () => {});
      }),
    }),
    async () => ({
      cp: await timeRestore(({ container }) => container.run(["sh", "-ec", `cp -a /source/data ${paths.data}; sync`])),
    }),
  ];
}

/** Times both ways in which the image clones a new standby, until its data is verified and ready to start. */
export async function standbyContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startFilledCluster(resources);
  const { plan } = cluster;
  const primary = await cluster.primary();
  const standby = plan.nodes.find((node) => node.name !== primary)!.name;
  const folder = `${paths.dataVolume}/bench`;
  const clone = async (...options: string[]) => {
    const source = `--connstring=${publisherConninfo(plan, "replicator", { host: internalHostName(primary), port: 5432 })}`;
    await cluster.shell(standby, `mkdir ${folder}`);
    await cluster.container(standby).run(["clone", `--datadir=${folder}/data`, source, ...options]);
    const report = JSON.parse(await cluster.shell(standby, `cat ${folder}/clone.json; rm -r ${folder}`));
    if ("backup" in report !== options.length > 0)
      throw new Error("the standby was not cloned from the expected source");
    return report.seconds;
  };
  return [
    async () => ({ "from the newest backup": await clone(`--stanza=${plan.scopes[0]!.stanza}`, "--from-backup=yes") }),
    async () => ({ "from a base backup": await clone() }),
  ];
}
