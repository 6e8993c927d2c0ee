import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { onTerminal } from "../../support/terminal.ts";

/** Data that only the primary has is listed before `up` replaces its container, and is kept by every other edit. */
let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }], backups: { enabled: false } });
  await createUnloggedTable();
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const createUnloggedTable = async () =>
  cluster.sql(await cluster.primary(), "create unlogged table import as select generate_series(1, 1000) as id", "app");
const rows = async () => {
  const [row] = await cluster.sql<{ rows: number }>(
    await cluster.primary(),
    "select count(*)::int as rows from import",
    "app",
  );
  return row!.rows;
};

test("a restart of PostgreSQL keeps unlogged tables, and needs no confirmation", async () => {
  cluster.configure({ parameters: { max_connections: 120 } });
  expect((await cluster.run("preview")).stdout).not.toContain("public.import");
  await cluster.up();
  expect(await rows()).toBe(1000);
});

test("a trigger that rejects every login does not hide unlogged tables from the preview", async () => {
  const primary = await cluster.primary();
  const body = "'begin raise exception ''not now''; end'";
  await cluster.sql(primary, `create function refuse() returns event_trigger language plpgsql as ${body}`, "app");
  await cluster.sql(primary, "create event trigger refuse on login execute function refuse()", "app");
  cluster.configure({ resources: { shmSize: "128MB" } });
  expect((await cluster.run("preview")).stdout).toMatch(/unlogged tables of app .*public\.import/);
  await cluster.sql(primary, "drop event trigger refuse", "app");
});

test("a database that cannot be read stops the edit, and nothing advises to accept a loss", async () => {
  const primary = await cluster.primary();
  await cluster.sql(primary, "alter database app set session_preload_libraries = missing");
  const { exitCode, stderr } = await cluster.try("up", "--yes");
  await cluster.sql(primary, "alter database app reset session_preload_libraries");
  expect(stderr).toMatch(/Cannot check whether this edit loses data: .*could not access file "missing"/s);
  expect(stderr).not.toContain("--allow-data-loss");
  expect([exitCode, await rows()]).toEqual([1, 1000]);
});

test("replacing the primary's container empties unlogged tables: the preview says so, and up refuses or asks", async () => {
  cluster.configure({ resources: { shmSize: "128MB" } });
  const { stdout } = await cluster.run("preview");
  expect(stdout).toMatch(/some data is lost; rolling update of 2 nodes/);
  expect(stdout).toMatch(/pg-1: unlogged tables of app .*public\.import\n +! to keep them: npm run psql /);
  const refused = await cluster.try("up", "--yes");
  expect(refused.exitCode).toBe(1);
  expect(refused.stderr).toMatch(/public\.import[\s\S]*Nothing was changed.*--allow-data-loss/);
  const prompted = onTerminal(cluster, "n", "up");
  expect(prompted.stdout).toMatch(/public\.import[\s\S]*Continue\?/);
  expect(prompted.status).toBe(1);
  expect(await rows()).toBe(1000);

  const [, keep] = /to keep them: (npm run psql .*)/.exec(refused.stderr)!;
  await cluster.paste(keep!);
  await cluster.up();
  expect(await rows()).toBe(1000);
});

test("a primary that is no longer declared is switched over once its losses are accepted", async () => {
  const primary = await cluster.primary();
  const slot = "select pg_create_logical_replication_slot('cdc', 'test_decoding')";
  await cluster.sql(primary, slot, "app");
  // The remaining node's container is replaced, and the node to be removed must not take over meanwhile.
  cluster.configure({ nodes: [{ name: primary === "pg-1" ? "pg-2" : "pg-1" }], resources: { shmSize: "96MB" } });
  expect((await cluster.try("up", "--yes")).stderr).toMatch(/slots of app .*cdc/);
  const declined = onTerminal(cluster, "n", "up", "--allow-data-loss");
  expect(declined.stdout).toMatch(/the container is removed.*slots of app .*A switchover from .*Continue\?/s);
  expect(declined.status).toBe(1);
  expect(await cluster.primary(["pg-1", "pg-2"])).toBe(primary);
  await cluster.up("--allow-data-loss");
  expect(await rows()).toBe(1000);
});

test("replacing the only node's container needs consent for its unlogged tables, and keeps its slots", async () => {
  await cluster.sql(await cluster.primary(), "drop table import", "app");
  await createUnloggedTable();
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
