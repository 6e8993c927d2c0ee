import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { ignoreNotFound } from "../../src/docker/container.ts";
import { engineAt } from "../../src/docker/engine.ts";
import { readBackups } from "../../src/features/backups/readBackups.ts";
import { runDrill } from "../../src/operations/drill/drill.ts";
import { Witness } from "../../src/operations/drill/witness.ts";
import { Patroni } from "../../src/postgres/patroni.ts";
import { formatBytes } from "../../src/util/units.ts";
import { until } from "../../src/util/until.ts";
import { startCluster, type TestCluster } from "../../tests/support/cluster.ts";
import { provideDebian } from "../../tests/support/newerDebian.ts";
import { other, soon, two } from "../../tests/support/nodes.ts";
import { startSourceServer } from "../../tests/support/sourceServer.ts";
import { type Benchmark, measureSeconds } from "./run.ts";

const perGigabyte = ["import", "backup", "restore", "new standby", "upgrade copy"];
const constant = ["status", "verify", "up", "kill", "switchover", "cutover"];
const memory = ["commands", "arbiter", "proxy", "backup"].map((name) => `memory of ${name}`);
const unitOf = (name: string) => (perGigabyte.includes(name) ? "s/GB" : memory.includes(name) ? "MB" : "s");

const load = { clients: 4, rate: 100 };

type Figures = Record<string, number>;

/** A cluster with `bytes` of data, and its samples by name. */
interface Subject {
  readonly cluster: TestCluster;
  readonly bytes: number;
  readonly samples: Record<string, number[]>;
}

/**
 * Runs the life of a cluster with `bytes` of data, and of one with a tenth of that. The two take turns at each step and each sample: the
 * speed of a machine drifts by more than the targets allow.
 */
export function sizeBenchmark(bytes: number): Benchmark {
  const label = (name: string, size: number) => `${name} at ${formatBytes(size)} (${unitOf(name)})`;
  const figuresOf = ({ bytes, samples }: Subject) =>
    Object.entries(samples).map(([name, values]) => {
      const value = values.toSorted((a, b) => a - b)[values.length >> 1]!;
      return [label(name, bytes), perGigabyte.includes(name) ? value / (bytes / 1e9) : value];
    });
  const measure = async () => {
    const subjects: Subject[] = [];
    {
      await using resources = new AsyncDisposableStack();
      for (const size of [bytes / 10, bytes]) {
        const subject = { cluster: resources.use(await startCluster("async", two)), bytes: size, samples: {} };
        resources.use(watchMemory(subject));
        subjects.push(subject);
      }
      await measureLife(subjects);
    }
    return Object.fromEntries(subjects.flatMap(figuresOf));
  };
  return {
    title: "one large table, under steady writes",
    unit: "",
    targets: [...perGigabyte, ...constant, ...memory].map((name) => ({
      of: label(name, bytes),
      over: label(name, bytes / 10),
      atMost: 1.2,
    })),
    contestants: () => provideDebian(18).then(() => [measure]),
  };
}

async function measureLife(subjects: readonly Subject[]): Promise<void> {
  const inTurns = async (runs: number, measure: (subject: Subject, run: number) => Promise<Figures>) => {
    for (let run = 0; run < runs; run++) {
      for (const subject of subjects) {
        if (run === 0) for (const { cluster } of subjects) await awaitIdle(cluster);
        for (const [name, value] of Object.entries(await measure(subject, run))) {
          subject.samples[name] = [...(subject.samples[name] ?? []), value];
          process.stderr.write(`  ${name} at ${formatBytes(subject.bytes)}: ${value.toFixed(2)} s\n`);
        }
      }
    }
  };
  const underLoad = (runs: number, measure: (subject: Subject) => Promise<Figures>) =>
    inTurns(runs, async (subject) => (await whileWriting(subject.cluster, () => measure(subject))).result);

  await underLoad(1, async ({ cluster, bytes }) => ({ import: await measureImport(cluster, bytes) }));
  await underLoad(1, ({ cluster }) => measureBackup(cluster));
  await underLoad(1, async ({ cluster }) => ({ "new standby": await measureClone(cluster) }));
  for (const verb of ["status", "verify", "up"])
    await underLoad(7, async ({ cluster }) => ({ [verb]: await measureSeconds(() => cluster.run(verb)) }));
  for (const scenario of ["switchover", "kill"] as const)
    await inTurns(7, async ({ cluster }) => ({ [scenario]: await measureDrill(cluster, scenario) }));
  for (const { cluster } of subjects) await keepOnlyPrimary(cluster);
  await underLoad(1, async ({ cluster }) => ({ "upgrade copy": await measureUpgradeCopy(cluster) }));
  await inTurns(3, async ({ cluster }, run) => {
    const { longestGap } = await whileWriting(cluster, () => cluster.run("upgrade", run % 2 ? "--back" : "--finish"));
    return { cutover: longestGap };
  });
}

/** Returns the result of `work`, and the longest gap in the acknowledged writes, in seconds. */
async function whileWriting<T>(cluster: TestCluster, work: () => Promise<T>) {
  await using witness = await Witness.start({ connectionString: await cluster.connectionString(), ...load });
  const result = await work();
  const { ok, longestGap } = await witness.stop();
  if (!ok) throw new Error("a row is lost");
  return { result, longestGap: longestGap.milliseconds / 1000 };
}

async function measureDrill(cluster: TestCluster, scenario: "switchover" | "kill"): Promise<number> {
  const [url, { signal }] = [await cluster.connectionString(), new AbortController()];
  const { account } = await runDrill(cluster.plan, url, { scenario, ...load }, () => {}, signal);
  return account.longestGap.milliseconds / 1000;
}

/** An upgrade doubles the nodes, and all of them share one disk here. */
async function keepOnlyPrimary(cluster: TestCluster): Promise<void> {
  const primary = await cluster.primary();
  cluster.configure({ nodes: [{ name: primary }], backups: { enabled: false } });
  await cluster.up("--allow-data-loss");
  for (const volume of [`${other(primary)}-data`, "backups"]) await cluster.removeVolume(volume);
}

async function measureUpgradeCopy(cluster: TestCluster): Promise<number> {
  let start = 0;
  const begin = () => {
    start = performance.now();
  };
  const { exitCode, stderr } = await cluster.disturb("Reading large", begin, "upgrade", "--to", "18");
  if (exitCode !== 0) throw new Error(stderr);
  return (performance.now() - start) / 1000;
}

/** Waits for the work that a bulk load leaves behind. On two cores and one disk, the next figure would otherwise measure that. */
async function awaitIdle(cluster: TestCluster): Promise<void> {
  const findWork = async () => {
    const vacuums = "select 'autovacuum' as doing from pg_stat_activity where backend_type = 'autovacuum worker'";
    const rows = await Promise.all(cluster.plan.nodes.map(({ name }) => cluster.sql(name, vacuums)));
    const backups = cluster.plan.backups ? await readBackups(cluster.plan) : [];
    return [...rows.flat(), ...backups].find(({ doing }) => doing)?.doing;
  };
  await until(async () => (await findWork()) === undefined || undefined, {
    timeout: 3_600_000,
    interval: 2000,
    onTimeout: () => new Error("the cluster is still busy after an hour"),
  });
  for (const { name } of cluster.plan.nodes) await cluster.sql(name, "checkpoint");
  execFileSync("sync");
}

async function measureImport(cluster: TestCluster, bytes: number): Promise<number> {
  const source = await startSourceServer(cluster, ..."-c wal_level=minimal -c max_wal_senders=0".split(" "));
  const client = await source.connect();
  await client.query("create database large");
  await client.end();
  // With its index entry, a row takes 280 bytes.
  const rows = `select id, repeat(md5(id::text), 7) as text from (select generate_series(1, ${Math.round(bytes / 280)}) as id) ids`;
  const fill = `create table large as ${rows}; alter table large add primary key (id); vacuum analyze`;
  await source.container.withTimeLimit(Infinity).run(["psql", "-v", "ON_ERROR_STOP=1", "-U", "shop", "large"], fill);
  const from = source.address.replace(/shop$/, "large");
  const seconds = await measureSeconds(() => cluster.run("import", "--from", from, "--into", "large"));
  await source.container.handle.remove({ force: true });
  await engineAt().getVolume(source.volume).remove();
  await cluster.sql(await cluster.primary(), "vacuum", "large");
  return seconds;
}

/** The restore is that of the restore test, without its checks. */
async function measureBackup(cluster: TestCluster): Promise<Figures> {
  const lines: { line: string; at: number }[] = [];
  const command = ["backup", "now", "full", cluster.plan.scopes[0]!.stanza];
  await cluster.container("backup").runStreaming(command, (line) => lines.push({ line, at: performance.now() / 1000 }));
  const at = (words: string) => lines.find(({ line }) => line.includes(words))!.at;
  return { backup: at("are new") - at("full backup"), restore: at("checking tables") - at("restoring the files") };
}

async function measureClone(cluster: TestCluster): Promise<number> {
  const patroni = new Patroni(cluster.plan, cluster.plan.scopes[0]!);
  const primary = await cluster.primary();
  await cluster.shell(primary, `patronictl reinit --force ${cluster.name} ${other(primary)}`);
  await soon("the standby has stopped", async () => (await patroni.streamingStandbys(primary)).length === 0);
  return measureSeconds(() =>
    patroni.awaitStreaming({ timeout: 120_000, explain: () => new Error("the clone has stalled") }),
  );
}

/** Runs a command, and appends the peak memory of its largest process, in kB, to a file. */
const recordPeak = `import resource, subprocess, sys
code = subprocess.call(sys.argv[2:])
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, file=open(sys.argv[1], "a"))
sys.exit(code)`;

/** Records peak memory in `samples`, until it is disposed of. */
function watchMemory({ cluster, samples }: Subject): AsyncDisposable {
  const file = `${cluster.directory}/peaks`;
  cluster.before = ["python3", "-c", recordPeak, file];
  const containers = ["arbiter", "proxy", "backup"].map(
    (name) => [`memory of ${name}`, cluster.container(name)] as const,
  );
  let isWatching = true;
  const watch = async () => {
    for (; isWatching; await delay(1000)) {
      for (const [name, { handle }] of containers) {
        const stats = await handle.stats({ stream: false, "one-shot": true }).catch(ignoreNotFound);
        const { active_anon = 0, inactive_anon = 0 } = stats?.memory_stats?.stats ?? {};
        samples[name] = [Math.max(...(samples[name] ?? []), (active_anon + inactive_anon) / 1e6)];
      }
    }
  };
  const watching = watch();
  return {
    async [Symbol.asyncDispose]() {
      isWatching = false;
      await watching;
      samples["memory of commands"] = [Math.max(...readFileSync(file, "utf8").split("\n").map(Number)) / 1000];
    },
  };
}
