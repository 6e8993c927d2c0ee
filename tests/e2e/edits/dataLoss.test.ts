import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { onTerminal } from "../../support/terminal.ts";

/** What only the primary has is named before an `up` ends its container, and kept by every edit that does not. */
let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }], backups: { enabled: false } });
  await makeTable();
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const makeTable = async () =>
  cluster.sql(await cluster.primary(), "create unlogged table import as select generate_series(1, 1000) as id", "app");
const rows = async () => {
  const [row] = await cluster.sql<{ rows: number }>(
    await cluster.primary(),
    "select count(*)::int as rows from import",
    "app",
  );
  return row!.rows;
};

test("a restart of PostgreSQL keeps them, and nobody is asked", async () => {
  cluster.configure({ parameters: { max_connections: 120 } });
  expect((await cluster.run("preview")).stdout).not.toContain("public.import");
  await cluster.up();
  expect(await rows()).toBe(1000);
});

test("a trigger that turns every login away hides nothing", async () => {
  const leader = await cluster.primary();
  const body = "'begin raise exception ''not now''; end'";
  await cluster.sql(leader, `create function refuse() returns event_trigger language plpgsql as ${body}`, "app");
  await cluster.sql(leader, "create event trigger refuse on login execute function refuse()", "app");
  cluster.configure({ resources: { shmSize: "128MB" } });
  expect((await cluster.run("preview")).stdout).toMatch(/unlogged tables of app .*public\.import/);
  await cluster.sql(leader, "drop event trigger refuse", "app");
});

test("another container for the primary loses them: the preview says so, and up refuses or asks", async () => {
  cluster.configure({ resources: { shmSize: "128MB" } });
  const { stdout } = await cluster.run("preview");
  expect(stdout).toMatch(/not everything is kept; 2 nodes replaced one by one/);
  expect(stdout).toMatch(/pg-1: unlogged tables of app .*public\.import\n +! to keep them: npm run psql /);
  const refused = await cluster.try("up", "--yes");
  expect(refused.exitCode).toBe(1);
  expect(refused.stderr).toMatch(/public\.import[\s\S]*Nothing was changed.*--allow-data-loss/);
  const asked = onTerminal(cluster, "n", "up");
  expect(asked.stdout).toMatch(/public\.import[\s\S]*Go on\?/);
  expect(asked.status).toBe(1);
  expect(await rows()).toBe(1000);

  const [, keep] = /to keep them: (npm run psql .*)/.exec(refused.stderr)!;
  await cluster.paste(keep!);
  await cluster.up();
  expect(await rows()).toBe(1000);
});

test("a primary that is no longer declared hands over once its losses are accepted", async () => {
  const leader = await cluster.primary();
  const slot = "select pg_create_logical_replication_slot('cdc', 'test_decoding')";
  await cluster.sql(leader, slot, "app");
  // The node that stays gets another container, and for that time the one that leaves takes over again.
  cluster.configure({ nodes: [{ name: leader === "pg-1" ? "pg-2" : "pg-1" }], resources: { shmSize: "96MB" } });
  expect((await cluster.try("up", "--yes")).stderr).toMatch(/slots of app .*cdc/);
  expect(await cluster.primary().catch(() => leader)).toBe(leader);
  await cluster.up("--allow-data-loss");
  expect(await rows()).toBe(1000);
});

test("the same for the only node, whose slots stay", async () => {
  await cluster.sql(await cluster.primary(), "drop table import", "app");
  await makeTable();
  const slot = "select pg_create_logical_replication_slot('cdc', 'test_decoding')";
  await cluster.sql(await cluster.primary(), slot, "app");
  cluster.configure({ resources: { shmSize: "64MB" } });
  const { stderr } = await cluster.try("up", "--yes");
  expect(stderr).toContain("public.import");
  expect(stderr).not.toContain("cdc");
  await cluster.up("--allow-data-loss");
  expect(await rows()).toBe(0);
  const slots = "select slot_name from pg_replication_slots where slot_name = 'cdc'";
  expect(await cluster.sql(await cluster.primary(), slots)).toHaveLength(1);
});
