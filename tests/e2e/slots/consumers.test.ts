import pg from "pg";
import { expect, test } from "vitest";
import { readMetrics } from "../../../src/observe/metrics.ts";
import { startCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

test("a disconnected CDC client keeps its slot, whichever node takes over", async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  await using cluster = await startCluster("async", { nodes, slots: [{ name: "nightly", plugin: "test_decoding" }] });
  const eventually = <T>(what: string, check: () => Promise<T | undefined>) =>
    until(() => check().catch(() => undefined), {
      timeout: 120_000,
      onTimeout: () => new Error(`timed out waiting until ${what}`),
    });
  const awaitCopy = (node: string) =>
    eventually(`${node} has a copy of the slot`, async () => {
      const copy = `select from pg_replication_slots
        where synced and not temporary and invalidation_reason is null and pg_is_in_recovery()`;
      return (await cluster.sql(node, copy))[0];
    }).catch(async (error) => {
      const slots = await cluster.sql(await cluster.primary(), "table pg_replication_slots");
      const log = await cluster.container(node).logTail(100);
      throw new Error(`${error.message}. The primary's slots: ${JSON.stringify(slots)}\n${log}`);
    });
  const expected: { data: string }[] = [];
  /** Writes a row, and makes the slot lag by a catalog change and a WAL file. Returns the primary. */
  const write = async () => {
    const [primary, id] = [await cluster.primary(), expected.length];
    for (const statement of [
      `create table t${id} (id int); insert into t${id} values (${id})`,
      `drop table t${id}`,
      "vacuum",
      "select pg_switch_wal()",
      "checkpoint",
    ]) {
      await cluster.sql(primary, statement, "app");
    }
    expected.push({ data: `table public.t${id}: INSERT: id[integer]:${id}` });
    const behind = "select from pg_stat_replication where replay_lsn < pg_current_wal_flush_lsn()";
    await eventually("all WAL is replayed", async () => (await cluster.sql(primary, behind)).length === 0 || undefined);
    return primary;
  };

  // The copy of a second slot begins with the first slot's catalog_xmin. Vacuum would not respect that value after a promotion.
  const first = await cluster.primary();
  const statements = [
    "select pg_current_xact_id()",
    "select pg_create_logical_replication_slot('later', 'test_decoding', failover => true)",
    "select pg_log_standby_snapshot(), pg_logical_emit_message(false, '', '', true)",
    "select pg_replication_slot_advance('later', pg_current_wal_flush_lsn())",
  ];
  await cluster.container(first).run(["psql", "-v", "ON_ERROR_STOP=1", "app"], statements.join(";\n"));
  const horizons = (node: string) =>
    cluster.sql(
      node,
      "select slot_name, catalog_xmin from pg_replication_slots where failover and not temporary order by 1",
    );
  const standby = nodes.find(({ name }) => name !== first)!.name;
  await expect.poll(() => horizons(standby), { timeout: 60_000 }).toEqual(await horizons(first));
  await cluster.sql(first, "select pg_drop_replication_slot('later')");
  await expect.poll(() => horizons(standby), { timeout: 60_000 }).toHaveLength(1);

  // In the second failover, the old primary is the only candidate.
  for (const _ of nodes) {
    const primary = await write();
    await cluster.container(primary).handle.kill();
    await eventually("another node is the primary", () => cluster.primary());
    await cluster.container(primary).handle.start();
    await awaitCopy(primary);
  }

  // A rolling update that begins with the primary makes each node the primary once.
  if ((await write()) !== "pg-1") await cluster.run("switchover", "--to", "pg-1");
  cluster.configure({ resources: { shmSize: "128MB" } });
  await cluster.up();

  // The base backup of a new node lacks the slot's WAL.
  await write();
  cluster.configure({ nodes: [...nodes, { name: "pg-3" }], baseBackup: { maxRate: "1GB" } });
  await cluster.up();
  await awaitCopy("pg-3");
  await cluster.run("switchover", "--to", "pg-3");

  const changes = "select data from pg_logical_slot_get_changes('nightly', null, null) where data like '%INSERT%'";
  expect(await cluster.sql("pg-3", changes, "app")).toEqual(expected);
});

test("a CDC client never acknowledges a commit, and `status` names one that takes all WAL senders", async () => {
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
  const cdcClients = Array.from({ length: 4 }, () => new pg.Client({ connectionString }));
  try {
    await Promise.all(cdcClients.map((client) => client.connect()));
    await expect
      .poll(async () => (await cluster.try("status")).stdout, { timeout: 60_000, interval: 1_000 })
      .toMatch(/degraded.*100 % of `max_wal_senders` are in use, and cdc has several/s);
    // CDC clients do not count as standbys, even with a standby's application_name.
    const metrics = (await readMetrics(cluster.plan))[primary]!;
    expect(metrics.filter(({ name }) => name === "replication_lag_bytes")).toHaveLength(1);
  } finally {
    await Promise.all(cdcClients.map((client) => client.end()));
  }
});
