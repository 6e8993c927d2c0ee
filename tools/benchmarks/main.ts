import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, loadavg, release } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { engineAt } from "../../src/docker/engine.ts";
import { type ClusterPlan, containersWithRole } from "../../src/model/clusterPlan.ts";
import { runDrill } from "../../src/operations/drill/drill.ts";
import type { ScenarioName } from "../../src/operations/drill/scenarioNames.ts";
import { Witness } from "../../src/operations/drill/witness.ts";
import { prepare } from "../../src/toolchain/prepare.ts";
import { checkOut } from "../../tests/support/checkOut.ts";
import { startCluster, TestCluster } from "../../tests/support/cluster.ts";
import { largeArchiveBenchmark, recoveryBenchmark } from "./archive.ts";
import { backupContestants, backupLatencyContestants, restoreContestants, standbyContestants } from "./backups.ts";
import { BarePulumi } from "./barePulumi.ts";
import { blockedReplayContestants } from "./blockedReplay.ts";
import { archiveRateBenchmark, disasterBenchmark, oldVersionsBenchmark } from "./bucket.ts";
import { HandMadeCluster, type ReferenceCluster } from "./byHand.ts";
import { copiesBenchmark, largeCopyBenchmark, releaseRefreshBenchmark } from "./copies.ts";
import { hostContestants } from "./hosts.ts";
import { importContestants } from "./import.ts";
import { inputsBenchmark } from "./inputs.ts";
import { maintenanceBenchmark } from "./maintenance.ts";
import { poolContestants } from "./pool.ts";
import { releaseBenchmark, releaseHostBenchmark } from "./release.ts";
import { type Benchmark, lastRelease, measureSeconds, type Run } from "./run.ts";
import { siteContestants } from "./sites.ts";
import { sizeBenchmark } from "./size.ts";
import { statusBenchmark } from "./status.ts";
import { subscriberContestants } from "./subscriber.ts";
import { throughputContestants } from "./throughput.ts";
import { copyContestants, pauseContestants, upgradeLatencyContestants } from "./upgrade.ts";

/** Ours is compared with the two manual methods and the last release, so the fastest decides. */
const newSubscriberTargets = ["create subscription", "pg_createsubscriber", lastRelease].map((over) => ({
  of: "ours",
  over,
  atMost: 1.1,
}));

const rate = 500;
const clients = 8;

const benchmarks: Readonly<Record<string, Benchmark>> = {
  failover: drillBenchmark("kill", "primary killed under load: longest gap in acknowledged writes", 0.8),
  switchover: drillBenchmark("switchover", "switchover under load: longest gap in acknowledged writes", 0.8),
  "blocked-failover": {
    title: "queries block WAL replay on both standbys: longest gap in acknowledged writes",
    unit: "s",
    targets: ["primary killed", "switchover"].map((of) => ({ of, atMost: 2 })),
    contestants: (resources) => blockedReplayContestants(resources, { clients, rate }),
  },
  changes: {
    title: "longest gap in acknowledged writes while `up` applies an edit",
    unit: "s",
    targets: ["quorum → async", "async → quorum", "work_mem"].map((of) => ({ of, atMost: 0.25 })),
    async contestants(resources) {
      const cluster = resources.use(await startCluster("quorum"));
      const gap = (name: string, work: () => Promise<unknown>) => async () => {
        await using witness = await Witness.start({
          connectionString: await cluster.connectionString(),
          clients,
          rate,
        });
        await work();
        const { ok, refused, longestGap } = await witness.stop();
        if (!ok || refused > 0) throw new Error(`${name}: a transaction failed, or a row is lost`);
        return { [name]: longestGap.milliseconds / 1000 };
      };
      const edit = (name: string, change: () => Parameters<TestCluster["configure"]>[0]) =>
        gap(name, () => {
          cluster.configure(change());
          return cluster.up();
        });
      let megabytes = 4;
      return [
        gap("no edit", () => delay(10_000)),
        edit("quorum → async", () => ({ mode: "async" })),
        edit("async → quorum", () => ({ mode: "quorum" })),
        edit("work_mem", () => ({ parameters: { work_mem: `${++megabytes}MB` } })),
      ];
    },
  },
  up: {
    title: "nothing → three nodes in mode quorum (ours verified)",
    unit: "s",
    targets: [
      { of: "npm run up", over: "by hand", atMost: 1.5 },
      { of: "npm run up", atMost: 12 },
    ],
    async contestants(resources) {
      const reference = await readReference(resources.use(await startCluster("quorum")));
      return [
        async () => {
          await using cluster = await TestCluster.create({ mode: "quorum" });
          await cluster.run("preview"); // the first command in a new checkout fills the compile cache
          return { "npm run up": await measureSeconds(() => cluster.up()) };
        },
        async () => {
          await using cluster = new HandMadeCluster(reference, false);
          return { "by hand": await measureSeconds(() => cluster.up()) };
        },
      ];
    },
  },
  again: {
    title: "`up` without an edit (ours verified)",
    unit: "s",
    targets: [
      { of: "npm run up", over: "bare Pulumi program", atMost: 1.4 },
      { of: "npm run up", over: lastRelease, atMost: 1.15 },
    ],
    async contestants(resources) {
      const cluster = resources.use(await startCluster("quorum"));
      const released = resources.use(await TestCluster.create({ mode: "quorum" }));
      checkOut(released, lastRelease);
      await released.up();
      const bare = resources.use(new BarePulumi(27));
      await bare.create();
      return [
        async () => ({ "npm run up": await measureSeconds(() => cluster.up()) }),
        async () => ({ [lastRelease]: await measureSeconds(() => released.up()) }),
        async () => ({ "bare Pulumi program": await measureSeconds(() => bare.up()) }),
      ];
    },
  },
  maintenance: maintenanceBenchmark,
  inputs: inputsBenchmark,
  copies: copiesBenchmark,
  "large-copy": largeCopyBenchmark,
  recovery: recoveryBenchmark,
  "large-archive": largeArchiveBenchmark,
  disaster: disasterBenchmark,
  "old-versions": oldVersionsBenchmark,
  "archive-rate": archiveRateBenchmark,
  status: statusBenchmark,
  release: releaseBenchmark,
  "release-host": releaseHostBenchmark,
  "release-refresh": releaseRefreshBenchmark,
  backup: {
    title: "a full backup of 2 GB, taken from a standby",
    unit: "s",
    targets: [{ of: "npm run backup", over: "pgbackrest backup", atMost: 1.1 }],
    contestants: backupContestants,
  },
  burden: {
    title: "99th percentile of transaction latency on the primary",
    unit: "ms",
    targets: [{ of: "while a standby is backed up", over: "no backup", atMost: 1.2 }],
    contestants: backupLatencyContestants,
  },
  restore: {
    title: "2 GB onto an empty volume",
    unit: "s",
    targets: [{ of: "a restored database", over: "cp", atMost: 1.3 }],
    contestants: restoreContestants,
  },
  standby: {
    title: "cloning a new standby of 2 GB, verified",
    unit: "s",
    targets: [{ of: "from the newest backup", over: "from a base backup", atMost: 1 }],
    contestants: standbyContestants,
  },
  subscriber: {
    title: "a new subscriber of 2 GB, until it has caught up",
    unit: "s",
    targets: newSubscriberTargets,
    contestants: (resources) => subscriberContestants(resources, 2_000),
  },
  "small-subscriber": {
    title: "a new subscriber of 10 MB, until it has caught up",
    unit: "s",
    targets: newSubscriberTargets,
    contestants: (resources) => subscriberContestants(resources, 10),
  },
  import: {
    title: "1 GB out of a running PostgreSQL 15 (ours: every row compared)",
    unit: "s",
    targets: [{ of: "npm run import", over: "pg_dump and pg_restore", atMost: 1.2 }],
    contestants: importContestants,
  },
  upgrade: {
    title: "17 ⇄ 18 with 50 clients on the pool: longest gap in acknowledged writes",
    unit: "s",
    targets: ["--finish", "--back"].map((of) => ({ of, atMost: 1.2 })),
    contestants: pauseContestants,
  },
  "upgrade-copy": {
    title: "1 GB from 17 to 18 (ours: every row compared)",
    unit: "s",
    targets: [
      { of: "npm run upgrade", over: "pg_dump | pg_restore", atMost: 1.2 },
      { of: "npm run upgrade", over: lastRelease, atMost: 1.1 },
    ],
    contestants: copyContestants,
  },
  "upgrade-burden": {
    title: "99th percentile of transaction latency on the primary with 17",
    unit: "ms",
    targets: ["while replicating to 18", "during the initial copy"].map((of) => ({
      of,
      over: "without an upgrade",
      atMost: 1.5,
    })),
    contestants: upgradeLatencyContestants,
  },
  throughput: {
    title: "pgbench with 16 clients, two nodes in mode quorum: transactions per second",
    unit: "",
    targets: Object.entries({ reads: 0.65, writes: 0.8 }).flatMap(([what, throughProxy]) => [
      { of: `direct, ${what}`, over: `tuned by hand, ${what}`, atLeast: 0.97 },
      { of: `directPort, ${what}`, over: `direct, ${what}`, atLeast: 0.97 },
      { of: `port, ${what}`, over: `direct, ${what}`, atLeast: throughProxy },
      { of: `pool, ${what}`, over: `direct, ${what}`, atLeast: 0.6 },
    ]),
    contestants: throughputContestants,
  },
  pool: {
    title: "a transaction of pgbench, 500 clients at once",
    unit: "ms",
    targets: ["reads", "writes"].map((what) => ({
      of: `the pool, ${what}`,
      over: `PgBouncer by hand, ${what}`,
      atMost: 1.05,
    })),
    contestants: poolContestants,
  },
  host: {
    title: "three simulated hosts, the primary's host loses power: longest gap in acknowledged writes",
    unit: "s",
    targets: [{ of: "ours", atMost: 3.5 }],
    contestants: (resources) => hostContestants(resources, 3),
  },
  sites: {
    title: "two simulated sites, 40 ms apart",
    unit: "",
    targets: [
      { of: "s, longest pause in four switches", atMost: 2 },
      { of: "s from failover to a commit", atMost: 10 },
      { of: "s of lag", atMost: 0.5 },
      { of: "ms per commit", over: "ms per commit, one site", atMost: 1.05 },
    ],
    contestants: siteContestants,
  },
  "small-host": {
    title: "two data hosts and one that only votes, the primary's host loses power: longest gap in acknowledged writes",
    unit: "s",
    targets: [{ of: "ours", atMost: 4 }],
    contestants: (resources) => hostContestants(resources, 2),
  },
  idle: {
    title: "CPU time of an idle cluster of three nodes, in percent of one core, and its memory in MB",
    unit: "",
    targets: [{ of: "arbiter, proxy and nodes", atMost: 5 }],
    async contestants(resources) {
      const { plan } = resources.use(await startCluster("quorum"));
      const measured = (["arbiter", "proxy", "node"] as const).flatMap((role) => containersWithRole(plan, role));
      const containers = measured.map(({ container }) => container);
      await delay(30_000); // wait for the first checkpoints
      return [
        async () => {
          const before = await readUsage(containers);
          await delay(30_000);
          const after = await readUsage(containers);
          const percent = after.map(({ seconds }, index) => ((seconds - before[index]!.seconds) / 30) * 100);
          const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);
          return {
            "arbiter, proxy and nodes": sum(percent),
            "  arbiter": percent[0]!,
            "  proxy": percent[1]!,
            "memory of the arbiter": after[0]!.megabytes,
            "memory of the proxy": after[1]!.megabytes,
            "memory of the nodes": sum(after.slice(2).map(({ megabytes }) => megabytes)),
          };
        },
      ];
    },
  },
};

/** A drill on our cluster, compared with Patroni, etcd and HAProxy as packaged and documented. */
function drillBenchmark(scenario: ScenarioName, title: string, atMost: number): Benchmark {
  return {
    title,
    unit: "s",
    targets: [{ of: "ours", atMost }],
    async contestants(resources) {
      const reference = await readReference(resources.use(await startCluster("quorum")));
      const plain = resources.use(new HandMadeCluster(reference, true));
      await plain.up();
      const run =
        (name: string, { plan, connectionString }: { plan: ClusterPlan; connectionString: string }): Run =>
        async () => {
          const never = new AbortController().signal;
          const result = await runDrill(plan, connectionString, { scenario, clients, rate }, () => {}, never);
          if (!result.ok) throw new Error(`${name}: ${JSON.stringify(result, null, 2)}`);
          return { [name]: result.account.longestGap.milliseconds / 1000 };
        };
      return [run("ours", reference), run("Patroni as packaged", plain)];
    },
  };
}

async function readReference(cluster: TestCluster): Promise<ReferenceCluster> {
  const { Image: image } = (await cluster.container("proxy").inspect())!;
  return { plan: cluster.plan, image, connectionString: await cluster.connectionString() };
}

/** Each container's cumulative CPU time and its anonymous and shared memory, as the kernel accounts them. */
function readUsage(containers: readonly string[]): Promise<{ seconds: number; megabytes: number }[]> {
  const docker = engineAt();
  return Promise.all(
    containers.map(async (name) => {
      const stats = await docker.getContainer(name).stats({ stream: false, "one-shot": true });
      const { active_anon, inactive_anon } = stats.memory_stats.stats;
      return {
        seconds: stats.cpu_stats.cpu_usage.total_usage / 1e9,
        megabytes: (active_anon + inactive_anon) / 1e6,
      };
    }),
  );
}

function summarize(figures: readonly number[]) {
  const sorted = [...figures].sort((a, b) => a - b);
  const middle = sorted.length / 2;
  const median = (sorted[Math.ceil(middle) - 1]! + sorted[Math.floor(middle)]!) / 2;
  return { median, min: sorted[0]!, max: sorted.at(-1)!, figures };
}

async function runBenchmark(name: string, { title, unit, targets, contestants }: Benchmark, runs: number) {
  const say = (line: string) => process.stderr.write(`${line}\n`);
  say(`${name}: ${title}`);
  await using resources = new AsyncDisposableStack();
  const runners = await contestants(resources);
  const samples: Record<string, number[]> = {};
  for (let run = 1; run <= runs; run++) {
    for (const contestant of runners) {
      for (const [what, figure] of Object.entries(await contestant())) {
        samples[what] = [...(samples[what] ?? []), figure];
        say(`  ${run}/${runs} ${what}: ${figure.toFixed(2)} ${unit}`);
      }
    }
  }
  const results = Object.fromEntries(Object.entries(samples).map(([what, figures]) => [what, summarize(figures)]));
  const verdicts = targets.map(({ of, over, atMost, atLeast }) => {
    const value = results[of]!.median / (over === undefined ? 1 : results[over]!.median);
    return {
      what: over === undefined ? of : `${of} / ${over}`,
      value,
      atMost,
      atLeast,
      reached: value <= (atMost ?? value) && value >= (atLeast ?? value),
    };
  });
  return { name, title, unit, results, verdicts };
}

function render({ title, unit, results, verdicts }: Awaited<ReturnType<typeof runBenchmark>>): string {
  const rows = Object.entries(results).map(([what, { median, min, max }]) => {
    const range = `${min.toFixed(2)} to ${max.toFixed(2)}`;
    return `  ${what.padEnd(46)}${`${median.toFixed(2)} ${unit}`.padEnd(14)}${range}`;
  });
  const verdictLines = verdicts.map(
    ({ what, value, atMost, atLeast, reached }) =>
      `  ${what}: ${value.toFixed(2)}, target ${atLeast ? `at least ${atLeast}` : `at most ${atMost}`}: ${reached ? "reached" : "NOT REACHED"}`,
  );
  return [title, ...rows, ...verdictLines].join("\n");
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    runs: { type: "string" },
    size: { type: "string" },
    json: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const usageText = `usage: npm run bench -- ${Object.keys(benchmarks).join("|")} … [--size 20GB] [--runs 7] [--json]\n`;
if (values.help) {
  process.stdout.write(usageText);
  process.exit(0);
}
const { size, runs = size ? "1" : "7" } = values;
const hasWork = size === undefined ? positionals.length > 0 : /^[1-9]\d*GB$/.test(size);
const unknown = positionals.filter((name) => !(name in benchmarks));
if (!hasWork || unknown.length > 0 || !/^[1-9]\d*$/.test(runs)) {
  process.stderr.write(usageText);
  process.exit(1);
}
// Exit on a signal; the test clusters' own guards then remove what is left.
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.on(signal, () => {
    process.stderr.write(`cancelled by ${signal}\n`);
    process.exit(130);
  });
}
await prepare({ pulumi: true, docker: "install", baseImage: true });
const machine = {
  startedAt: new Date().toISOString(),
  processor: `${availableParallelism()} × ${cpus()[0]?.model}`,
  kernel: release(),
  docker: (await engineAt().version()).Version,
  loadBefore: loadavg()[0]!,
};
const reports = [];
for (const name of positionals) reports.push(await runBenchmark(name, benchmarks[name]!, Number(runs)));
if (size) reports.push(await runBenchmark("size", sizeBenchmark(Number.parseInt(size, 10) * 1e9), Number(runs)));
const text = JSON.stringify({ machine, runs: Number(runs), reports }, null, 2);
const folder = join(import.meta.dirname, "results");
mkdirSync(folder, { recursive: true });
writeFileSync(join(folder, `${machine.startedAt.replaceAll(":", "-")}.json`), `${text}\n`);
const heading = `Medians of ${runs} alternating runs; ${machine.processor}, load ${machine.loadBefore.toFixed(1)} before`;
process.stdout.write(`${values.json ? text : [heading, ...reports.map(render)].join("\n\n")}\n`);
