import { expect, test } from "vitest";
import { until } from "../../src/place/until.ts";
import { startCluster } from "../integration/support/cluster.ts";

test("a consumer that is away keeps its slot, though a former primary without a copy of it could lead", async () => {
  await using cluster = await startCluster("quorum", { slots: [{ name: "nightly", plugin: "test_decoding" }] });
  const nodes = cluster.plan.nodes.map(({ name }) => name);
  const eventually = <T>(what: string, look: () => Promise<T | undefined>) =>
    until(() => look().catch(() => undefined), { timeout: 120_000, onTimeout: () => new Error(`never: ${what}`) });
  const kill = async (node: string) => {
    await cluster.container(node).handle.kill();
    return eventually("another node leads", () => cluster.primary(nodes.filter((each) => each !== node)));
  };

  const first = await cluster.primary();
  await cluster.sql(first, "create table orders (id int); insert into orders values (1)", "app");
  const second = await kill(first);
  await cluster.container(first).handle.start();
  await eventually("commits wait for both standbys", async () => {
    const waitedFor = await cluster.sql(second, "select from pg_stat_replication where sync_state = 'quorum'");
    return waitedFor.length === 2 || undefined;
  });
  expect(await cluster.sql(first, "select from pg_replication_slots where synced and not temporary")).toEqual([]);

  const third = nodes.find((each) => each !== first && each !== second)!;
  await cluster.sql(second, "insert into orders values (2)", "app");
  await eventually("both standbys have all", async () => {
    const behind = "select from pg_stat_replication where replay_lsn < pg_current_wal_lsn()";
    return (await cluster.sql(second, behind)).length === 0 || undefined;
  });
  expect(await kill(second)).toBe(third);
  // Not merely because it was faster.
  expect(await cluster.container(first).logTail(200)).toContain(
    `${third} has equally tolerable WAL position and priority 2`,
  );

  const changes = "select data from pg_logical_slot_get_changes('nightly', null, null) where data like '%INSERT%'";
  expect(await cluster.sql(third, changes, "app")).toEqual(
    [1, 2].map((id) => ({ data: `table public.orders: INSERT: id[integer]:${id}` })),
  );
});
