import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { stackConfigPath } from "../../../src/model/clusterSpec.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { startCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** The job appends to this file, which stands for a side effect such as sending mail. */
const mails = "/run/postgresql/mails";

test("jobs and subscriptions belong to the original: no restored copy runs them until an operator enables them", async () => {
  await using cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }],
    databases: [{ name: "app", extensions: ["pg_cron"] }],
  });
  const copy = `${cluster.name}-back`;
  const send = `copy (select now()) to program 'cat >> ${mails}'`;
  await cluster.sql("pg-1", `select cron.schedule('mail', '1 second', $$${send}$$)`, "app");
  await cluster.sql("pg-1", "create database source");
  await cluster.sql(
    "pg-1",
    "create table public.t (id int primary key); create publication p for table public.t",
    "source",
  );
  await cluster.sql("pg-1", "select pg_create_logical_replication_slot('s', 'pgoutput')", "source");
  await cluster.sql("pg-1", "create table public.t (id int primary key)", "app");
  const subscribe = "create subscription s connection 'dbname=source' publication p with (create_slot = false)";
  await cluster.sql("pg-1", subscribe, "app");

  const sent = (name: string) =>
    new Container(name).exec(["cat", mails]).then(({ stdout }) => stdout.split("\n").length - 1);
  const awaitMail = async (name: string) => {
    const before = await sent(name);
    await until(async () => (await sent(name)) > before || undefined, {
      timeout: 60_000,
      onTimeout: () => new Error(`${name}: the job does not run`),
    });
  };
  await awaitMail(`${cluster.name}-pg-1`);
  await cluster.run("backup");
  expect(await sent(`${cluster.name}-backup`)).toBe(0);

  const { stderr } = await cluster.run("restore", "--as", copy);
  expect(stderr).toMatch(/jobs are disabled until you remove `cron.launch_active_jobs` from its stack file/);
  const inCopy = async (statement: string) =>
    (await withConnection(new Container(`${copy}-pg-1`), (client) => client.query(statement), "app")).rows;
  expect(await inCopy("select jobname from cron.job")).toEqual([{ jobname: "mail" }]);
  expect(await inCopy("select subname from pg_subscription")).toEqual([]);
  await inCopy("select pg_sleep(3)"); // the job would run each second
  expect(await sent(`${copy}-pg-1`)).toBe(0);

  const file = join(cluster.directory, stackConfigPath(copy));
  writeFileSync(file, readFileSync(file, "utf8").replace(/.*cron\.launch_active_jobs.*\n/, ""));
  await cluster.run("up", "--stack", copy, "--yes");
  await awaitMail(`${copy}-pg-1`);
  await awaitMail(`${cluster.name}-pg-1`);
  await cluster.run("destroy", "--stack", copy, "--yes", "--delete-data");

  // A database that is restored in the original keeps its jobs, although pg_cron is tied to the database's name.
  await cluster.sql("pg-1", "drop subscription s", "app");
  await cluster.sql("pg-1", "select pg_create_restore_point('scheduled')");
  await cluster.sql("pg-1", "select cron.unschedule('mail')", "app");
  await cluster.run("restore", "--database", "app", "--to", "scheduled");
  await awaitMail(`${cluster.name}-pg-1`);
});
