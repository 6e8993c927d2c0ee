import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { buildImage } from "../../../src/docker/buildImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { JobContainer } from "../../../src/docker/job.ts";
import { LogicalStack } from "../../support/logical.ts";
import { until } from "../../support/until.ts";

/** Applications migrate with their own tools, on the publisher, as the database's owner. Subscribers need no manual step. */
let stack: LogicalStack;
let url: string;
const everything = { name: "everything", schemas: ["public"] };
beforeAll(async () => {
  stack = await LogicalStack.create();
  stack.publish(everything);
  stack.cluster.configure({ databases: [{ name: "app", extensions: ["pg_repack"] }] });
  await stack.cluster.start();
  url = await stack.cluster.connectionString();
});
afterAll(() => stack?.[Symbol.asyncDispose]());

/** Each string is one message, as most clients send it. Returns the server's notices. */
async function asOwner(...strings: readonly string[]): Promise<readonly string[]> {
  const client = new pg.Client({ connectionString: url });
  const notices: string[] = [];
  client.on("notice", ({ message, hint }) => notices.push(`${message} ${hint ?? ""}`));
  await client.connect();
  for (const each of strings) await client.query(each);
  await client.end();
  return notices;
}

/** Waits for replication to catch up. Returns the faults, and the row counts of `tables` on the subscriber. */
async function outcome(...tables: readonly string[]): Promise<unknown> {
  const faults = (await stack.faults()).map(({ detail }) => detail);
  const rows = tables.map(async (table) => (await stack.onSubscriber(`select from ${table}`)).length);
  return [faults, await Promise.all(rows)];
}

const tools = join(import.meta.dirname, "migrations/tools");

test("Django's built-in migrations and an application's are replicated", async () => {
  const image = "postgres-cluster-django";
  await buildImage(engineAt(), { name: image, build: { context: join(tools, "django") } }, () => {});
  await using job = await JobContainer.start({ stack: stack.cluster.name, purpose: "django", image, network: "host" });
  const django = (...args: readonly string[]) => job.run(["env", `DATABASE_URL=${url}`, "django-admin", ...args]);
  await django("migrate", "shop", "0001");
  await asOwner("insert into shop_tag (name) values ('written between two migrations')");
  await django("migrate");
  await asOwner("update shop_product set price = price + 1; delete from shop_label where id = 1");
  expect(await outcome("shop_product")).toEqual([[], [50]]);
});

test("migrations by Knex, Sequelize and TypeORM are replicated", async () => {
  const folder = mkdtempSync(join(tmpdir(), "migration-tools-"));
  try {
    const packages = ["knex@3.3.0", "pg@8.23.1", "reflect-metadata@0.2.2", "sequelize@6.37.8", "typeorm@1.1.4"];
    execFileSync("npm", ["install", "--no-audit", "--no-fund", "--prefix", folder, ...packages], { stdio: "ignore" });
    execFileSync(process.execPath, [join(tools, "node.cjs"), folder], { env: { ...process.env, DATABASE_URL: url } });
  } finally {
    rmSync(folder, { recursive: true });
  }
  expect(await outcome("knex_users", "knex_articles", `"Accounts"`, "orm_item")).toEqual([[], [3, 2, 3, 3]]);
});

test("multi-statement strings, DDL in functions, and DDL that a subscriber cannot replay verbatim are replicated", async () => {
  await asOwner(
    `create table if not exists a (id int primary key, t text default ';'); -- it's; a comment
     insert into a select g from generate_series(1, 100) g; create temp table mine as select 1;
     create table b as select id, t from a; alter table b add column u uuid default gen_random_uuid();
     alter table b add column at timestamptz default now(); create index on b (id); drop table mine;
     do $$ begin for n in 1..3 loop execute format('create table part_%s (id int primary key); insert into part_%1$s values (1)', n); end loop; end $$`,
    "create index concurrently on a (t)",
    "create type mood as enum ('good')",
    "alter type mood add value 'better'",
    "alter table b add column m mood default 'better'",
    "begin; create table undone (id int)",
    "rollback; create table nokey (a int)",
    "insert into nokey values (1), (2); update nokey set a = 3 where a = 1; delete from nokey where a = 2",
    "create schema other; create table other.late (id int primary key); insert into other.late values (1); alter table other.late set schema public",
  );
  expect(await outcome("a", "b", "part_3", "nokey", "late")).toEqual([[], [100, 100, 1, 1, 1]]);
  expect(await stack.onSubscriber("select to_regclass('undone') as undone")).toEqual([{ undone: null }]);
});

test("DDL that cannot be replicated raises a warning and loses no row, and `up` repairs the subscriber", async () => {
  const notices = await asOwner(
    "begin; create table twice (a int); rollback; create table twice (a int primary key); insert into twice values (1)",
  );
  expect(notices.join()).toMatch(/subscribers do not get this change: .*verify/);
  expect((await stack.faults()).map(({ detail }) => detail)).toEqual([expect.stringMatching(/twice.*not published/)]);
  await stack.cluster.up();
  expect(await outcome("twice")).toEqual([[], [1]]);
});

test("a temporary table is not replicated, even if it has the name of a published table", async () => {
  const notices = await asOwner(
    "create table shadowed (id int primary key); create temp table shadowed (id int)",
    "grant select on shadowed to public",
    "grant insert on public.shadowed to public",
    "create table alike (like shadowed including all); insert into alike values (1); insert into public.shadowed values (1)",
  );
  expect(notices.join()).toMatch(/do not get this change: the table is created LIKE a temporary table/);
  expect((await stack.faults()).map(({ detail }) => detail)).toEqual([expect.stringMatching(/alike.*not published/)]);
  const may = (right: string) => `has_table_privilege('public', 'shadowed', '${right}') as "${right}"`;
  expect(await stack.onSubscriber(`select ${may("select")}, ${may("insert")}`)).toEqual([
    { select: false, insert: true },
  ]);
  await stack.cluster.up();
  expect(await outcome("alike", "shadowed")).toEqual([[], [1, 1]]);
});

test("older rows have the publisher's `now()`, also after a rewrite or by a file", async () => {
  await asOwner(
    "create table dated (id int primary key, n int); insert into dated values (1, 1)",
    "alter table dated add column made timestamptz default now(), alter column n type bigint",
  );
  expect(await outcome("dated")).toEqual([[], [1]]);
  stack.declare("dated.sql", "alter table dated add column changed timestamptz default now()");
  await stack.cluster.up();
  expect(await outcome("dated")).toEqual([[], [1]]);
});

test("`status` reports a stalled subscriber, and `up` creates only the missing table that blocks replication", async () => {
  await asOwner("create table lacking (id int primary key)");
  expect(await outcome("lacking")).toEqual([[], [0]]);
  await stack.onSubscriber("drop table lacking");
  await asOwner(
    "insert into lacking values (1)",
    "create type later as enum ('x'); create table behind (id int primary key, l later); insert into behind values (1, 'x')",
  );
  const seen = async () => /pg-2 has applied nothing/.test((await stack.cluster.try("status")).stdout) || undefined;
  await until(seen, {
    timeout: 180_000,
    interval: 10_000,
    onTimeout: () => new Error("`status` does not report the stall"),
  });
  await stack.cluster.up();
  expect(await outcome("lacking", "behind")).toEqual([[], [1, 1]]);
});

test("schema drift that no event trigger saw is reported, and `up` repairs it", async () => {
  // As with `event_triggers` switched off by a superuser.
  await stack.onPublisher("alter table a add column silent int default 7; alter table a alter column t type varchar");
  await stack.onSubscriber("alter table b alter column id set not null, add constraint own check (id < 200)");
  const details = (await stack.faults()).map(({ detail }) => detail).join("; ");
  for (const problem of [
    "public.a has no column silent",
    "public.a has column t of type text",
    "public.b has an extra NOT NULL on column id",
  ]) {
    expect(details).toContain(problem);
  }
  await asOwner("insert into a (id) values (101); insert into b (id) values (null), (500)");
  await stack.cluster.up();
  expect(await outcome("a", "b")).toEqual([[], [101, 102]]);
});

test("an extension's tables are not published, and an extension that needs a superuser must be declared", async () => {
  const notices = await asOwner(
    "create extension hstore; create extension pg_partman",
    "create table places (id int primary key, h hstore); insert into places values (1, 'a=>1')",
    "do $$ begin create extension postgres_fdw; exception when insufficient_privilege then null; end $$",
  );
  expect(notices.join()).toContain("databases: [{ name: app, extensions: [postgres_fdw] }]");
  const published = "select tablename from pg_publication_tables where tablename like 'part_config%'";
  expect(await stack.onPublisher(published)).toEqual([]);
  expect(await outcome("places", "part_config")).toEqual([[], [1, 0]]);
});

test("large objects are not replicated, and `verify` reports that", async () => {
  await asOwner(
    "create table contracts (id int primary key, content oid); insert into contracts values (1, lo_from_bytea(0, 'signed'))",
  );
  const { findings } = await stack.cluster.verify();
  expect(findings.filter(({ check }) => check === "large objects")).toMatchObject([
    { ok: true, detail: expect.stringContaining("contracts") },
  ]);
});

test("objects of tools and superusers do not stall replication, and neither do the subscriber's local rows", async () => {
  await asOwner(
    "create table packed (id int primary key, t text); insert into packed select g, g from generate_series(1, 1000) g",
    "create schema unpublished; create table unpublished.notes (id int primary key)",
  );
  const write = "update packed set t = t || '.' where id = 1 + floor(random() * 1000)";
  const { written, errors } = await stack.whileWriting(write, () => stack.cluster.shell("pg-1", "pg_repack -d app"));
  expect([errors, written > 0]).toEqual([[], true]);

  await stack.onPublisher(`create schema audit; create function audit.log() returns trigger language plpgsql as $$ begin return null; end $$;
    revoke all on schema audit from public`);
  await stack.onPublisher("create trigger log after update on packed for each row execute function audit.log()");
  await stack.onPublisher("alter table packed enable always trigger log; comment on trigger log on packed is 'x'");

  await until(
    async () =>
      (await stack.onSubscriber("select to_regclass('unpublished.notes') as relation"))[0]!.relation ?? undefined,
    {
      timeout: 30_000,
      onTimeout: () => new Error("table unpublished.notes is not replicated"),
    },
  );
  await stack.onSubscriber("insert into unpublished.notes values (1)");
  await asOwner(
    "alter table unpublished.notes add column more int not null; create unique index on unpublished.notes ((id - id))",
    "insert into packed values (1001, 'last')",
  );
  expect(await outcome("packed")).toEqual([[], [1001]]);
});

test("every new table can be updated, whether its primary key identifies a row or not", async () => {
  await asOwner(
    "create table ranks (id int primary key deferrable, title text); insert into ranks values (1, 'a'), (2, 'b')",
    "update ranks set title = 'c' where id = 1; delete from ranks where id = 2",
    "create table keyed (id int primary key deferrable); alter table keyed drop constraint keyed_pkey, add primary key (id)",
  );
  expect(await outcome("ranks", "keyed")).toEqual([[], [1, 0]]);
  expect(await stack.onPublisher("select relreplident from pg_class where relname = 'keyed'")).toEqual([
    { relreplident: "d" },
  ]);
});

test("a thousand tables that one string creates are replicated, and `up` still applies an edit", async () => {
  const tables = Array.from({ length: 1000 }, (_, n) => `create table many_${n} (id int primary key, a text);`);
  await asOwner(`${tables.join("\n")} insert into many_999 values (1)`);
  stack.cluster.configure({ parameters: { work_mem: "8MB" } });
  await stack.cluster.up();
  expect(await outcome("many_999")).toEqual([[], [1]]);
});
