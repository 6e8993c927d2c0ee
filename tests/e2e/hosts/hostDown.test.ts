import { afterAll, beforeAll, expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

/** Commands while the standby site's only host is down. The primary and the backups are on the other host. */
let sites: ClusterOnHosts;
let beforeInsert: string;
const sql = (statement: string) => sites.cluster.sql("pg-1", statement, "app");

beforeAll(async () => {
  sites = await ClusterOnHosts.start(2, 2, { mode: "async", backups: { host: "h1" } }, ["east", "west"]);
  await sql("create table orders as select 1 as id");
  await sites.cluster.run("backup");
  beforeInsert = (await sql("select now()"))[0]!.now.toISOString();
  await sql("insert into orders values (2)");
  sites.hosts.kill(2);
});
afterAll(() => sites?.[Symbol.asyncDispose]());

test("an in-place restore names the host before it begins, and the printed alternative works", async () => {
  const { exitCode, stderr } = await sites.cluster.try("restore", "--in-place", "--yes", "--to", beforeInsert);
  expect(stderr).toMatch(/^Host h2 is unreachable: .*Start h2, and run it again.*Nothing was changed/s);
  expect([exitCode, await sql("table orders")]).toEqual([1, [{ id: 1 }, { id: 2 }]]);
  await sites.cluster.paste(/restored now: (.*)/.exec(stderr)![1]!.replace("TIME", beforeInsert));
  expect(await sql("table orders")).toEqual([{ id: 1 }]);
});

test("`up` does not say that it has applied an edit that failed", async () => {
  sites.cluster.configure({ parameters: { timezone: "Nowhere/Land" } });
  expect((await sites.cluster.try("up", "--yes")).stderr).toContain("Not applied, or only in part");
});

test("`up` ends with what it has applied and postponed, and its last line finishes the work", async () => {
  const { cluster, hosts } = sites;
  cluster.configure({ parameters: { work_mem: "8MB" } });
  const { exitCode, stdout, stderr } = await cluster.try("up", "--yes");
  expect(stderr, stdout).toMatch(/Applied: the stack file, on host h1\.\n +Postponed: any change to .*pg-2/);
  expect(stdout).not.toContain("Outputs:");
  expect([exitCode, await sql("show work_mem")]).toEqual([1, [{ work_mem: "8MB" }]]);
  await hosts.boot(2);
  await cluster.paste(/When host h2 is back: (.*)\n$/.exec(stderr)![1]!);
  expect(await cluster.sql("pg-2", "show work_mem")).toEqual([{ work_mem: "8MB" }]);
});
