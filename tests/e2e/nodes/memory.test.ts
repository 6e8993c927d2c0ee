import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { requestPatroni } from "../../../src/postgres/patroni.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

const greedy = "select count(*) from (select g, count(*) from generate_series(1, 12000000) g group by g) x";

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }],
    resources: { memory: "512MB" },
    backups: { enabled: false },
  });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("a query that exceeds the node's memory fails without a crash, and `status` names it", async () => {
  const state = () =>
    cluster.sql(
      "pg-1",
      "select pg_postmaster_start_time()::text as since, pid from pg_stat_activity where backend_type = 'checkpointer'",
    );
  const bounds =
    "for pid in $(pgrep -x postgres); do awk '/Max data size/ { print $4 }' /proc/$pid/limits; done | sort -u";
  const before = await state();
  const client = new pg.Client({ connectionString: await cluster.connectionString() });
  await client.connect();
  try {
    await client.query("set work_mem = '1GB'; set max_parallel_workers_per_gather = 0");
    for (const _ of [1, 2, 3]) await expect(client.query(greedy)).rejects.toMatchObject({ code: "53200" });
    expect((await client.query("select 1 as one")).rows).toEqual([{ one: 1 }]);
  } finally {
    await client.end();
  }
  expect(await state()).toEqual(before);
  const status = await cluster.run("status"); // exit code 0
  expect(status.stdout).toMatch(
    /Note crashes: pg-1: out of memory 3 times .*512MB of memory.*select count\(\*\) from \(select g/,
  );

  const [small] = (await cluster.shell("pg-1", bounds)).trim().split("\n").map(Number);
  cluster.configure({ resources: { memory: "1GB" } });
  await cluster.up();
  expect(await state()).toEqual(before); // nothing has restarted
  const [large, ...others] = (await cluster.shell("pg-1", bounds)).trim().split("\n").map(Number);
  expect(others).toEqual([]);
  expect(large! - small!).toBeCloseTo(0.9 * 2 ** 29, -6);
});

// With the cgroup version of this machine. The nightly workflow requires v2.
test("the kernel enforces the memory limit, and the metrics and `status` report its OOM kill", async () => {
  const metric = async (name: string) => {
    const { body } = (await requestPatroni(cluster.container("pg-1"), "GET", "/metrics"))!;
    return Number(new RegExp(`^\\w+_memory_${name}\\S* (.+)`, "m").exec(body)![1]);
  };
  const limit = cluster.plan.nodes[0]!.resources.memory;
  expect([await metric("limit_bytes"), await metric("kills_total")]).toEqual([limit, 0]);
  expect(await metric("used_bytes")).toSatisfy((bytes: number) => bytes > 2 ** 24 && bytes < limit);
  // Each session stays below the bound for one process.
  const hold = `select pg_sleep(60), length(text) from repeat('x', ${Math.round(limit * 0.3)}) text`;
  const results = await Promise.allSettled(
    [1, 2, 3, 4].map(() => cluster.sql("pg-1", `set work_mem = '1GB'; ${hold}`)),
  );
  expect(results.map(({ status }) => status)).not.toContain("fulfilled");
  expect(await metric("kills_total")).toBeGreaterThan(0);
  await expect
    .poll(async () => (await cluster.try("status")).stdout, { timeout: 60_000 })
    .toMatch(/crashes: pg-1: .*memory/);
});
