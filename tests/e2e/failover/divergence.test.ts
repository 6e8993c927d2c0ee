import Docker from "dockerode";
import { expect, test } from "vitest";
import { internalHostName } from "../../../src/model/paths.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { awaitPrimary, awaitStandby, other, two } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** An old primary or a standby rejoins with WAL that the new primary lacks, or lacks WAL itself. */

const divergedCopies = async (cluster: TestCluster, node: string) =>
  (await cluster.shell(node, "ls /var/lib/postgresql")).split("\n").filter((name) => name.startsWith("diverged-"));

test("a forced failover in mode quorum erases no acknowledged commit", async () => {
  await using cluster = await startCluster("quorum");
  const primary = await cluster.primary();
  const [behind, synchronous] = ["pg-1", "pg-2", "pg-3"].filter((name) => name !== primary) as [string, string];
  await cluster.container(behind).handle.stop();
  // Once commits wait only for the other standby, clients get acknowledgements for rows that the stopped one lacks.
  const isExcluded = async () => {
    const [row] = await cluster.sql<{ names: string }>(
      primary,
      "select current_setting('synchronous_standby_names') names",
    );
    return !row!.names.includes(behind) || undefined;
  };
  await until(isExcluded, { timeout: 60_000, onTimeout: () => new Error(`commits still wait for ${behind}`) });
  await cluster.sql(primary, "select pg_sleep(2)"); // the rows are younger than that setting
  await cluster.sql(primary, "create table money as select generate_series(1, 5000) as id", "app");
  await Promise.all([primary, synchronous].map((name) => cluster.container(name).handle.kill()));
  await cluster.container(behind).handle.start();
  const forced = async () => (await cluster.try("failover", "--allow-data-loss")).exitCode === 0 || undefined;
  await until(forced, { timeout: 60_000, onTimeout: () => new Error("the failover is refused") });
  expect(await awaitPrimary(cluster)).toBe(behind);
  for (const name of [primary, synchronous]) {
    await cluster.container(name).handle.start();
    await awaitStandby(cluster, name);
    expect(await divergedCopies(cluster, name)).toHaveLength(1);
  }
});

test("a partitioned primary in mode quorum keeps no data aside for unacknowledged commits", async () => {
  await using cluster = await startCluster("quorum");
  const primary = await cluster.primary();
  const network = new Docker().getNetwork(cluster.name);
  const container = cluster.container(primary).name;
  await cluster.sql(primary, "select pg_sleep(2)"); // the last commit is younger than the synchronous setting
  await network.disconnect({ Container: container });
  const acknowledged = cluster.sql(primary, "create table unknown (id int)", "app").then(
    () => true,
    () => false,
  );
  const replaced = async () => (await cluster.primary().catch(() => primary)) !== primary || undefined;
  await until(replaced, { timeout: 90_000, onTimeout: () => new Error("no standby is promoted") });
  expect(await acknowledged).toBe(false);
  await network.connect({ Container: container, EndpointConfig: { Aliases: [internalHostName(primary)] } });
  await awaitStandby(cluster, primary);
  expect(await divergedCopies(cluster, primary)).toEqual([]);
});

test("a crashed standby with more WAL than the new primary rejoins, and serves no reads until then", async () => {
  await using cluster = await startCluster("async");
  const primary = await cluster.primary();
  const [behind, ahead] = ["pg-1", "pg-2", "pg-3"].filter((name) => name !== primary) as [string, string];
  await cluster.sql(primary, "create table seen (id int)", "app");
  await awaitStandby(cluster, behind);
  const network = new Docker().getNetwork(cluster.name);
  const container = cluster.container(behind).name;
  await network.disconnect({ Container: container });
  // Otherwise TCP could deliver the rows after the reconnect.
  const senders = `select pg_terminate_backend(pid, 10000) from pg_stat_replication where application_name = '${behind}'`;
  await cluster.sql(primary, senders);
  await cluster.sql(primary, "insert into seen select generate_series(1, 5)", "app");
  const arrived = async () => (await cluster.sql(ahead, "select from seen", "app")).length === 5 || undefined;
  await until(arrived, { timeout: 30_000, onTimeout: () => new Error("the rows do not arrive") });
  await Promise.all([primary, ahead].map((name) => cluster.container(name).handle.kill()));
  await network.connect({ Container: container, EndpointConfig: { Aliases: [internalHostName(behind)] } });
  expect(await awaitPrimary(cluster)).toBe(behind);
  expect(await cluster.sql(behind, "select from seen", "app")).toEqual([]);
  await cluster.container(ahead).handle.start();
  await awaitStandby(cluster, ahead);
  expect(await cluster.sql(ahead, "select from seen", "app")).toEqual([]);
  expect(await divergedCopies(cluster, ahead)).toHaveLength(1);
});

test("an old primary with more WAL on an earlier timeline does not keep a standby from being promoted", async () => {
  await using cluster = await startCluster("async", { backups: { enabled: false } });
  const handle = (name: string) => cluster.container(name).handle;
  const oldPrimary = await cluster.primary();
  await handle(oldPrimary).kill();
  const next = await awaitPrimary(cluster);
  const standby = ["pg-1", "pg-2", "pg-3"].find((name) => name !== oldPrimary && name !== next)!;
  await cluster.sql(next, "create table after_failover as select 1 as id", "app");
  const rows = () => cluster.sql(standby, "table after_failover", "app");
  await expect.poll(rows, { timeout: 60_000 }).toEqual([{ id: 1 }]);
  for (const name of [standby, next]) await handle(name).kill();

  // Its crash recovery ends in the next WAL file, beyond the standby's position.
  await handle(oldPrimary).start();
  const position = "select from pg_is_in_recovery() standby where standby and pg_last_wal_replay_lsn() is not null";
  await expect.poll(() => cluster.sql(oldPrimary, position), { timeout: 60_000 }).toHaveLength(1);
  await handle(standby).start();
  expect(await awaitPrimary(cluster)).toBe(standby);
  await awaitStandby(cluster, oldPrimary);
  expect(await cluster.sql(oldPrimary, "table after_failover", "app")).toEqual([{ id: 1 }]);
});

test("a standby that is promoted manually in maintenance mode stays the primary, and the old primary rejoins", async () => {
  await using cluster = await startCluster("async", { ...two, backups: { enabled: false } });
  const oldPrimary = await cluster.primary();
  const next = other(oldPrimary);
  await cluster.shell(next, "patronictl pause --wait && pg_ctl promote -D /var/lib/postgresql/data");
  // A demotion would end this session. A node that does not stream is otherwise checked for diverged WAL after 3 s.
  await cluster.sql(next, "select pg_sleep(8)");
  await cluster.sql(next, "create table promoted as select 1 as id", "app");
  await cluster.shell(oldPrimary, "pg_ctl stop -D /var/lib/postgresql/data");
  const members = () => cluster.shell(next, "patronictl list");
  await expect.poll(members, { timeout: 60_000 }).toMatch(new RegExp(`${next} .* Leader`));
  await cluster.shell(next, "patronictl resume --wait");
  await awaitStandby(cluster, oldPrimary);
  const rows = () => cluster.sql(oldPrimary, "table promoted", "app");
  await expect.poll(rows, { timeout: 60_000 }).toEqual([{ id: 1 }]);
});

test("without backups, an old primary that has missed too much WAL is cloned, although it never accepts connections", async () => {
  await using cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    backups: { enabled: false },
    parameters: { max_slot_wal_keep_size: "64MB" },
  });
  const oldPrimary = await cluster.primary();
  const next = oldPrimary === "pg-1" ? "pg-2" : "pg-1";
  const soon = (what: string, holds: () => Promise<boolean>) =>
    until(async () => (await holds()) || undefined, {
      timeout: 120_000,
      interval: 500,
      onTimeout: () => new Error(`timed out waiting until ${what}`),
    });
  // The primary recycles the first WAL file that the node needs, and keeps the next: the node must not replay its own file instead.
  const rejoinWithoutWal = async () => {
    const [first] = await cluster.sql<{ name: string }>(next, "select pg_walfile_name(pg_current_wal_lsn()) as name");
    await soon(`${first!.name} is removed`, async () => {
      await cluster.sql(next, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");
      await cluster.sql(next, "checkpoint");
      return (await cluster.sql(next, `select from pg_ls_waldir() where name = '${first!.name}'`)).length === 0;
    });
    const streams = "select from pg_stat_replication where state = 'streaming' and replay_lsn is not null";
    await soon("no standby replicates", async () => (await cluster.sql(next, streams)).length === 0);
    const started = Date.now() / 1000;
    await cluster.container(oldPrimary).handle.start();
    await soon("the old primary replicates", async () => (await cluster.sql(next, streams)).length > 0);
    expect(await cluster.container(oldPrimary).logSince(started)).toContain("clone: ");
  };
  await cluster.container(oldPrimary).handle.kill();
  await soon("the standby is promoted", async () => (await cluster.primary().catch(() => oldPrimary)) === next);
  await rejoinWithoutWal();

  // A standby that lacks even the WAL file of its own checkpoint is cloned too.
  await awaitStandby(cluster, oldPrimary);
  await cluster.shell(
    oldPrimary,
    "find /var/lib/postgresql/data/pg_wal -regextype egrep -regex '.*/[0-9A-F]{24}' -delete",
  );
  await cluster.container(oldPrimary).handle.kill();
  await rejoinWithoutWal();
});
