import { setTimeout as delay } from "node:timers/promises";
import { upgradeRole } from "../../src/cluster/config/patroni.ts";
import { catchUp, unsubscribe } from "../../src/features/upgrade/stream.ts";
import { type Account, Witness, type WitnessOptions } from "../../src/operations/drill/witness.ts";
import type { replicateDatabases } from "../../src/operations/upgrade/replicate.ts";
import { withPairs } from "../../src/operations/upgrade/steps.ts";
import { renderConninfo } from "../../src/replication/conninfo.ts";
import { createProgress } from "../../src/util/progress.ts";
import { checkOut } from "../../tests/support/checkOut.ts";
import { freePorts, TestCluster } from "../../tests/support/cluster.ts";
import { provideDebian } from "../../tests/support/newerDebian.ts";
import { leaderOf, outputOf, psql } from "../../tests/support/upgrading.ts";
import { lastRelease, measureSeconds, type Run } from "./run.ts";
import { insertShopRows, shopSchema } from "./subscriber.ts";

/** Starts two nodes on PostgreSQL 17, and two on 18 that replicate from them. */
async function startUpgrade(resources: AsyncDisposableStack, revision?: string): Promise<TestCluster> {
  await provideDebian(18);
  const config = { nodes: [{ name: "pg-1" }, { name: "pg-2" }], pooling: { port: await freePorts() } };
  const cluster = resources.use(await TestCluster.create({ mode: "quorum", ...config }));
  if (revision) checkOut(cluster, revision);
  await cluster.up();
  await cluster.run("upgrade", "--to", "18", "--no-rehearsal");
  return cluster;
}

const database = "app";
const stopReplication = ({ plan }: TestCluster) => withPairs(plan, ([pair]) => unsubscribe({ ...pair!, database }));

/** The part of `upgrade --to` that leads from an empty database to running replication, with the code of the cluster's checkout. */
async function copyDatabases({ plan, directory }: TestCluster): Promise<void> {
  const load = (file: string) => import(`${directory}/src/operations/upgrade/${file}`);
  const steps: { withPairs: typeof withPairs } = await load("steps.ts");
  const replicate: { replicateDatabases: typeof replicateDatabases } = await load("replicate.ts");
  await steps.withPairs(plan, ([pair]) => replicate.replicateDatabases(pair!, createProgress()));
}

/** Waits until earlier work is flushed to disk and its WAL is archived, on both sides. */
async function awaitIdle(cluster: TestCluster): Promise<void> {
  for (const side of ["clients", "followers"] as const) {
    const hasUnarchivedWal = "ls /var/lib/postgresql/data/pg_wal/archive_status | grep -q ready";
    await cluster.shell(
      await leaderOf(cluster, side),
      `psql -qc checkpoint; timeout 600 sh -c 'while ${hasUnarchivedWal}; do sleep 1; done'; sync`,
    );
  }
}

async function startFilledUpgrade(
  resources: AsyncDisposableStack,
  bytes: number,
  revision?: string,
): Promise<TestCluster> {
  const cluster = await startUpgrade(resources, revision);
  await stopReplication(cluster);
  await psql(cluster, shopSchema);
  while (Number(await psql(cluster, "select pg_database_size('app')")) < bytes)
    await psql(cluster, insertShopRows(80_000));
  await psql(cluster, "vacuum (analyze)");
  return cluster;
}

async function runUnderLoad(options: WitnessOptions, work: () => Promise<unknown>): Promise<Account> {
  await using witness = await Witness.start(options);
  await work();
  const account = await witness.stop();
  const errors = Object.keys(account.errors);
  if (!account.ok || errors.length > 0)
    throw new Error(`a row is lost, or a client got an error: ${errors.join("; ")}`);
  return account;
}

export async function pauseContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startUpgrade(resources);
  const clients = {
    connectionString: await outputOf(cluster, "pooledConnectionString"),
    pooled: true,
    clients: 50,
    rate: 500,
  };
  return ["--finish", "--back"].map((step) => async () => {
    const { longestGap } = await runUnderLoad(clients, () => cluster.run("upgrade", step));
    return { [step]: longestGap.milliseconds / 1000 };
  });
}

const manualScript = `set -o pipefail; psql -d "$0 dbname=postgres" -c 'create database hand'
pg_dump --format=custom --compress=0 --table='public.*' app | pg_restore -d "$0"`;

export async function copyContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startFilledUpgrade(resources, 1e9);
  const address = await withPairs(cluster.plan, async ([pair]) =>
    renderConninfo(pair!.to.conninfo("hand", upgradeRole)),
  );
  const released = await startFilledUpgrade(resources, 1e9, lastRelease);
  const contestant = (name: string, on: TestCluster, created: string, work: () => Promise<unknown>) => async () => {
    await Promise.all([cluster, released].map(awaitIdle));
    const elapsed = await measureSeconds(work);
    await stopReplication(on);
    await on.sql(await leaderOf(on, "followers"), `drop database ${created} with (force)`);
    return { [name]: elapsed };
  };
  const source = cluster.container(await leaderOf(cluster));
  return [
    contestant("npm run upgrade", cluster, database, () => copyDatabases(cluster)),
    contestant(lastRelease, released, database, () => copyDatabases(released)),
    contestant("pg_dump | pg_restore", cluster, "hand", () => source.run(["bash", "-ec", manualScript, address])),
  ];
}

export async function upgradeLatencyContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = await startFilledUpgrade(resources, 300e6);
  const clients = { connectionString: await cluster.connectionString(), clients: 8, rate: 500 };
  const latency = async (work: () => Promise<unknown>) => {
    await awaitIdle(cluster);
    return (await runUnderLoad(clients, work)).latency!.p99;
  };
  return [
    async () => {
      await stopReplication(cluster);
      return { "without an upgrade": await latency(() => delay(15_000)) };
    },
    async () => ({ "during the initial copy": await latency(() => copyDatabases(cluster)) }),
    async () => {
      await withPairs(cluster.plan, ([pair]) => catchUp({ ...pair!, database }, () => {}));
      return { "while replicating to 18": await latency(() => delay(15_000)) };
    },
  ];
}
