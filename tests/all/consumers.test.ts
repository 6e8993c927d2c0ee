import pg from "pg";
import { expect, test } from "vitest";
import { readMeasures } from "../../src/health/measures.ts";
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

test("a consumer acknowledges no commit, and one that takes all WAL senders is named", async () => {
  await using cluster = await startCluster("quorum", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    roles: [{ name: "cdc", access: "replicate" }],
    parameters: { max_wal_senders: 6 },
  });
  const primary = await cluster.primary();
  const other = primary === "pg-1" ? "pg-2" : "pg-1";
  const standby = cluster.container(other).handle;
  const awaitRow = (query: string) =>
    expect.poll(() => cluster.sql(primary, query), { timeout: 60_000, interval: 500 }).toHaveLength(1);

  await cluster.shell(primary, "pg_recvlogical -d app -S own --create-slot");
  await cluster.shell(primary, "pg_recvlogical -d app -S own --start -s 1 -F 1 -f - &> /dev/null &");
  await standby.stop();
  const written = cluster.sql(primary, "create table orders (id int)", "app");
  await awaitRow(`select where current_setting('synchronous_standby_names') !~ '^ANY 1 \\("pg-."\\)$'`);
  await awaitRow("select from pg_stat_replication where sync_state = 'async' and flush_lsn = pg_current_wal_lsn()");
  await awaitRow("select from pg_stat_activity where wait_event = 'SyncRep'");
  await standby.start();
  await written;

  const { cdc } = JSON.parse(await cluster.pulumi("stack", "output", "connectionStrings", "--show-secrets", "--json"));
  const connectionString = `${cdc}&replication=database&application_name=${other}`;
  const left = Array.from({ length: 4 }, () => new pg.Client({ connectionString }));
  try {
    await Promise.all(left.map((client) => client.connect()));
    await expect
      .poll(async () => (await cluster.try("status")).stdout, { timeout: 60_000, interval: 1_000 })
      .toMatch(/degraded.*100 % of `max_wal_senders` are in use, and cdc has several/s);
    // Whatever they call themselves, they are no standbys.
    const measures = (await readMeasures(cluster.plan))[primary]!;
    expect(measures.filter(({ name }) => name === "replication_lag_bytes")).toHaveLength(1);
  } finally {
    await Promise.all(left.map((client) => client.end()));
  }
});
