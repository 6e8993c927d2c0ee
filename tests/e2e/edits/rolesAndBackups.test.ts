import { afterAll, beforeAll, expect, test } from "vitest";
import type { CommandResult } from "../../support/cluster.ts";
import { TestCluster } from "../../support/cluster.ts";

let cluster: TestCluster;
let firstUp: CommandResult;

beforeAll(async () => {
  const roles = [{ name: "svc", access: "write", connectionLimit: 3 }];
  cluster = await TestCluster.create({ mode: "async", nodes: [{ name: "a" }], roles, slots: [{ name: "s1" }] });
  firstUp = await cluster.up();
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("the first `up` shows that WAL reaches the repository, also from a node whose name is one letter", async () => {
  expect(firstUp.stdout).toContain("new WAL has reached the repository");
  expect(firstUp.stdout + firstUp.stderr).not.toMatch(/error|fatal|unable to/i);
  expect(await cluster.shell("backup", "find /var/lib/pgbackrest/repository/archive -name '0000*-*'")).not.toBe("");
});

test("revoked grants of the cluster's own roles are reported and repaired", async () => {
  await cluster.sql(
    "a",
    "revoke pg_monitor from monitor; revoke execute on function pg_create_restore_point from backup",
  );
  const { exitCode, stdout } = await cluster.try("status");
  expect([exitCode, stdout]).toEqual([
    1,
    expect.stringMatching(/grant pg_monitor to monitor.*pg_create_restore_point/s),
  ]);
  await cluster.up();
  expect(await cluster.sql("a", "select pg_has_role('monitor', 'pg_monitor', 'usage') as has")).toEqual([
    { has: true },
  ]);
  await cluster.run("backup");
});

test("a role that becomes an owner keeps only its manual grants, and a removed slot takes its publication with it", async () => {
  await cluster.sql(
    "a",
    "create table orders (); create table shared (); create role team; grant select on shared to team; grant team to svc",
    "app",
  );
  cluster.configure({ roles: undefined, databases: [{ name: "svc" }], slots: [{ name: "s1", remove: true }] });
  expect((await cluster.up()).stderr).toContain("the role loses the access that its entry gave it");
  const rights = `select has_table_privilege(oid, 'orders', 'select, insert') as orders, has_table_privilege(oid, 'shared', 'select') as shared,
    rolcreatedb, rolconnlimit from pg_roles where rolname = 'svc'`;
  expect(await cluster.sql("a", rights, "app")).toEqual([
    { orders: false, shared: true, rolcreatedb: true, rolconnlimit: -1 },
  ]);
  expect(await cluster.sql("a", "table pg_publication", "app")).toEqual([]);
});

test("`up` fails if new WAL cannot reach the repository", async () => {
  const folders = "find /var/lib/pgbackrest/repository/archive -type d -name '0000*'";
  await cluster.shell("backup", `chmod u-w $(${folders})`);
  cluster.configure({ parameters: { work_mem: "8MB" } });
  const { exitCode, stdout } = await cluster.try("up", "--yes");
  expect(stdout).toMatch(/FAIL .*no backup can be taken .*was not archived/s);
  expect(exitCode).not.toBe(0);
  await cluster.shell("backup", `chmod u+w $(${folders})`);
  await cluster.up();
});
