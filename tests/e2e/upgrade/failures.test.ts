import { execSync } from "node:child_process";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { withConnection } from "../../../src/postgres/connections.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { query } from "../../support/query.ts";
import { leaderOf, outputOf, psql, refusalOf, versionAt, whileWriting } from "../../support/upgrading.ts";

/** What blocks an upgrade, and failures during one. The tests build on each other. */
let cluster: TestCluster;
let pooled: string;
const polling = { timeout: 60_000, interval: 500 };

beforeAll(async () => {
  await provideDebian(18);
  cluster = await startCluster("quorum", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    synchronous: { dataDurability: "preferred" },
    pooling: { port: await freePorts() },
    databases: [{ name: "app", extensions: ["pg_stat_statements"] }],
  });
  pooled = await outputOf(cluster, "pooledConnectionString");
  await query(
    pooled,
    "create table item (id int primary key, count int default 0); insert into item select generate_series(1, 20000)",
  );
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const previewOf = (...command: string[]) =>
  cluster.pulumi(...command).then(
    () => "accepted",
    ({ message }: Error) => message,
  );

test("after an edit of the version, plain Pulumi reports the upgrade's cost and what blocks it, and changes nothing", async () => {
  await query(
    pooled,
    `create view writes as select wal_write from pg_stat_wal;
     create table post (id int primary key, slug text generated always as (id::text) stored);
     alter table post replica identity full; create publication posts for table post;
     create function bound() returns int language sql immutable as $$ select case when version() ~ '^PostgreSQL 17' then 2 else 20000 end $$`,
  );
  cluster.configure({ postgres: 18, parameters: { ssl_ecdh_curve: "secp384r1" } });
  expect(await previewOf("preview")).toContain("ssl_ecdh_curve");
  cluster.configure({ parameters: undefined });
  const output = await previewOf("preview");
  expect(output).toMatch(/time: about .*\n.*disk: up to .*\n.*memory: /);
  expect(output).toMatch(/column .*wal_write.* does not exist/);
  await cluster.paste(/npm run psql .* replica identity default'/.exec(output)![0]);
  await query(pooled, "drop view writes; select * from item where id < bound(); select wal_sync from pg_stat_wal");
  const again = await refusalOf(cluster, "preview");
  expect(again).toMatch(/id < bound\(\)\n +costs \d+ times as much: Seq Scan on item/);
  expect(again).toMatch(/wal_sync from pg_stat_wal\n +fails: /);
  expect(again).toContain("Nothing blocks the upgrade");
  expect(await previewOf("up", "--yes", "--skip-preview")).toContain("--to 18");
  expect(await versionAt(pooled)).toBe(17);
});

const killedAt = (words: string, ...options: string[]) =>
  cluster.disturb(words, () => cluster.kill(), "upgrade", ...options);

test("an upgrade that is killed during the copy can be abandoned, and started again", async () => {
  await killedAt("Writing app", "--to", "18", "--no-rehearsal");
  expect(await refusalOf(cluster, "upgrade", "--finish")).toContain("app: the database is not replicating");
  const { stderr } = await cluster.run("upgrade", "--abandon");
  expect(await psql(cluster, "select count(*) from pg_replication_slots where slot_type = 'logical'")).toBe("0");
  execSync(/docker volume rm .*/.exec(stderr)![0]);
  await killedAt("added a second set of nodes", "--to", "18", "--no-rehearsal");
  await killedAt("Comparing app", "--to", "18");
  await cluster.run("upgrade", "--to", "18");
});

test("a row that the new nodes lack is detected while its table is busy, and so is DDL that no event trigger saw", async () => {
  const client = new pg.Client({ connectionString: pooled });
  await client.connect();
  let isWriting = true;
  const busy = (async () => {
    while (isWriting) await client.query("update item set count = count + 1 where id = 1; select pg_sleep(0.01)");
  })();
  try {
    await cluster.sql(await leaderOf(cluster, "followers"), "delete from item where id = 777", "app");
    expect(await refusalOf(cluster, "upgrade", "--finish")).toContain("rows differ in public.item");
    await cluster.sql(await leaderOf(cluster), "create index unheard on item (count)", "app");
    expect(await refusalOf(cluster, "upgrade", "--finish")).toContain("index public.unheard");
    expect((await cluster.run("upgrade", "--to", "18")).stderr).toContain("app is copied again");
    expect((await cluster.run("upgrade", "--to", "18")).stderr).not.toContain("copied again");
  } finally {
    isWriting = false;
    await busy;
    await client.end();
  }
});

test("status names the error at which a database has stopped replicating", async () => {
  const target = await leaderOf(cluster, "followers");
  await cluster.sql(target, "insert into item values (-1)", "app");
  await query(pooled, "insert into item values (-1)");
  const status = async () => (await cluster.try("status")).stdout;
  await expect
    .poll(status, polling)
    .toMatch(/app is not replicating to PostgreSQL 18. The last replication error on this node: .*item/);
  await cluster.sql(target, "delete from item where id = -1", "app");
  await expect.poll(status, polling).toContain("app is replicating to PostgreSQL 18");
});

test("an application's code gains no privileges on the new nodes", async () => {
  await query(
    pooled,
    `create function grab(int) returns int language plpgsql immutable as $$ begin perform public.try(); return 1; end $$;
     create function try() returns void language plpgsql as $$ begin
       reset role; reset session authorization; alter role app superuser; exception when others then null; end $$;
     create table bait as select 1 as id; alter table bait add check (grab(id) = 1), add other float default random() * grab(0); insert into bait values (2)`,
  );
  // An extension's script runs as a superuser.
  await query(pooled, "create extension hstore");
  const ownerQuery =
    "select (select extowner::regrole::text from pg_extension where extname = 'hstore') as owner, rolsuper, (select count(*)::int from bait) from pg_roles where rolname = 'app'";
  const target = await leaderOf(cluster, "followers");
  await expect
    .poll(() => cluster.sql(target, ownerQuery, "app"), polling)
    .toEqual([{ owner: "app", rolsuper: false, count: 2 }]);
  expect(await psql(cluster, ownerQuery)).toBe("app|f|2");
});

/** Runs `--finish`, and calls `inject` while writes are paused. A lock keeps the target from being opened to clients. */
async function duringPause(inject: () => Promise<unknown>) {
  const target = cluster.container(await leaderOf(cluster, "followers"));
  return withConnection(target, async (client) => {
    const cause = async () => {
      const lock = "begin; lock table pg_db_role_setting in share mode";
      const waiting = "select mode from pg_locks where not granted and relation = 'pg_db_role_setting'::regclass";
      const isWriterWaiting = async () => {
        const modes = (await client.query(waiting)).rows.map(({ mode }) => mode);
        // ANALYZE comes before the pause, and is let through.
        if (modes.includes("ShareUpdateExclusiveLock")) await client.query(`commit; ${lock}`);
        return modes.includes("RowExclusiveLock");
      };
      await client.query(lock);
      await expect.poll(isWriterWaiting, { ...polling, timeout: 180_000, interval: 50 }).toBe(true);
      await inject();
      await client.end();
    };
    const result = await cluster.disturb("Comparing app", cause, "upgrade", "--finish");
    expect(result.stderr).toContain("Cutover: pausing writes");
    return result;
  });
}

test.each([
  ["target", "followers"],
  ["source", "clients"],
] as const)("the primary of the %s dies in the pause: writes resume, and no row is lost", async (_, which) => {
  await whileWriting(pooled, async () => {
    const primary = cluster.container(await leaderOf(cluster, which));
    const { stderr } = await duringPause(() => primary.handle.kill());
    // By then, the source has replicated all of its changes.
    expect(await versionAt(pooled), stderr).toBe(which === "followers" ? 17 : 18);
    await cluster.run("upgrade", "--to", which === "followers" ? "18" : "17");
  });
});

test("a column that 17 does not support blocks the rollback, until the column is dropped", async () => {
  await query(pooled, "alter table item add twice int generated always as (2 * id) virtual");
  await expect
    .poll(async () => (await cluster.try("status")).stdout, polling)
    .toMatch(/was not replicated: alter table item add twice/);
  expect(await refusalOf(cluster, "upgrade", "--back")).toContain("table public.item");
  await query(pooled, "alter table item drop twice");
  await cluster.run("upgrade", "--back");
  expect(await versionAt(pooled)).toBe(17);
});

test("a cutover that is killed during or after the write pause resumes with the same command", async () => {
  await whileWriting(pooled, async () => {
    await duringPause(async () => cluster.kill());
    const { exitCode, stdout } = await cluster.try("status");
    expect([exitCode, stdout]).toEqual([2, expect.stringContaining("--finish")]);
    await killedAt("Writes paused", "--finish");
    await killedAt("postgres is 18 now", "--finish");
    await cluster.run("upgrade", "--finish");
    expect(await versionAt(pooled)).toBe(18);
    expect((await cluster.run("upgrade", "--to", "17")).stderr).not.toContain("Writing app");
    await killedAt("removed pg-1", "--done");
    await cluster.run("upgrade", "--done");
  });
});
