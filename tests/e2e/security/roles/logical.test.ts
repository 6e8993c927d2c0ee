import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { TestCluster } from "../../../support/cluster.ts";
import { freePorts } from "../../../support/cluster.ts";
import { MarkedCluster, versionsOr } from "./markedCluster.ts";

describe.each(versionsOr(17))("no role's code gets further rights in mode logical (PostgreSQL %i)", (postgres) => {
  let marked: MarkedCluster;
  let cluster: TestCluster;
  let port: number;
  const withSubscribers = (...subscribers: string[]) => ({
    nodes: [{ name: "pg-1" }, ...subscribers.map((name, index) => ({ name, port: port + index }))],
    publications: [{ name: "everything", allTables: true, subscribers }],
  });

  beforeAll(async () => {
    port = await freePorts();
    const config = { mode: "logical", publisher: "pg-1", backups: { enabled: false }, ...withSubscribers("pg-2") };
    marked = await MarkedCluster.start(postgres, config);
    cluster = marked.cluster;
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  test("in the cluster's functions", async () => {
    const capture = "create domain pg_temp.text as pg_catalog.text check (mark('temporary type') = 1)";
    await marked.runAs("app", capture, "select postgres_cluster.make_roles('{}')");
    for (const node of ["pg-1", "pg-2"])
      await marked.expectDefiners(node, "app", ["run_step", "send_change", "send_truncate"]);
  });

  test("in the value of a new column", async () => {
    await marked.runAs("app", "alter table items add added checked[] default '{1}'");
    const call = `select postgres_cluster.set_value('public.items', 'added', '{"{1}"}')`;
    await expect(marked.runAs("app", call)).rejects.toThrow("permission denied");
    const queue = `insert into postgres_cluster.statements (sql) values ($$${call}$$)`;
    await expect(marked.runAs("app", queue)).rejects.toThrow("only replication may queue");
  });

  test("through the queue", async () => {
    for (const statement of [
      "insert into postgres_cluster.statements (sql) values ('select 1')",
      "update postgres_cluster.statements set sql = 'select 1'",
      "insert into postgres_cluster.origin values ('other')",
    ])
      await expect(marked.runAs("writer", statement)).rejects.toThrow(/only the role \w+ may change/);
    await marked.runAs("writer", "grant truncate on items to writer"); // PostgreSQL only warns that nothing was granted
    expect(await cluster.sql("pg-1", "select from postgres_cluster.statements where sql ~ 'to writer'", "app")).toEqual(
      [],
    );
  });

  test("in DDL replication, `verify`, `status` and `sync-sequences`", async () => {
    await marked.migrate();
    for (const verb of ["verify", "status", "sync-sequences"]) await cluster.run(verb);
    await marked.expectOnlyOwnRights("index", "domain", "trigger", "partition key", "materialized view");
    const values = "select new_1_list, new_1_random from etl.items order by id";
    const copyOf = (node: string) =>
      cluster.container(node).run(["psql", "-Xq", "app", "-c", "set session authorization subscriber", "-c", values]);
    expect(await copyOf("pg-2")).toBe(await copyOf("pg-1"));
  });

  test("in a new subscriber, and in the repair of a missing table", async () => {
    await marked.runAs("app", "revoke connect on database app from public");
    await cluster.sql("pg-2", "drop table keyless", "app");
    cluster.configure(withSubscribers("pg-2", "pg-3"));
    await cluster.up();
    await cluster.sql("pg-3", "select postgres_cluster.copy_again('public.items', 'etl.parts', 'etl.keyless')", "app");
    await marked.expectOnlyOwnRights("generated column", "nested domain", "index predicate");
  });

  test("in a schema file and its dry run", async () => {
    const sql = `alter type mood add value 'glad';
      declare held cursor with hold for select mark('cursor' || random());
      insert into keyless values (null);
      alter table items add from_file checked[] default array[pg_backend_pid()]::checked[]`;
    writeFileSync(join(cluster.directory, "configs/schema/marked.sql"), sql);
    cluster.configure({ schema: ["schema/marked.sql"] });
    await cluster.up();
    await marked.expectOnlyOwnRights("trigger");
  });
});
