import { expect, test } from "vitest";
import { checkOut } from "../../support/checkOut.ts";
import { TestCluster } from "../../support/cluster.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { query } from "../../support/query.ts";

test("an upgrade that b5db8c5b began gets the guard of its queue from `up`, and cuts over and back without a new copy", async () => {
  await provideDebian(18);
  await using cluster = await TestCluster.create({
    mode: "async",
    nodes: [{ name: "pg-1" }],
    roles: [{ name: "writer", access: "write" }],
  });
  checkOut(cluster, "b5db8c5b");
  await cluster.up();
  const url = (await cluster.run("url")).stdout.trim();
  await query(url, "create table kept (id int primary key)");
  await cluster.run("upgrade", "--to", "18", "--no-rehearsal");

  checkOut(cluster);
  await cluster.up();
  await query(url, "create unlogged table cache as select 1 as id");
  const queue = "set role writer; insert into postgres_cluster_upgrade.statements (sql) values ('select 1')";
  await expect(cluster.sql("pg-1", queue, "app")).rejects.toThrow("only the role postgres");
  for (const [flag, version] of [
    ["--finish", 18],
    ["--back", 17],
  ] as const) {
    await query(url, `insert into kept values (${version}); create table for_${version} as table kept`);
    await cluster.run("upgrade", flag);
    const found = `select left(current_setting('server_version'), 2)::int as version from for_${version} f, cache where f.id = ${version}`;
    expect(await query(url, found)).toEqual([{ version }]);
  }
  await cluster.run("upgrade", "--abandon");
  expect(
    await cluster.sql("pg-1", "select rolname from pg_roles where rolname ~ '^postgres_cluster_(as_|copy|upgrade)'"),
  ).toEqual([]);
});
