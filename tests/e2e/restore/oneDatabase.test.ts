import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

/** A declared object that was dropped is a loss, not drift; and one database can be restored alone. */

const databases = [
  { name: "app", extensions: ["citext"] },
  { name: "shop", locale: "hu" },
  { name: "synapse", locale: "C" },
];

let cluster: TestCluster;
beforeAll(async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  cluster = await startCluster("quorum", { nodes, databases, roles: [{ name: "web", access: "granted" }] });
  await cluster.run("backup");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

/** Runs statements as the database's owner. */
const sql = async (database: string, ...statements: readonly string[]) =>
  (
    await cluster.run(
      "psql",
      "--database",
      database,
      "--",
      "-qAt",
      "-v",
      "ON_ERROR_STOP=1",
      ...statements.flatMap((each) => ["-c", each]),
    )
  ).stdout.trim();

const names = async () => (await cluster.sql("pg-1", "select datname from pg_database")).map(({ datname }) => datname);

/** `status` must be degraded by a loss. Returns the commands that it advises. */
async function reportedLoss(what: string): Promise<readonly string[]> {
  const { exitCode, stdout } = await cluster.try("status");
  expect(stdout).toContain(`FAIL lost: ${what} existed after the last \`up\`, and is gone`);
  expect(stdout).not.toContain("repairs this");
  expect(exitCode).toBe(1);
  return [...stdout.slice(stdout.indexOf("FAIL lost")).matchAll(/`(npm run .*?)`/g)].map(([, command]) => command!);
}

test("databases have their declared locales, and another one is refused", async () => {
  expect(await sql("synapse", "select datcollate, datctype from pg_database where datname = 'synapse'")).toBe("C|C");
  const sorted = "select string_agg(name, ' ' order by name) from unnest(array['Zoltán', 'alma', 'Ádám']) as name";
  expect(await sql("shop", sorted)).toBe("Ádám alma Zoltán");
  cluster.configure({ databases: [{ ...databases[0], locale: "C" }, ...databases.slice(1)] });
  const refused = await cluster.try("up", "--yes");
  cluster.configure({ databases });
  expect(refused).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/app has the locale C.UTF-8, not C.*Nothing was changed/s),
  });
});

test("a dropped database is reported, not recreated, and comes back with its last row while the others stay available", async () => {
  await sql(
    "shop",
    "create table item as select generate_series(1, 1000) as id",
    "alter database shop set timezone = 'Asia/Tokyo'",
    // A dump's empty search_path would hide `half` from `doubled`.
    `create function half(int) returns int immutable return $1 / 2;
     create function doubled(int) returns int immutable language plpgsql as 'begin return half(4 * $1); end';
     alter table item add twice int generated always as (doubled(id)) stored, add primary key (id)`,
    // This path would let the owner's `abs` replace PostgreSQL's, which a dump names without its schema.
    `create index absolute on item (abs(id));
     create function abs(int) returns int immutable return 0; alter database shop set search_path = public, pg_catalog`,
  );
  await sql(
    "shop",
    "select lo_from_bytea(4711, 'kept')",
    "create table large as select id, md5(id::text) from generate_series(1, 200000) id",
    "create table part (id int primary key references item) partition by range (id); create table rest partition of part default",
    "create materialized view counted as select count(*) from large; create unique index on counted (count)",
    "insert into item values (1001)",
    "\\c postgres",
    "drop database shop",
  );
  // A later drop of another database must not be taken for it.
  await sql("app", "create table later as select 1 as id", "create database scratch", "drop database scratch");
  const [restore] = await reportedLoss("database shop");
  const refused = await cluster.try("up", "--yes");
  expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(restore!) });
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow(restore);
  expect(await names()).not.toContain("shop");

  await cluster.paste(restore!);
  const restored = [
    "select count(*), max(twice) from item",
    "table counted",
    "show timezone",
    "select encode(lo_get(4711), 'escape')",
    "select 'a' < 'B'",
    "select pg_get_indexdef('absolute'::regclass, 1, false)",
  ];
  expect(await sql("shop", ...restored, "alter table item add name text")).toBe(
    "1001|2002\n200000\nAsia/Tokyo\nkept\nt\npg_catalog.abs(id)",
  );
  expect(await sql("app", "table later")).toBe("1");
  await cluster.up();
});

test("an existing database is restored to a point in time, and its current contents are kept", async () => {
  const moment = await sql("synapse", "create table event as select 1 as id", "select clock_timestamp()");
  await sql("synapse", "insert into event values (2)");
  expect((await cluster.try("restore", "--database", "synapse")).stderr).toContain("--to is required");
  const { stdout } = await cluster.run("restore", "--database", "synapse", "--to", moment);
  expect(await sql("synapse", "table event")).toBe("1");
  const [, aside, drop] = /in the database (\w+)\. .*them: (.*)/.exec(stdout)!;
  expect(await cluster.sql("pg-1", "table event", aside)).toEqual([{ id: 1 }, { id: 2 }]);
  await cluster.paste(drop!);
  expect(await names()).not.toContain(aside);
});

test("a restore that fails halfway leaves the current database as it was", async () => {
  await cluster.sql("pg-1", "create role gone; grant select on event to gone", "synapse");
  const moment = await sql("synapse", "select clock_timestamp()");
  await cluster.sql("pg-1", "drop owned by gone; drop role gone; insert into event values (3)", "synapse");
  const before = await names();
  const failed = await cluster.try("restore", "--database", "synapse", "--to", moment);
  expect(failed).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('role "gone" does not exist') });
  expect(await sql("synapse", "table event")).toBe("1\n3");
  expect((await names()).toSorted()).toEqual(before.toSorted());
});

test("an interrupted restore leaves the current database as it was; after a failover during the copy, the printed command undoes it", async () => {
  // Checking this constraint blocks while the cluster has that setting, so that the copy is under way for as long as needed.
  await cluster.sql(
    "pg-1",
    `create function wait() returns bool language sql return pg_sleep(current_setting('test.wait', true)::int)::text is distinct from 'never';
     create table slow (id int check (wait())); insert into slow values (1)`,
    "synapse",
  );
  const moment = await sql("synapse", "select clock_timestamp()");
  await cluster.sql("pg-1", "alter role all set test.wait = 8");
  const before = (await names()).toSorted();
  const isCopying = async () =>
    (await cluster.sql("pg-1", "select from pg_stat_activity where wait_event = 'PgSleep'")).length > 0;
  const during = (act: (group: number) => unknown) => {
    const onCopy = (group: number) =>
      vi.waitUntil(isCopying, { timeout: 60_000, interval: 500 }).then(() => act(group));
    return cluster.disturb("copying synapse", onCopy, "restore", "--database", "synapse", "--to", moment);
  };

  const readAndInterrupt = async (group: number) => {
    expect(await cluster.sql("pg-1", "table event", "synapse")).toEqual([{ id: 1 }, { id: 3 }]);
    process.kill(-group, "SIGINT");
  };
  expect((await during(readAndInterrupt)).exitCode).toBe(130);
  await expect.poll(async () => (await names()).toSorted(), { timeout: 60_000 }).toEqual(before);
  expect(await sql("synapse", "table event")).toBe("1\n3");

  const { exitCode, stderr } = await during(() => cluster.container("pg-1").handle.kill());
  expect({ exitCode, stderr }).toEqual({ exitCode: 1, stderr: expect.stringContaining("synapse is incomplete") });
  await cluster.container("pg-1").handle.start();
  await cluster.paste(/To undo this: (.*)/.exec(stderr)![1]!);
  expect(await sql("synapse", "table event")).toBe("1\n3");
  await cluster.sql("pg-2", "alter role all reset test.wait");
  await cluster.up();
  await cluster.run("switchover", "--to", "pg-1");
  expect((await names()).toSorted()).toEqual(before);
});

test("a dropped extension, a role with granted rights, and the application's own database are recreated only with --allow-data-loss", async () => {
  await cluster.sql("pg-1", "drop extension citext", "app");
  await reportedLoss("extension citext in app");
  await cluster.sql("pg-1", "drop role web");
  await cluster.sql("pg-1", "drop database app with (force)");
  expect((await cluster.try("status")).stdout).toContain("FAIL lost: role web");
  const [, recreate] = await reportedLoss("database app");
  await cluster.paste(recreate!);
  expect(await sql("app", "select 'A'::citext = 'a', to_regclass('later') is null")).toBe("t|t");
  await cluster.run("status");
});

test("`destroy` and `up` do not replace a dropped database with an empty one, and the printed command restores it", async () => {
  // The backup knows another OID under this name: that of the database which an earlier test has set aside and dropped.
  await cluster.sql("pg-1", "drop database synapse with (force)");
  await cluster.run("destroy", "--yes");
  const { exitCode, stdout } = await cluster.try("up", "--yes");
  expect({ exitCode, stdout }).toEqual({
    exitCode: 1,
    stdout: expect.stringContaining("database synapse existed after the last `up`, and is gone"),
  });
  expect(await names()).not.toContain("synapse");
  await cluster.paste(/restore the database: `(.*?)`/.exec(stdout)![1]!);
  await cluster.up();
  expect(await sql("synapse", "table event")).toBe("1\n3");
});
