import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";

/** What owners, migrations and administrators do in a database, beside what is declared. */

let cluster: TestCluster;
let app: string;
let strings: Readonly<Record<"analyst" | "reader", string>>;
const reader = { name: "reader", access: "replicate" };

beforeAll(async () => {
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }],
    roles: [{ name: "analyst", connectionLimit: 1 }, reader],
    slots: [{ name: "reader" }],
    pooling: { port: await freePorts() },
  });
  // Later, so that a running server has to load a library.
  cluster.configure({ databases: [{ name: "app", extensions: ["pg_cron", "pg_partman"] }] });
  await cluster.up();
  app = await cluster.connectionString();
  strings = JSON.parse(await cluster.pulumi("stack", "output", "connectionStrings", "--show-secrets", "--json"));
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const told = async (name: string) =>
  (await cluster.verify()).findings.filter(({ check, remedy }) => check === name && remedy);

/** Runs the psql command in a remedy. */
const follow = (remedy = "") => cluster.paste(/npm run psql [^;]*/.exec(remedy)![0]);

test("the owner can use the declared extensions", async () => {
  await query(app, "select cron.schedule('nightly', '0 3 * * *', 'call run_maintenance_proc()')");
  await query(app, "create table events (at timestamptz not null) partition by range (at)");
  expect(await query(app, "select create_parent('public.events', 'at', '1 day') as made")).toEqual([{ made: true }]);
  await query(app, "call run_maintenance_proc()");
});

test("an extension that is older than its files is named", async () => {
  await cluster.sql("pg-1", "create extension hstore schema public version '1.4'", "app");
  const [found] = await told("extensions");
  expect(found).toMatchObject({ ok: true, detail: expect.stringContaining("hstore 1.4") });
  await follow(found!.remedy);
  expect(await told("extensions")).toEqual([]);
});

test("the first copy of a consumer has the rows that policies hide from others", async () => {
  await query(app, "create table guarded as select 1 as id; alter table guarded enable row level security");
  expect(await query(strings.reader, "table guarded")).toEqual([{ id: 1 }]);
  expect(await query(strings.analyst, "table guarded")).toEqual([]);
});

test("a publication that has a table without a key, is gone, or is empty, is named", async () => {
  await query(
    app,
    `create table keyed (id int primary key); create table log (id int) partition by list (id);
     create table log_rest partition of log default; alter publication reader add table keyed, log`,
  );
  const [keyless] = await told("publication");
  expect(keyless!.detail).toMatch(/without a key: public.log_rest$/);
  await follow(keyless!.remedy);
  await query(app, "update log set id = 1");
  expect(await told("publication")).toEqual([]);

  await query(app, "create publication other for table keyed; drop publication reader");
  expect(await told("publication")).toMatchObject([
    { ok: true, detail: expect.stringContaining("slot reader, and app has no publication of that name") },
  ]);

  await query(app, "drop publication other");
  const [gone] = await told("publication");
  expect(gone!.ok).toBe(false);
  await cluster.paste(gone!.remedy!.split("then: ")[1]!);
  expect(await told("publication")).toMatchObject([{ ok: true, detail: expect.stringMatching(/^no table of app/) }]);
});

test("a slot that is gone is lost, and `up` creates another one only when told", async () => {
  const slots = () => cluster.sql("pg-1", "select from pg_replication_slots where slot_name = 'reader'");
  await cluster.sql("pg-1", "select pg_drop_replication_slot('reader')");
  const status = await cluster.try("status");
  expect(status.exitCode).toBe(1);
  expect(status.stdout).toContain("FAIL lost: slot reader existed after the last `up`, and is gone");
  expect(status.stdout).not.toContain("repairs this");

  const refused = await cluster.try("up", "--yes");
  expect(refused.exitCode).not.toBe(0);
  expect(refused.stdout + refused.stderr).toContain("--allow-data-loss");
  expect(await slots()).toEqual([]);

  await cluster.paste(/`(npm run up .*?)`/.exec(status.stdout)![1]!);
  expect(await slots()).toHaveLength(1);
});

test("a sequence is used up when the column that it fills is", async () => {
  await query(
    app,
    "create sequence wide; create table narrow (id int default nextval('wide')); select setval('wide', 2e9::int)",
  );
  // A node asks only every ten minutes.
  const ask =
    "cd /usr/local/lib/postgres-cluster; python3 -c 'import server_measures as m; print(m.of_sequences([\"app\"]))'";
  expect(await cluster.container("pg-1").run(["bash", "-c", ask])).toMatch(/value=0\.93.*public\.wide/);
});

test("a role that has all its connections is no fault", async () => {
  const client = new pg.Client({ connectionString: strings.analyst });
  await client.connect();
  try {
    expect(await told("clients")).toMatchObject([{ ok: true, detail: expect.stringMatching(/^analyst has all/) }]);
  } finally {
    await client.end();
  }
});

test("whoever is declared gets in again after a hardening, and can still be removed", async () => {
  await cluster.sql(
    "pg-1",
    "revoke connect on database app, postgres from public; alter role analyst valid until '2020-01-01'",
  );
  await cluster.up();
  await query(strings.analyst, "select");
  const shut = `select from unnest('{replicator,rewind,postgres_cluster_pool}'::name[]) role
    where not has_database_privilege(role, 'postgres', 'connect')`;
  expect(await cluster.sql("pg-1", shut)).toEqual([]);
  cluster.configure({ roles: [{ name: "analyst", remove: true }, reader] });
  await cluster.up();
});

test.each(["wal2json", "test_decoding"])("a declared slot with the plugin %s tells of a change", async (plugin) => {
  cluster.configure({ slots: [{ name: plugin, plugin }] });
  await cluster.up();
  await query(app, `create table for_${plugin} as select 1`);
  const read = await cluster.sql(
    "pg-1",
    `select data from pg_logical_slot_get_changes('${plugin}', null, null)`,
    "app",
  );
  expect(JSON.stringify(read)).toContain(`for_${plugin}`);
});
