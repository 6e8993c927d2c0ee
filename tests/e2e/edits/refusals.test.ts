import pg from "pg";
import { expect, test } from "vitest";
import { startCluster } from "../../support/cluster.ts";
import { follow } from "../../support/remedies.ts";
import { until } from "../../support/until.ts";

/** Edits that would cut off work or data are announced or refused, and the printed remedies work. */

test("an index whose build an edit cuts off is named before, and afterwards", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
  const connectionString = await cluster.connectionString();
  const [writer, migration] = [new pg.Client({ connectionString }), new pg.Client({ connectionString })];
  for (const client of [writer, migration]) await client.on("error", () => {}).connect();
  await writer.query("create table users (mail text)");
  await writer.query("begin; insert into users values ('a')");
  const cutOff = expect(migration.query("create unique index concurrently mails on users (mail)")).rejects.toThrow();
  const begun = async () => (await cluster.sql("pg-1", "select from pg_class where relname = 'mails'", "app"))[0];
  await until(begun, { timeout: 30_000, onTimeout: () => new Error("the build does not begin") });
  expect((await cluster.run("status")).stdout).not.toContain("invalid");

  await cluster.sql("pg-1", "alter system set shared_preload_libraries = 'pg_stat_statements,auto_explain'");
  await follow(cluster, (await cluster.try("preview")).stdout, "Take it back.*\n *");
  // What is in force already holds nothing up: the proof names it.
  await cluster.sql("pg-1", "alter system set work_mem = '16MB'");
  cluster.configure({ parameters: { max_connections: 120, work_mem: "32MB" } });
  expect((await cluster.run("preview")).stdout).toContain("On pg-1, this edit cuts off the build of an index");
  const { stdout, stderr } = await cluster.try("up", "--yes");
  await cutOff;
  await follow(cluster, `${stdout}${stderr}`, "set by ALTER SYSTEM: work_mem = 16MB\n.*then ");
  await follow(cluster, (await cluster.run("status")).stdout, "are invalid.*: public.mails\n.*What to do: ");
  expect((await cluster.run("status")).stdout).not.toContain("invalid");
});

test("nobody gets an empty database in place of his data", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }] });
  await cluster.sql("pg-1", "create table orders as select 1 as id", "app");
  const rows = (database: string) => cluster.sql("pg-1", "select id from orders", database);

  cluster.configure({ database: "shop" });
  const said = await cluster.try("preview");
  expect(said.stdout, said.stderr).toMatch(/`up` refuses this edit\n\n.*cut off from their data/);
  const renamed = await cluster.try("up", "--yes");
  expect(renamed.exitCode).toBe(1);
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("cut off from their data");
  await follow(cluster, renamed.stderr, "need the new connection string:\n +");
  await cluster.up();
  expect(await rows("shop")).toEqual([{ id: 1 }]);
  cluster.configure({ database: "store", databases: [{ name: "shop" }] });
  await cluster.up();
  expect(await rows("shop")).toEqual([{ id: 1 }]);

  // Somebody has pruned the volumes after a `destroy`, which has kept them.
  await cluster.run("destroy", "--yes");
  await Promise.all(["pg-1-data", "backups"].map((name) => cluster.removeVolume(name)));
  expect((await cluster.try("preview")).stdout).toMatch(/its data volumes are gone\n\nThe data of pg-1 is gone/);
  expect((await cluster.try("up", "--yes")).stderr).toContain("The data of pg-1 is gone");
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("The data of pg-1 is gone");
  await cluster.run("destroy", "--delete-data", "--yes");
  await cluster.up();
});
