import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";
import { type SourceServer, startSourceServer } from "../../support/sourceServer.ts";

/** The online migration of a database whose application logs in as a superuser. The tests build on each other. */
let cluster: TestCluster;
let oldServer: SourceServer;
let source: pg.Client;
let others: string[];
let firstRefusal: string;

const schema = `
create extension pg_stat_statements;
set role maker;
create schema shop;
create table shop.orders (id int primary key) partition by range (id);
create table shop.orders_low partition of shop.orders for values from (0) to (10) partition by range (id);
create table shop.orders_lowest partition of shop.orders_low default;
create table shop.lines (id int primary key references shop.orders);
insert into shop.orders values (1);
grant select on shop.orders to viewer;
create domain document as json not null;
create domain route as point[];
create type parcel as (size box, weight int);
create table shapes (name text, outline polygon, document document, route route, parcel parcel, note xml);
alter table shapes replica identity full;
insert into shapes select 'old', '(1,1),(2,2),(3,1)', '{}', array[point(1, 2)], row(size, 1)::parcel, '<a/>'
  from (values (box '(0,0),(1,2)'), (box '(0,0),(2,1)')) equal_in_area(size);
create table parent (a int primary key, json text, system_user text); -- keywords since version 16
create table child (b int, primary key (a)) inherits (parent);
alter table parent add c int;
insert into child (a, b, c) values (1, 2, 3);
create table squares (side int, area int generated always as (side * side) stored primary key);
insert into squares values (2);
reset role`;

beforeAll(async () => {
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    parameters: { max_logical_replication_workers: 1 },
    backups: { enabled: false },
  });
  oldServer = await startSourceServer(cluster, "-c", "wal_level=logical", "-c", "random_page_cost=1.1");
  const client = await oldServer.connect();
  await client.query("create database store");
  await client.query(`create role maker superuser login; alter role maker set timezone = 'Europe/Rome';
    create role admin superuser login; alter role admin set work_mem = '1GB';
    create role viewer login; alter role viewer set default_transaction_read_only = on; alter role viewer set lock_timeout = '120s';
    alter role shop in database store set timezone = 'Asia/Tokyo'; alter role shop set log_statement = 'ddl';
    revoke all on database store from public`);
  await client.end();
  const address = oldServer.address.replace(/shop$/, "store");
  source = new pg.Client({ connectionString: address });
  source.on("error", () => {}); // --finish ends its session
  await source.connect();
  await source.query(schema);
  const follow = ["--from", address, "--into", "store", "--follow", "--json"];
  firstRefusal = (await cluster.try("import", ...follow)).stderr;
  for (const [remedy] of firstRefusal.matchAll(/alter table .*;/g)) await source.query(remedy);
  // As with Docker Desktop, the Engine's network is not the command's.
  cluster.before = ["unshare", "--net", ...(process.getuid!() === 0 ? [] : ["--map-current-user"])];
  const { stdout } = await cluster.run("import", ...follow);
  cluster.before = [];
  ({ others } = JSON.parse(stdout));
});

afterAll(async () => {
  await source?.end();
  await cluster?.[Symbol.asyncDispose]();
});

const asApplication = async (sql: string) => query((await cluster.connectionString()).replace("/app?", "/store?"), sql);

/** Runs the commands of the reported difference that contains `words`. */
async function runAdvice(words: string): Promise<void> {
  const commands = others.find((each) => each.includes(words))!.match(/npm run .*/g)!;
  for (const command of commands) await cluster.paste(command);
}

test("the application gets the session defaults of the source's login role, and settings that are not copied are reported", async () => {
  const session = "select current_setting('timezone') as zone, current_setting('log_statement') as log, id from orders";
  expect(await asApplication(session)).toEqual([{ zone: "Asia/Tokyo", log: "none", id: 1 }]);
  const viewer = "select setconfig from pg_db_role_setting where setrole = 'viewer'::regrole";
  expect(await asApplication(viewer)).toEqual([
    { setconfig: ["default_transaction_read_only=on", "lock_timeout=2min"] },
  ]);
  expect(others.filter((each) => /settings|parameters/i.test(each))).toEqual([
    expect.stringMatching(/role maker were not copied.*Europe\/Rome/s),
    expect.stringMatching(/role shop were not copied.*log_statement/s),
    expect.stringMatching(/random_page_cost: "1.1"$/),
    expect.stringMatching(/: admin \(work_mem\)\.$/),
  ]);
  await runAdvice("role shop were not copied");
  expect(await asApplication(session)).toEqual([{ zone: "Asia/Tokyo", log: "ddl", id: 1 }]);
});

test("a table whose inherited columns come in another order is reported, and its rows count as equal", () => {
  expect(others).toContainEqual(expect.stringMatching(/another order in: public\.child\.$/));
});

test("a key with a generated column is refused at the start, and the table replicates after the printed remedy", async () => {
  expect(firstRefusal).toMatch(/would include a generated column.*\n +alter table public.squares add column/);
  await source.query("update squares set side = 3");
  await expect.poll(() => asApplication("select area from squares"), { timeout: 60_000 }).toEqual([{ area: 9 }]);
});

test("a second import, of a database without tables, is refused while no worker is free, and replicates after the printed remedy", async () => {
  await source.query("create database second");
  const address = oldServer.address.replace(/shop$/, "second");
  const follow = ["--from", address, "--into", "second", "--follow"];
  expect(await cluster.try("import", ...follow)).toMatchObject({
    exitCode: 1,
    stdout: "",
    stderr: expect.stringMatching(/no free worker.*\nSet `max_logical_replication_workers: 2` in/),
  });
  cluster.configure({ parameters: { max_logical_replication_workers: 2 } });
  await cluster.up();
  expect((await cluster.run("import", ...follow)).stdout).toContain("second is replicating");
  await cluster.run("import", "--into", "second", "--abandon");
});

test("printed commands work while the database is replicating", async () => {
  await runAdvice("REVOKE CONNECT");
  const mayConnect = "select has_database_privilege('public', 'store', 'connect') as may";
  expect(await asApplication(mayConnect)).toEqual([{ may: false }]);
});

test("--finish names the database that is replicating, and refuses large objects that the target lacks", async () => {
  const { stderr } = await cluster.try("import", "--finish");
  expect(stderr).toContain("--into 'store' --finish");
  await source.query("select lo_from_bytea(4711, 'never sent')");
  const refused = await cluster.try("import", "--into", "store", "--finish");
  expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("the source has 1, the target has 0") });
  await source.query(/select lo_unlink.*/.exec(refused.stderr)![0]);
});

test("rows are found in a table without a key whose columns have no equality operator", async () => {
  await source.query("update shapes set name = 'new' where width((parcel).size) = 2; insert into lines values (1)");
  expect((await cluster.run("import", "--into", "store", "--finish")).stdout).toContain("all are equal");
  expect(await asApplication("select name, width((parcel).size) from shapes order by 2")).toEqual([
    { name: "old", width: 1 },
    { name: "new", width: 2 },
  ]);
  await expect(asApplication("select distinct document from shapes")).rejects.toThrow(/equality operator/);
  expect(await asApplication("select indexrelid::regclass from pg_index where not indisvalid")).toEqual([]);
});

test("an extension whose library is not loaded is reported, with the stack file line that loads the library", async () => {
  expect(others).toContainEqual(expect.stringContaining("[{ name: store, extensions: [pg_stat_statements] }]"));
  cluster.configure({ databases: [{ name: "store", extensions: ["pg_stat_statements"] }] });
  await cluster.up();
  expect(await asApplication("select count(*) >= 0 as works from pg_stat_statements")).toEqual([{ works: true }]);
});
