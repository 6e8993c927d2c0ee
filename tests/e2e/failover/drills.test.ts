import { setTimeout as delay } from "node:timers/promises";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { DrillResult } from "../../../src/operations/drill/drill.ts";
import type { ScenarioName } from "../../../src/operations/drill/scenarioNames.ts";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { awaitPrimary, awaitStandby } from "../../support/nodes.ts";
import { query } from "../../support/query.ts";
import { until } from "../../support/until.ts";

/** The scenarios of `drill`, and other failures of a primary or of etcd. */

/** Runs `drill`, whose clients and cluster must recover unaided. Throws unless it exits with `exitCode`. */
async function drill(scenario: ScenarioName, exitCode = 0): Promise<DrillResult> {
  const drilled = await cluster.try("drill", "--scenario", scenario, "--rate", "200", "--json");
  if (drilled.exitCode !== exitCode)
    throw new Error(`exit code ${drilled.exitCode}\n${drilled.stdout}${drilled.stderr}`);
  return JSON.parse(drilled.stdout);
}

const primaries = ({ account }: DrillResult) => account.leaders.map(({ node }) => node);

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test.for(["restart", "postmaster", "stop"] as const)("ending the primary by %s loses nothing", async (scenario) => {
  const { account } = await drill(scenario);
  expect(account.lost).toEqual([]);
});

test("a drill whose clients cannot connect stops them, and drops its table", async () => {
  const connectionString = await cluster.connectionString();
  const writersConnectionString = connectionString.replace("/app?", "/missing?");
  await expect(Witness.start({ connectionString, writersConnectionString, clients: 1 })).rejects.toThrow(
    /No row was acknowledged for 30 s/,
  );
  const tables = "select tablename from pg_tables where starts_with(tablename, 'postgres_cluster_witness_')";
  expect(await query(connectionString, tables)).toEqual([]);
});

test("a frozen primary gets no write after it resumes", async () => {
  const result = await drill("pause");
  const [oldPrimary, next, ...others] = primaries(result);
  expect(next).not.toBe(oldPrimary);
  expect(others).toEqual([]);
  expect(result.account).toMatchObject({ lost: [], secondPrimary: [] });
});

test.for(["arbiter", "full-house"] as const)("%s: the primary is unchanged, and writes continue", async (scenario) => {
  const result = await drill(scenario);
  expect(primaries(result)).toHaveLength(1);
  // Less than the fault lasts.
  expect(result.account.longestGap.milliseconds).toBeLessThan(8_000);
});

test("while etcd is down, a standby that answers a second late does not make the primary demote itself", async () => {
  const primary = await cluster.primary();
  const standby = cluster.plan.nodes.find(({ name }) => name !== primary)!.name;
  const since = Math.floor(Date.now() / 1000);
  const stall = "pid=$(pgrep -f [u]sr/local/bin/node); kill -STOP $pid; sleep 1; kill -CONT $pid";
  await cluster.container("arbiter").handle.stop();
  const failsafeRound = async () => {
    await cluster.shell(standby, stall);
    const log = await cluster.container(primary).logSince(since);
    expect(log).not.toMatch(/demot/i);
    return log.split(/Got response from .*failsafe: Accepted/).length > 8 || undefined;
  };
  const onTimeout = async () => new Error(await cluster.container(primary).logSince(since));
  await until(failsafeRound, { timeout: 120_000, interval: 0, onTimeout }).finally(() => cluster.up());
  expect(await cluster.primary()).toBe(primary);
});

test("a client that connects while the primary dies gets a response", async () => {
  const connectionString = await cluster.connectionString();
  const errors: string[] = [];
  const connect = async () => {
    const client = new pg.Client({ connectionString, connectionTimeoutMillis: 10_000 });
    client.on("error", () => {}); // closed by the server's end
    await client.connect().catch(({ message }) => errors.push(message));
    await client.end().catch(() => {});
  };
  for (let kill = 0; kill < 4; kill++) {
    const primary = cluster.container(await cluster.primary()).handle;
    const killed = primary.kill();
    const attempts = Array.from({ length: 60 }, (_, index) => delay(index * 15).then(connect));
    await Promise.all([killed, ...attempts]);
    await primary.start();
    await cluster.up();
  }
  expect(errors).not.toContain("timeout expired");
});

test("etcd loses all of its data: the primary is unchanged, and the next failover works", async () => {
  const primary = await cluster.primary();
  await cluster.shell("arbiter", "rm -rf /var/lib/etcd/data");
  await cluster.container("arbiter").handle.restart({ t: 0 });
  await cluster.up();
  expect(await cluster.primary()).toBe(primary);
  const { account } = await drill("kill");
  expect(account.lost).toEqual([]);
});

test("defaults under which a standby rejects every query stop neither a failover nor `up`", async () => {
  for (const name of ["pg-1", "pg-2", "pg-3"]) {
    await cluster.sql(name, "alter system set default_transaction_isolation = 'serializable'");
    await cluster.sql(name, "select pg_reload_conf()");
  }
  const primary = await cluster.primary();
  await cluster.container(primary).handle.kill();
  expect(await awaitPrimary(cluster)).not.toBe(primary);
  await cluster.container(primary).handle.start();
  await awaitStandby(cluster, primary);
  for (const name of ["pg-1", "pg-2", "pg-3"]) {
    await cluster.sql(name, "alter system reset default_transaction_isolation");
    await cluster.sql(name, "select pg_reload_conf()");
  }
  // `up` also reverts a manual change to Patroni's settings.
  await cluster.shell(primary, "patronictl edit-config --force --quiet -p work_mem=9MB");
  await cluster.up();
  expect(await cluster.sql(primary, "show work_mem")).toEqual([{ work_mem: "4MB" }]);
});

test("`up` recreates all node containers, although no node can become the primary without the others", async () => {
  if ((await cluster.primary()) !== "pg-3") await cluster.run("switchover", "--to", "pg-3");
  await cluster.sql("pg-3", "create table t as select 1 as id", "app");
  await Promise.all(["pg-1", "pg-2", "pg-3"].map((name) => cluster.container(name).handle.remove({ force: true })));
  await cluster.up();
  expect(await cluster.sql(await cluster.primary(), "select id from t", "app")).toEqual([{ id: 1 }]);
});

test("in mode async, rows that no standby had received are lost, counted, and kept aside", async () => {
  cluster.configure({ mode: "async" });
  await cluster.up();
  const result = await drill("kill-lagging", 1);
  const { ok, wholeAt, account, keptAside } = result;
  expect(ok).toBe(false);
  expect(wholeAt).not.toBeNull();
  expect(account.lost.length).toBeGreaterThan(10);
  const log = await cluster.container(primaries(result)[0]!).logTail(300);
  expect(keptAside, log).not.toBeNull();
  expect(keptAside!.transactions).toBeGreaterThanOrEqual(account.lost.length);
});
