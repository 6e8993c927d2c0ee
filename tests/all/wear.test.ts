import { expect, test } from "vitest";
import { until } from "../../src/place/until.ts";
import { startCluster } from "../integration/support/cluster.ts";

const wal = "/var/lib/postgresql/data/pg_wal";
const patience = { timeout: 240_000, interval: 1000 };
const nodes = ["pg-1", "pg-2"];

/** What a change of leader leaves behind shows only much later, when PostgreSQL reuses its files and then needs them all. */
test("WAL files of former timelines are reused, and then all nodes crash: no row is missing, nor in a restore", async () => {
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
  await until(reused, { ...patience, interval: 5000, onTimeout: () => new Error("former timelines' files stay") });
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
