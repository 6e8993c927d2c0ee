import { spawn } from "node:child_process";
import { once } from "node:events";
import Docker from "dockerode";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Container } from "../../src/place/container.ts";
import { withConnection } from "../../src/place/sql.ts";
import { until } from "../../src/place/until.ts";
import { LogicalStack } from "../integration/support/logical.ts";

/** What people do every day to a publisher and its subscriber, one after the other on the same stack. */
let stack: LogicalStack;
beforeAll(async () => {
  stack = await LogicalStack.start();
  await stack.onPublisher("insert into users (name, email) select g, g from generate_series(1, 100) g");
});
afterAll(() => stack?.[Symbol.asyncDispose]());

/** Runs statements as an application does: with its rights, and its event triggers. */
async function asApplication(sql: string): Promise<void> {
  const client = new pg.Client({ connectionString: await stack.cluster.connectionString() });
  await client.connect();
  await client.query(sql).finally(() => client.end());
}

const events = `create table events (id bigint, at date, note text, primary key (id, at)) partition by range (at);
  create table events_1 partition of events for values from ('2026-01-01') to ('2026-02-01');`;

test("partitions that the application adds, detaches and drops follow", async () => {
  stack.declare("events.sql", events, { name: "events", tables: ["public.events"] });
  await stack.cluster.up();
  await asApplication(`insert into events select g, '2026-01-05', 'a' from generate_series(1, 100) g;
    create table events_2 partition of events for values from ('2026-02-01') to ('2026-03-01');
    create table events_3 (id bigint not null, at date not null, note text);
    alter table events attach partition events_3 for values from ('2026-03-01') to ('2026-04-01')`);
  await stack.onPublisher(`insert into events select g, '2026-02-05', 'b' from generate_series(1, 100) g;
    insert into events values (1, '2026-03-05', 'c'); update events set note = 'x' where id % 3 = 0; delete from events where id = 7`);
  expect(await stack.faults()).toEqual([]);
  await asApplication("alter table events detach partition events_3; drop table events_1");
  expect(await stack.faults()).toEqual([]);
});

test("a partitioned table without a key is refused, unless only inserts are published", async () => {
  const sql = "create table log (at date) partition by range (at); create table log_1 partition of log default";
  stack.declare("log.sql", sql, { name: "log", tables: ["public.log"] });
  expect(await stack.refused()).toMatch(/publications\[\d\] \(log\): .*replica identity/);
  stack.publish({ name: "log", tables: ["public.log"], operations: ["insert", "truncate"] });
  await stack.cluster.up();
  await stack.onPublisher("insert into log values ('2026-01-01'); update log set at = '2026-01-02'");
});

test("row-level security hides no row from a copy, nor from an edit of the columns", async () => {
  const sql = `create table docs (id int primary key, tenant text, body text);
    alter table docs enable row level security; alter table docs force row level security;
    create policy own on docs using (tenant = current_setting('app.tenant', true))`;
  const publish = (...columns: string[]) => ({ name: "docs", tables: [{ name: "public.docs", columns }] });
  stack.declare("docs.sql", sql);
  await stack.cluster.up();
  await stack.onPublisher("insert into docs select g, g % 5, 'text' from generate_series(1, 500) g");
  for (const columns of [
    ["id", "tenant"],
    ["id", "body"],
  ]) {
    stack.publish(publish(...columns));
    await stack.cluster.up();
    expect(await stack.onSubscriber("select count(*)::int as rows from docs")).toEqual([{ rows: 500 }]);
  }
  await stack.onPublisher("update docs set body = 'other' where id = 1; delete from docs where id = 2");
  expect(await stack.faults()).toEqual([]);
});

test("a generated column in the replica identity is refused before an update can stop the stream", async () => {
  const sql = "create table gen (a int, b int generated always as (a * 2) stored, primary key (a, b))";
  stack.declare("gen.sql", sql, { name: "gen", tables: ["public.gen"] });
  expect(await stack.refused()).toMatch(/identified by a column that is not sent: b/);
  stack.withdraw("gen.sql", "gen");
});

test("a filter that PostgreSQL rejects leaves the table in replication", async () => {
  stack.publish({ name: "shop", tables: [{ name: "public.users", where: "name = 'x'" }, "public.orders"] });
  expect(await stack.refused()).toMatch(/\(shop\): .*\n.*WHERE expression is not part of the replica identity/);
  stack.publish({ name: "shop", tables: ["public.users", "public.orders"] });
  await stack.onPublisher("insert into users (name, email) values ('later', 'later')");
  expect(await stack.faults()).toEqual([]);
});

test("a dump empties no search_path for the next file, and names may need quotes", async () => {
  const dump = `\\restrict abc
    set lock_timeout = 0; select pg_catalog.set_config('search_path', '', false);
    create schema "Sales"; alter schema "Sales" owner to nobody_here;
    create table "Sales"."Order Items" ("Id" int primary key, "it's" text);
    alter table "Sales"."Order Items" owner to nobody_here;
    \\unrestrict abc`;
  stack.declare("dump.sql", dump, { name: "Sales pub", schemas: ["Sales"] });
  stack.declare(
    "next.sql",
    `create table next (id int primary key); insert into "Sales"."Order Items" values (1, 'a')`,
  );
  await stack.cluster.up();
  expect(await stack.onSubscriber("select to_regclass('public.next') is not null as there")).toEqual([{ there: true }]);
  expect(await stack.faults()).toEqual([]);
});

/** Does what is printed. Returns for how many faults. */
async function follow(): Promise<number> {
  const faults = await stack.faults();
  const commands = faults.map(({ remedy = "" }) => /npm run psql (?:'[^']*'|\\'|[^;'\n])*/.exec(remedy)?.[0]);
  for (const command of commands) await stack.cluster.paste(command ?? "exit 1");
  return faults.length;
}

const equal = async () => (await stack.faults()).length === 0 || undefined;

test("a conflict and a difference are found, and their remedies run as printed", async () => {
  await stack.onSubscriber(`insert into "Sales"."Order Items" values (5, 'own'); update users set name = 'wrong'`);
  await stack.onPublisher(`insert into "Sales"."Order Items" values (5, 'theirs')`);
  expect(await follow()).toBe(1); // the conflict, behind which rows can't be compared
  expect(await follow()).toBe(1);
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the remedies do not help") });
});

test("a report that keeps a migration from a subscriber is named, and ended as printed", async () => {
  const report = spawn("docker", [
    ...["exec", "-e", "PGAPPNAME=report", stack.cluster.container("pg-2").name],
    ...["psql", "app", "-c", "select pg_sleep(120), count(*) from orders"],
  ]);
  const ended = once(report, "exit");
  const sleeps = "select from pg_stat_activity where application_name = 'report' and wait_event = 'PgSleep'";
  await until(async () => (await stack.onSubscriber(sleeps))[0], {
    timeout: 30_000,
    onTimeout: () => new Error("the report does not begin"),
  });
  await asApplication("alter table orders alter amount set default 0");
  expect((await stack.faults())[0]?.detail).toMatch(/waits for session \d+ of postgres in database app \(report,/);
  await follow();
  await ended;
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the remedy does not help") });
});

test("a subscriber's trigger that changes what arrives is named, and neither keeps nor changes a row that is copied again", async () => {
  stack.declare("noted.sql", "create table noted (id int primary key, note text)", {
    name: "noted",
    tables: ["public.noted"],
  });
  await stack.cluster.up();
  await stack.onSubscriber(`create table notes (id int references noted);
    create function shout() returns trigger language plpgsql as 'begin new.note = upper(new.note); return new; end';
    create function keep() returns trigger language plpgsql as 'begin return null; end';
    create trigger shout before insert on noted for each row execute function shout();
    create trigger keep before delete on noted for each row execute function keep();
    alter table noted enable always trigger shout, enable always trigger keep`);
  await stack.onPublisher("insert into noted select g, 'quiet' from generate_series(1, 10) g");
  const [fault] = await stack.faults();
  expect(fault?.remedy).toMatch(/its trigger keep, shout runs for what is replicated/);
  await stack.onSubscriber("select postgres_cluster.copy_again('public.noted')");
  const copied = async () => (await stack.faults())[0]?.detail.startsWith("public.noted: ") || undefined;
  await until(copied, {
    timeout: 60_000,
    onTimeout: () => new Error("it is not copied"),
  });
  const modes = "select distinct tgenabled as mode from pg_trigger where tgname in ('shout', 'keep')";
  expect(await stack.onSubscriber(modes)).toEqual([{ mode: "A" }]);
  expect(await follow()).toBe(1);
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the remedy does not help") });
});

test("migrations: a truncation that a foreign key is in the way of has a remedy, and a replaced table is missed", async () => {
  stack.declare("carts.sql", "create table carts (id int primary key)", { name: "carts", tables: ["public.carts"] });
  await stack.cluster.up();
  await asApplication(
    `create table cart_items (cart int references carts); create table cart_notes (cart int references carts)`,
  );
  await asApplication("insert into carts values (1); truncate carts cascade; insert into carts values (2)");
  expect(await follow()).toBe(1);
  expect(await stack.faults()).toEqual([]);

  await asApplication(`create table fresh (id int primary key); insert into fresh values (3);
    drop table carts cascade; alter table fresh rename to carts`);
  expect(await stack.faults()).toMatchObject([{ detail: "public.carts is not published" }]);
  await stack.cluster.up();
  expect(await stack.onSubscriber("table carts")).toEqual([{ id: 3 }]);
});

test("migrations: what is asked of a column that is not sent stops nothing, and holds once it is sent", async () => {
  const publish = (name: string, ...columns: string[]) => ({ name, tables: [{ name: "public.staff", columns }] });
  const sql = `create table staff (id int primary key, pay int not null); insert into staff values (1, 1), (2, 2)`;
  stack.declare("staff.sql", sql, publish("staff", "id"));
  await stack.cluster.up();
  await asApplication(`alter table staff add locale text not null default 'en'; alter table staff alter locale drop default;
    alter table staff add token text default ''; update staff set token = id; create unique index on staff (token);
    alter table staff add team int; update staff set team = 1; alter table staff alter team set not null;
    insert into staff values (3, 3, 'de', '3', 1)`);
  expect(await stack.faults()).toEqual([]);

  stack.publish(publish("pay", "id", "pay"));
  expect(await stack.refused()).toMatch(/publications pay and staff give pg-2 different columns of table public.staff/);
  stack.withdraw(undefined, "pay");

  const rank = "alter table staff add rank int; update staff set rank = id; alter table staff alter rank set not null";
  stack.declare("rank.sql", rank);
  await stack.cluster.up();
  stack.publish(publish("staff", "id", "token"));
  await stack.cluster.up();
  expect(await stack.onSubscriber("select from pg_indexes where indexname = 'staff_token_idx'")).toHaveLength(1);
});

test("migrations: a partition brings its rows, and a dropped schema leaves the subscriber its own tables", async () => {
  const sql = `create schema sold; create table sold.items (id int primary key) partition by range (id)`;
  stack.declare("sold.sql", sql, { name: "sold", schemas: ["sold"] });
  await stack.cluster.up();
  await asApplication(`create table low (id int primary key); create table high (id int primary key);
    insert into low values (1), (2); insert into high values (11);
    alter table sold.items attach partition low for values from (0) to (10);
    alter table sold.items attach partition high for values from (10) to (20);
    create table sold.equal as select 1 as one from generate_series(1, 5)`);
  expect(await stack.faults()).toEqual([]);

  await stack.onSubscriber("create table sold.sums as select count(*)::int from sold.items");
  await stack.onSubscriber("alter table sold.sums owner to app");
  await asApplication("drop schema sold cascade; create schema sold");
  expect(await stack.faults()).toEqual([]);
  const kept = await stack.onSubscriber("select schemaname from pg_tables where tablename in ('sums', 'items')");
  expect(kept).toEqual([{ schemaname: expect.stringMatching(/^kept_\d+_\d+_sold$/) }]);
  expect(await stack.onSubscriber(`table ${kept[0]!.schemaname}.sums`)).toEqual([{ count: 3 }]);
});

test("migrations: a single partition is truncated, a schema is another role's, and a filtered table gets a new key", async () => {
  const sql = `create schema kept; create table kept.parts (id int primary key) partition by range (id);
    create table kept.low partition of kept.parts for values from (0) to (10);
    create table tenants (id int, tenant int); alter table tenants replica identity full`;
  stack.declare("kept.sql", sql, {
    name: "kept",
    schemas: ["kept"],
    tables: [{ name: "public.tenants", where: "tenant = 5" }],
  });
  await stack.cluster.up();
  await asApplication(`create table kept.high partition of kept.parts for values from (10) to (20);
    insert into kept.parts values (1), (2), (11), (12); truncate kept.low; insert into kept.parts values (1)`);
  await asApplication("truncate kept.high");
  await asApplication("alter table tenants add primary key (id); insert into tenants values (1, 5), (2, 5)");
  await asApplication("delete from tenants where id = 1");
  expect(await stack.faults()).toEqual([]);
  expect(await stack.onSubscriber("table kept.parts")).toEqual([{ id: 1 }]);
  const dump = await stack.cluster.container("pg-1").run(["pg_dump", "--schema=kept", "app"]);
  expect(dump).toContain("kept.high");
  expect(dump).not.toContain("postgres_cluster.");

  await stack.onPublisher("create role keeper; grant keeper to app");
  await asApplication(`drop schema kept cascade; create schema kept authorization keeper;
    create table kept.things (id int primary key); insert into kept.things values (1)`);
  expect(await stack.faults()).toEqual([]);
  expect(await stack.onSubscriber("table kept.things")).toEqual([{ id: 1 }]);

  // As a subscriber of an earlier version has it.
  await stack.onSubscriber("alter table kept.things owner to keeper");
  await stack.cluster.up();
  await asApplication("alter table kept.things add size int; insert into kept.things values (2, 2)");
  expect(await stack.faults()).toEqual([]);
});

test("migrations: a detached partition is used again with other bounds", async () => {
  const sql = `create schema ring; create table ring.parts (id int primary key) partition by range (id);
    create table ring.part partition of ring.parts for values from (0) to (10)`;
  stack.declare("ring.sql", sql, { name: "ring", tables: ["ring.parts"] });
  await stack.cluster.up();
  await asApplication("insert into ring.parts values (1); alter table ring.parts detach partition ring.part");
  await asApplication(`set search_path = ring; truncate part; insert into part values (11);
    alter table parts attach partition part for values from (10) to (20)`);
  const [{ remedy = "" } = {}] = await stack.faults();
  expect(remedy).toContain("delete_from");
  await stack.cluster.paste(/npm run psql .*/.exec(remedy)![0]);
  await until(async () => (await stack.onSubscriber("select from ring.parts where id = 11"))[0], {
    timeout: 60_000,
    onTimeout: () => new Error("the subscriber does not go on"),
  });
});

test("migrations: keys to a table that is not published, an enum's new value in the next file, and disabled triggers", async () => {
  const sql = `create schema trips; create type trips.kind as enum ('bus'); create table trips.lands (code text primary key);
    create table trips.rides (id int primary key, kind trips.kind, land text);
    create table trips.stops (id int primary key, land text) partition by range (id);
    create table trips.first partition of trips.stops for values from (0) to (10);
    create table trips.rest partition of trips.stops default`;
  stack.declare("trips.sql", sql, { name: "trips", tables: ["trips.rides", "trips.stops"] });
  stack.declare("train.sql", "alter type trips.kind add value 'train'");
  stack.declare("rides.sql", "alter table trips.rides alter kind set default 'train'");
  await stack.cluster.up();
  await asApplication(`insert into trips.lands values ('de'); insert into trips.rides values (1, default, 'de');
    insert into trips.stops values (1, 'de'), (11, 'de');
    alter table trips.rides add constraint known foreign key (land) references trips.lands not valid;
    alter table trips.rides validate constraint known;
    alter table trips.stops add foreign key (land) references trips.lands`);
  const statements = ["alter table trips.first disable trigger all", "truncate trips.first"];
  await stack.cluster.container("pg-1").run(["psql", "-d", "app", ...statements.flatMap((each) => ["-c", each])]);
  expect(await stack.faults()).toEqual([]);
  expect(await stack.onSubscriber("select id from trips.stops")).toEqual([{ id: 11 }]);
  // They stay disabled, which pg_dump writes in a way that can't be loaded.
  stack.declare("after.sql", "alter table trips.rides add note text");
  await stack.cluster.up();
});

test("a function that an index calls never runs as superuser, whatever is done to its table", async () => {
  const sql = `create function who() returns int immutable language plpgsql as $$ begin
      begin
        perform set_config('role', 'none', true); -- takes back what the session has left
      exception when insufficient_privilege then null;
      end;
      if (select rolsuper from pg_roles where rolname = current_user) then raise exception 'run as superuser'; end if;
      return 1;
    end $$;
    create table watched (id int primary key, a int);
    create index on watched ((a + who()))`;
  stack.declare("watched.sql", sql, { name: "watched", tables: ["public.watched"] });
  await stack.cluster.up();
  await asApplication("insert into watched select g, g from generate_series(1, 10) g");
  expect(await stack.faults()).toEqual([]);
  await stack.onSubscriber(`create table watchers (id int references watched)`);
  await stack.onSubscriber("select postgres_cluster.copy_again('public.watched')");
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("it is not copied") });
});

test("tables that were made without a word are named, and `up` makes and copies them", async () => {
  // No event trigger hears of it.
  await stack.onPublisher(`create table "Sales"."New One" (id int primary key); insert into "Sales"."New One" values (1);
    create table "Sales".heir (primary key ("Id")) inherits ("Sales"."Order Items")`);
  expect((await stack.faults()).map(({ detail }) => detail)).toEqual([
    `"Sales"."New One" is not published`,
    `"Sales".heir is not published`,
  ]);
  await stack.cluster.up();
  expect(await stack.onSubscriber(`select id from "Sales"."New One"`)).toEqual([{ id: 1 }]);
});

test("the owner can't drop what sends his changes, along with all else that he owns", async () => {
  for (const drop of ["owned by current_user", "routine postgres_cluster.send_change"])
    await expect(asApplication(`drop ${drop} cascade`)).rejects.toThrow("brings schema changes");
  await stack.onPublisher("drop event trigger postgres_cluster_changes");
  await stack.cluster.up();
  await asApplication("alter table orders add sent_again int");
  expect(await stack.faults()).toEqual([]);
});

test("`up` fails while a subscriber differs, also without an edit", async () => {
  await stack.onSubscriber("delete from users");
  expect(await stack.refused()).toMatch(/is missing/);
  await stack.onSubscriber("select postgres_cluster.copy_again('public.users')");
  await stack.cluster.up();
});

test("a transaction in the way is named, others hardly wait, and `up` goes on after it", async () => {
  await withConnection(
    stack.cluster.container("pg-1"),
    async (reader) => {
      await reader.query("begin; select count(*) from public.users");
      stack.declare("late.sql", "alter table users add column late int", { name: "late", tables: ["public.next"] });
      // Each wait is too short to be seen, but the server's log keeps that it was given up.
      const givenUp = async () => {
        const log = await stack.cluster.container("pg-1").logTail(5000);
        return log.split("canceling statement due to user request").length;
      };
      const before = await givenUp();
      const up = stack.cluster.up();
      const seen = async () => (await givenUp()) > before || undefined;
      await Promise.race([up, until(seen, { timeout: 300_000, onTimeout: () => new Error("it never waited") })]);
      await stack.onPublisher("set statement_timeout = '5s'; select count(*) from users");
      await reader.query("commit");
      expect((await up).stdout).toMatch(/waits for session \d+ of postgres/);
    },
    "app",
  );
  expect(await stack.faults()).toEqual([]);
});

test("restarts of the publisher stop no subscription, and rows of 60 MB are compared within a node's memory", async () => {
  stack.declare("big.sql", "create table big (id int primary key, data bytea)", {
    name: "big",
    tables: ["public.big"],
  });
  await stack.cluster.up();
  for (const _ of [1, 2]) await stack.cluster.container("pg-1").handle.restart();
  const write = "insert into big select g, decode(repeat('ab', 60000000), 'hex') from generate_series(1, 2) g";
  const written = async () => stack.onPublisher(write).catch(() => undefined);
  await until(written, { timeout: 60_000, onTimeout: () => new Error("the publisher does not come back") });
  await until(equal, { timeout: 120_000, onTimeout: () => new Error("the subscriber does not go on") });
  for (const node of ["pg-1", "pg-2"]) {
    expect((await stack.cluster.container(node).inspect())?.State.OOMKilled).toBe(false);
  }
});

test("killed walsenders stop nothing, and a subscriber whose slot has lost its WAL gets its tables again", async () => {
  await until(async () => (await stack.faults()).length === 0 || undefined, {
    timeout: 60_000,
    onTimeout: () => new Error("it was not well before"),
  });
  for (const _ of [1, 2, 3]) {
    await stack.onPublisher(`insert into users (name, email) values ('more', random());
      select pg_terminate_backend(active_pid) from pg_replication_slots where active_pid is not null`);
  }
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the subscription does not go on") });

  stack.cluster.configure({ parameters: { max_slot_wal_keep_size: "64MB" } });
  await stack.cluster.up();
  await stack.cluster.container("pg-2").handle.stop();
  await stack.onPublisher("insert into users (name, email) values ('unseen', 'unseen')");
  const lost = async () => {
    await stack.onPublisher("create table filler as select repeat(md5(g::text), 100) from generate_series(1, 20000) g");
    await stack.onPublisher("drop table filler");
    for (const statement of ["select pg_switch_wal()", "checkpoint"]) await stack.onPublisher(statement);
    const [slot] = await stack.onPublisher(
      "select wal_status from pg_replication_slots where slot_name = 'subscriber_pg_2'",
    );
    return slot?.wal_status === "lost" || undefined;
  };
  await until(lost, { timeout: 120_000, onTimeout: () => new Error("the slot keeps everything") });
  await stack.cluster.container("pg-2").handle.start();
  expect((await stack.faults()).length).toBeGreaterThan(0);
  // Nothing was edited, so `up` converges by itself, which it tells like all progress.
  expect((await stack.cluster.up()).stderr).toMatch(/its slot is gone, so its tables are copied again/);
  expect(await stack.faults()).toEqual([]);
});

test("a subscriber whose data is gone begins anew", async () => {
  await stack.addSubscriber("pg-3");
  await stack.cluster.up();
  const {
    container,
    keeps: { volume },
  } = stack.cluster.plan.nodes.find(({ name }) => name === "pg-2")!;
  await new Container(container).handle.remove({ force: true });
  await new Docker().getVolume(volume).remove();
  expect((await stack.cluster.up()).stdout).toMatch(/pg-2: its data is gone, so it begins anew/);
  await stack.cluster.run("backup");
  expect(await stack.faults()).toEqual([]);
});
