import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { TestCluster } from "../../../support/cluster.ts";
import { provideDebian } from "../../../support/newerDebian.ts";
import { MarkedCluster, schemas } from "./markedCluster.ts";

describe("no role's code gets further rights in an upgrade from PostgreSQL 17 to 18", () => {
  let marked: MarkedCluster;
  let cluster: TestCluster;

  beforeAll(async () => {
    await provideDebian(18);
    marked = await MarkedCluster.start(17, { mode: "async", nodes: [{ name: "pg-1" }] });
    cluster = marked.cluster;
    // An upgrade refuses triggers that fire for replicated rows.
    for (const [role, schema] of Object.entries(schemas))
      await marked.runAs(
        role,
        ...["items", "keyless", "unlogged"].map((table) => `alter table ${schema}.${table} enable trigger user`),
      );
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  test("through a schema of the upgrade's name", async () => {
    await marked.runAs(
      "app",
      `create schema postgres_cluster_upgrade;
       create view postgres_cluster_upgrade.tables as select null::regclass as relation where mark('internal name') = 0`,
    );
    const { stdout, stderr } = await cluster.try("upgrade", "--to", "18");
    await marked.runAs("app", "drop schema postgres_cluster_upgrade cascade");
    expect(stdout + stderr).toContain("postgres_cluster_upgrade in the database app, which belongs to app");
  });

  test("in the rehearsal and the copy", async () => {
    await cluster.run("upgrade", "--to", "18");
    await marked.expectOnlyOwnRights("generated column", "check", "index", "statistics", "cast");
    for (const { name } of cluster.plan.nodes) await marked.expectDefiners(name, "app", ["send_change"]);
  });

  test("through the queue", async () => {
    for (const row of ["statements (sql) values ('select 1')", "identified values ('pg_class', 'default')"])
      await expect(marked.runAs("writer", `insert into postgres_cluster_upgrade.${row}`)).rejects.toThrow(
        "only the role postgres",
      );
  });

  test.for(["--finish", "--back"])("in DDL replication, and in %s", async (flag) => {
    await marked.migrate();
    await cluster.run("upgrade", flag).finally(() => marked.expectOnlyOwnRights("index", "domain", "partition key"));
  });
});
