import fc from "fast-check";
import { expect, test } from "vitest";
import { until } from "../../src/place/until.ts";
import { startCluster, type TestCluster } from "../integration/support/cluster.ts";

/**
 * What a year does to a cluster, in minutes: what one change of leader leaves behind shows only when WAL files are reused, some later.
 * SEED brings the same events; TRIALS says how many.
 */
const trials = { seed: Number(process.env.SEED ?? 1), numRuns: Number(process.env.TRIALS ?? 16) };
const patience = { timeout: 240_000, interval: 500 };
const nodes = ["pg-1", "pg-2", "pg-3"];

const crash = async (cluster: TestCluster, names: readonly string[]) => {
  await Promise.all(names.map((name) => cluster.container(name).handle.kill()));
  await Promise.all(names.map((name) => cluster.container(name).handle.start()));
};

const events = {
  switchover: (cluster) => cluster.run("switchover"),
  "the primary crashes": (cluster, primary) => crash(cluster, [primary]),
  "a standby crashes": (cluster, primary) => crash(cluster, [nodes.find((name) => name !== primary)!]),
  "all crash": (cluster) => crash(cluster, nodes),
} satisfies Record<string, (cluster: TestCluster, primary: string) => Promise<unknown>>;

/** Its primary, once both standbys take part in commits. */
function whole(cluster: TestCluster, after: string): Promise<string> {
  const follow = "select from pg_stat_replication where state = 'streaming' and sync_state = 'quorum'";
  const look = async () => {
    const primary = await cluster.primary();
    return (await cluster.sql(primary, follow)).length === 2 ? primary : undefined;
  };
  return until(() => look().catch(() => undefined), { ...patience, onTimeout: () => new Error(`not whole: ${after}`) });
}

test("after many changes of leader, each node has all rows, and so has a restore through all of that WAL", async () => {
  await using cluster = await startCluster("quorum");
  await cluster.sql(await cluster.primary(), "create table kept (id int primary key)", "app");
  await cluster.run("backup");
  const names = fc.constantFrom(...(Object.keys(events) as (keyof typeof events)[]));
  const life = fc.sample(fc.tuple(names, fc.integer({ min: 0, max: 6 })), trials);
  const past: string[] = [];
  let rows = 0;
  for (const [event, files] of life) {
    const primary = await whole(cluster, past.join(", "));
    for (let file = 1; file <= files; file++) {
      await cluster.sql(primary, `insert into kept values (${++rows})`, "app");
      await cluster.sql(primary, "select pg_switch_wal()");
      if (file % 3 === 0) for (const node of new Set([primary, ...nodes])) await cluster.sql(node, "checkpoint");
    }
    await cluster.sql(primary, `insert into kept values (${++rows})`, "app");
    await events[event](cluster, primary);
    past.push(event);
  }
  await whole(cluster, past.join(", "));
  const counts = () => Promise.all(nodes.map((node) => cluster.sql(node, "select count(*)::int from kept", "app")));
  await expect.poll(counts, patience).toEqual(nodes.map(() => [{ count: rows }]));
  await cluster.run("restore", "--in-place", "--yes");
  await expect.poll(counts, patience).toEqual(nodes.map(() => [{ count: rows }]));
});
