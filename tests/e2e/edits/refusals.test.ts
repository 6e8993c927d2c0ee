import { mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import pg from "pg";
import { expect, test } from "vitest";
import { freePorts, startCluster, TestCluster } from "../../support/cluster.ts";
import { LogicalStack } from "../../support/logical.ts";
import { follow } from "../../support/remedies.ts";
import { until } from "../../support/until.ts";

/** Edits that would interrupt work or lose data are announced or refused, and the printed remedies work. */

test("an index build that an edit interrupts is announced before, and reported as invalid afterwards", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
  const connectionString = await cluster.connectionString();
  const [writer, migration] = [new pg.Client({ connectionString }), new pg.Client({ connectionString })];
  for (const client of [writer, migration]) await client.on("error", () => {}).connect();
  await writer.query("create table users (mail text)");
  await writer.query("begin; insert into users values ('a')");
  const interrupted = expect(
    migration.query("create unique index concurrently mails on users (mail)"),
  ).rejects.toThrow();
  const begun = async () => (await cluster.sql("pg-1", "select from pg_class where relname = 'mails'", "app"))[0];
  await until(begun, { timeout: 30_000, onTimeout: () => new Error("the index build does not begin") });
  expect((await cluster.run("status")).stdout).not.toContain("invalid");

  await cluster.sql("pg-1", "alter system set shared_preload_libraries = 'pg_stat_statements,auto_explain'");
  await follow(cluster, (await cluster.try("preview")).stdout, "Reset the ALTER SYSTEM settings.*\n *");
  // A setting that is already in effect does not block `up`: the verification reports it.
  await cluster.sql("pg-1", "alter system set work_mem = '16MB'");
  cluster.configure({ parameters: { max_connections: 120, work_mem: "32MB" } });
  expect((await cluster.run("preview")).stdout).toContain("On pg-1, this edit interrupts an index build");
  const { stdout, stderr } = await cluster.try("up", "--yes");
  await interrupted;
  await follow(cluster, `${stdout}${stderr}`, "set by ALTER SYSTEM: work_mem = 16MB\n.*then ");
  await follow(cluster, (await cluster.run("status")).stdout, "are invalid.*: public.mails\n.*What to do: ");
  expect((await cluster.run("status")).stdout).not.toContain("invalid");
});

test("the preview of a stopped cluster does not say that `up` refuses an edit", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
  await cluster.container("pg-1").handle.stop();
  cluster.configure({ slots: [{ name: "cdc" }] });
  const { exitCode, stdout } = await cluster.try("preview");
  expect(stdout).toContain("not checked, because containers are stopped: pg-1");
  expect(stdout).not.toContain("refuses");
  expect(exitCode).toBe(1);
  await cluster.up();
  expect(await cluster.sql("pg-1", "select from pg_replication_slots where slot_name = 'cdc'")).toHaveLength(1);
});

test("lost data is never replaced by an empty database", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }] });
  await cluster.sql("pg-1", "create table orders as select 1 as id", "app");
  const rows = (database: string) => cluster.sql("pg-1", "select id from orders", database);

  cluster.configure({ database: "shop" });
  const preview = await cluster.try("preview");
  expect(preview.stdout, preview.stderr).toMatch(
    /`up` refuses this edit\n\n.*would find an empty database instead of their data/,
  );
  const renamed = await cluster.try("up", "--yes");
  expect(renamed.exitCode).toBe(1);
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow(
    "would find an empty database instead of their data",
  );
  await follow(cluster, renamed.stderr, "need the new connection string:\n +");
  await cluster.up();
  expect(await rows("shop")).toEqual([{ id: 1 }]);
  cluster.configure({ database: "store", databases: [{ name: "shop" }] });
  await cluster.up();
  expect(await rows("shop")).toEqual([{ id: 1 }]);

  // An operator prunes the volumes that `destroy` has kept.
  await cluster.run("destroy", "--yes");
  await Promise.all(["pg-1-data", "backups"].map((name) => cluster.removeVolume(name)));
  expect((await cluster.try("preview")).stdout).toMatch(/its data volumes are gone\n\nThe data of pg-1 is gone/);
  expect((await cluster.try("up", "--yes")).stderr).toContain("The data of pg-1 is gone");
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("The data of pg-1 is gone");
  await cluster.run("destroy", "--delete-data", "--yes");
  await cluster.up();
});

test("buffers that exceed the host's memory are refused alike by `preview`, `up` and plain Pulumi", async () => {
  await using cluster = await TestCluster.create({ mode: "async", tuning: "auto", resources: { memory: "1000GB" } });
  const refusal = /add up to 750GB, but the Docker host has \d+[MG]B/;
  await expect(cluster.run("preview")).rejects.toThrow(refusal);
  await expect(cluster.up()).rejects.toThrow(refusal);
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow(refusal);
  expect(await cluster.container("pg-1").inspect()).toBeUndefined();
});

test("a removed node that returns with another `storage` is refused until its old volume is gone", async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  await using cluster = await startCluster("async", { nodes, backups: { enabled: false } });
  cluster.configure({ nodes: [nodes[0]] });
  await cluster.up();
  const folder = mkdtempSync(join(cluster.directory, "disk-"));
  cluster.configure({ nodes: [nodes[0], { name: "pg-2", storage: { folder } }] });
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow(
    /an earlier pg-2.*Nothing was changed/s,
  );
  await cluster.paste(/docker volume rm .*/.exec((await cluster.try("preview")).stdout)![0]);
  await cluster.up();
  expect(readdirSync(folder)).toEqual([`${cluster.name}-pg-2-data`]);
  expect(await cluster.sql("pg-1", "select state from pg_stat_replication")).toEqual([{ state: "streaming" }]);
});

test("a removed standby and a removed subscriber cannot return in each other's role with their old volumes", async () => {
  await using stack = await LogicalStack.start({ standby: true });
  const { cluster } = stack;
  const remaining = [{ name: "pg-1" }, { name: "pg-4", follows: "pg-1" }];
  cluster.configure({ nodes: remaining });
  await cluster.up();
  cluster.configure({
    nodes: [...remaining, { name: "pg-2", follows: "pg-1" }, { name: "pg-3", port: await freePorts() }],
  });
  for (const earlier of ["pg-2, which was a subscriber", "pg-3, which was a member of the Patroni cluster pg-1"]) {
    const refusal = await stack.refused();
    expect(refusal).toContain(earlier);
    await cluster.paste(/docker volume rm .*/.exec(refusal)![0]);
  }
  await cluster.up();
  await stack.onPublisher("insert into users (name, email) values ('a', 'a')");
  for (const node of ["pg-2", "pg-3"])
    await expect
      .poll(() => cluster.sql(node, "select name from users", "app"), { timeout: 30_000 })
      .toEqual([{ name: "a" }]);
});
