import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Server } from "../../../../src/postgres/server.ts";
import { findStatementsView } from "../../../../src/postgres/statStatements.ts";
import { projectDir } from "../../../../src/util/project.ts";
import { freePorts, type TestCluster } from "../../../support/cluster.ts";
import { query } from "../../../support/query.ts";
import { MarkedCluster, readMarkers, versionsOr } from "./markedCluster.ts";

describe.each(versionsOr(18))("no role's code gets further rights (PostgreSQL %i)", (postgres) => {
  let marked: MarkedCluster;
  let cluster: TestCluster;

  beforeAll(async () => {
    const port = await freePorts();
    const services = {
      copies: { rules: "copies.yaml" },
      monitoring: { port },
      pooling: { port: await freePorts() },
      tuning: "auto",
    };
    marked = await MarkedCluster.start(postgres, { mode: "async", nodes: [{ name: "pg-1" }], ...services });
    cluster = marked.cluster;
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  test("in an `up` that adds an extension", async () => {
    cluster.configure({ databases: [{ name: "app", extensions: ["citext"] }] });
    await cluster.up();
    await marked.expectOnlyOwnRights();
  });

  test("and `verify` names an unknown superuser", async () => {
    await cluster.sql("pg-1", "create role hidden superuser");
    expect((await cluster.run("verify")).stdout).toContain("that the cluster did not create: hidden");
    await cluster.sql("pg-1", "drop role hidden");
  });

  test("in `status`, `verify`, `top`, the metrics, and a backup with its restore test", async () => {
    for (const verb of ["status", "verify", "top", "backup"]) await cluster.run(verb);
    expect((await fetch(`http://127.0.0.1:${cluster.spec.monitoring!.port}/metrics`)).status).toBe(200);
    await marked.expectOnlyOwnRights();
    await marked.expectDefiners("pg-1", "postgres", ["secret_of"]);
  });

  test("when an owner replaces the schema of pg_stat_statements between its lookup and its query", async () => {
    await marked.runAs("app", "create schema stats");
    await using server = new Server(cluster.container("pg-1"));
    await server.rows("create extension pg_stat_statements schema stats", "app");
    const read = (await findStatementsView(await server.client("app"), "pg_stat_statements"))!;
    const count = "select sum(calls)::int as calls from pg_stat_statements";
    expect((await read(count))[0]!.calls).toBeGreaterThan(0);
    await marked.runAs(
      "app",
      "alter schema stats rename to real; create schema stats create view pg_stat_statements as select 1 / 0 as calls",
    );
    await expect(read(count)).rejects.toMatchObject({ code: "42883" }); // undefined_function; the planner would have divided
    await server.rows("drop schema stats, real cascade", "app");
  });

  test("in a masked copy", async () => {
    await cluster.run("copy", "--rules");
    expect((await cluster.run("copy", "--refresh")).stderr).not.toContain("unpopulated");
    await marked.expectOnlyOwnRights("partition key");
  });

  test("in the restore of one database", async () => {
    const [{ now } = {}] = await cluster.sql("pg-1", "select now()::text");
    await marked.runAs("app", "insert into items (id) values (3)");
    await cluster.run("restore", "--database", "app", "--to", now, "--yes");
    await marked.expectOnlyOwnRights("check", "generated column", "index", "materialized view");
    expect(await query(await marked.urlOf("app"), "select from items")).toHaveLength(2);
    const [{ datname } = {}] = await cluster.sql(
      "pg-1",
      "select datname from pg_database where datname ~ '^app_until'",
    );
    await cluster.sql("pg-1", `drop database ${datname} with (force)`);
  });

  test("in an import", async () => {
    await marked.runAs("app", "create database source");
    const url = (await marked.urlOf("app")).replace("/app?", "/source?");
    await query(url, `${readMarkers("markers.sql", "app")}; alter table items no force row level security`);
    await cluster.run("import", "--from", url, "--into", "imported");
    await marked.expectOnlyOwnRights("check", "index");
  });

  test("in a restore into a new cluster, the manual's recipe for one table, and a restore in place", async () => {
    await cluster.run("restore", "--as", `${cluster.name}-b`, "--yes");
    await marked.runAs("app", "drop table keyless; alter table items no force row level security");
    const manual = readFileSync(join(projectDir, "docs/how-to/restore.md"), "utf8");
    const recipe = /^## One table$.*?^```sh\n(.*?)^```/ms.exec(manual)![1]!;
    const script = recipe
      .replace("recovered", `${cluster.name}-b`)
      .replace("quorum", cluster.name)
      .replace("customers", "public.keyless");
    await cluster.paste(`set -euo pipefail; ${script}`);
    await cluster.removeCopies();
    await marked.expectOnlyOwnRights();
    await cluster.run("restore", "--in-place", "--yes");
    await marked.expectOnlyOwnRights();
    expect(await query(await marked.urlOf("app"), "select from keyless")).toHaveLength(1);
  });
});
