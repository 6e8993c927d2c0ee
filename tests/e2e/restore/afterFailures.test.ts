import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { eventually, faultOf, wal } from "../../support/backups.ts";
import { startCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** Restores after crashes, and after the loss of all data. */

const nodes = ["pg-1", "pg-2"];

test("the primary dies while it is backed up, and every moment before and after can be restored", async () => {
  await using cluster = await startCluster("quorum", two);
  const primary = await cluster.primary();
  await cluster.sql(primary, "create table t as select g, md5(g::text) from generate_series(1, 1000000) g", "app");
  let beforeDrop = "";
  const dropAndDie = async () => {
    beforeDrop = (await cluster.sql(primary, "select clock_timestamp()::text as now"))[0]!.now;
    await cluster.sql(primary, "drop table t; select pg_switch_wal()", "app");
    await cluster.container(primary).handle.kill();
  };
  await cluster.disturb("full backup\n", dropAndDie, "backup", "--full");
  await cluster.up();
  await cluster.run("backup");
  expect(await faultOf(cluster, "archive")).toBe(undefined);
  await cluster.run("restore", "--as", `${cluster.name}-back`, "--to", beforeDrop);
  const restored = new Container(`${cluster.name}-back-pg-1`);
  const { rows } = await withConnection(
    restored,
    (client) => client.query("select count(*)::int as rows from public.t"),
    "app",
  );
  expect(rows).toEqual([{ rows: 1_000_000 }]);
});

test("all data is gone, from a running cluster or after `destroy`: `up` creates no empty database, and a restore recovers the data", async () => {
  await using cluster = await startCluster("async", two);
  const refusal = async () => {
    const { exitCode, stdout, stderr } = await cluster.try("up", "--yes");
    expect(exitCode).toBe(1);
    return stdout + stderr;
  };
  const removeData = () => Promise.all(nodes.map((node) => cluster.removeVolume(`${node}-data`)));
  const restoredRows = async () => {
    await cluster.run("restore", "--in-place", "--yes");
    return cluster.sql(await cluster.primary(), "select id from t", "app");
  };
  await cluster.sql(await cluster.primary(), "create table t as select 1 as id", "app");
  await cluster.run("backup");

  await cluster.run("destroy", "--yes");
  await removeData();
  expect(await refusal()).toMatch(/The data of pg-1, pg-2 is gone.+To restore it: .+ --in-place/s);
  expect(await restoredRows()).toEqual([{ id: 1 }]);
  expect(await faultOf(cluster, "backup")).toBe(undefined);

  await Promise.all(nodes.map((node) => cluster.container(node).handle.remove({ force: true })));
  await removeData();
  expect(await refusal()).toContain("The data of pg-1, pg-2 is gone");
  expect(await restoredRows()).toEqual([{ id: 1 }]);
});

/** Damage from a change of primary shows only much later, when PostgreSQL recycles its WAL files and then needs them all. */
test("WAL files of earlier timelines are recycled, and then all nodes crash: no row is missing, also after a restore", async () => {
  await using cluster = await startCluster("quorum", {
    nodes: nodes.map((name) => ({ name })),
    parameters: { min_wal_size: "1GB", max_wal_size: "2GB" },
  });
  let rows = 0;
  const fillFile = async () => {
    const primary = await cluster.primary();
    await cluster.sql(primary, `insert into kept values (${++rows})`, "app");
    await cluster.sql(primary, "select pg_switch_wal()");
  };
  await cluster.sql(await cluster.primary(), "create table kept (id int primary key)", "app");
  await cluster.run("backup");
  for (const _ of nodes) await cluster.run("switchover");

  const reused = async () => {
    await fillFile();
    for (const node of nodes) await cluster.sql(node, "checkpoint");
    const files = await Promise.all(nodes.map((node) => cluster.shell(node, `ls ${wal}`)));
    return files.every((each) => !each.includes(".partial")) || undefined;
  };
  await until(reused, {
    ...eventually,
    interval: 5000,
    onTimeout: () => new Error("the WAL files of earlier timelines are not recycled"),
  });
  const files = await Promise.all(nodes.map((node) => cluster.shell(node, `ls ${wal} | grep -cE '^[0-9A-F]{24}$'`)));
  await cluster.container("backup").handle.stop();
  for (let left = Math.max(...files.map(Number)); left > 0; left--) await fillFile();
  await Promise.all(nodes.map((node) => cluster.container(node).handle.kill()));
  await cluster.up();

  const counts = () => Promise.all(nodes.map((node) => cluster.sql(node, "select count(*)::int from kept", "app")));
  await expect.poll(counts, { timeout: 30_000 }).toEqual(nodes.map(() => [{ count: rows }]));
  await cluster.run("restore", "--in-place", "--yes");
  await expect.poll(counts, { timeout: 30_000 }).toEqual(nodes.map(() => [{ count: rows }]));
});
