import { afterAll, beforeAll, expect, test } from "vitest";
import { dryRunChanges } from "../../../src/features/logical/dryRun.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { LogicalStack } from "../../support/logical.ts";
import { until } from "../../support/until.ts";

/** Schema changes that an application makes on the publisher reach the subscriber. */

const equal = async () => (await stack.faults()).length === 0 || undefined;

let stack: LogicalStack;
beforeAll(async () => {
  stack = await LogicalStack.start();
  await stack.onPublisher("insert into users (name, email) select g, g from generate_series(1, 100) g");
});
afterAll(() => stack?.[Symbol.asyncDispose]());

test("a subscriber's trigger that changes replicated rows is named, and its remedy copies the table again unchanged", async () => {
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
  expect(fault?.remedy).toMatch(/replicated rows may have been changed by trigger keep, shout;/);
  await stack.onSubscriber("select postgres_cluster.copy_again('public.noted')");
  const copied = async () => (await stack.faults())[0]?.detail.startsWith("public.noted: ") || undefined;
  await until(copied, {
    timeout: 60_000,
    onTimeout: () => new Error("the table is not copied again"),
  });
  const modes = "select distinct tgenabled as mode from pg_trigger where tgname in ('shout', 'keep')";
  expect(await stack.onSubscriber(modes)).toEqual([{ mode: "A" }]);
  expect(await stack.followRemedies()).toBe(1);
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the remedy does not help") });
});

test("migrations: a truncation that a foreign key blocks has a remedy, and a replaced table is reported as unpublished", async () => {
  stack.declare("carts.sql", "create table carts (id int primary key)", { name: "carts", tables: ["public.carts"] });
  await stack.cluster.up();
  await stack.asApplication(
    `create table cart_items (cart int references carts); create table cart_notes (cart int references carts)`,
  );
  await stack.asApplication("insert into carts values (1); truncate carts cascade; insert into carts values (2)");
  expect(await stack.followRemedies()).toBe(1);
  expect(await stack.faults()).toEqual([]);

  await stack.asApplication(`create table fresh (id int primary key); insert into fresh values (3);
    drop table carts cascade; alter table fresh rename to carts`);
  expect(await stack.faults()).toMatchObject([{ detail: "public.carts is not published" }]);
  await stack.cluster.up();
  expect(await stack.onSubscriber("table carts")).toEqual([{ id: 3 }]);
});

test("migrations: constraints on an unpublished column do not stall replication, and apply once the column is published", async () => {
  const publish = (name: string, ...columns: string[]) => ({ name, tables: [{ name: "public.staff", columns }] });
  const sql = `create table staff (id int primary key, pay int not null); insert into staff values (1, 1), (2, 2)`;
  stack.declare("staff.sql", sql, publish("staff", "id"));
  await stack.cluster.up();
  await stack.asApplication(`alter table staff add locale text not null default 'en'; alter table staff alter locale drop default;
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
  await stack.asApplication(`create table low (id int primary key); create table high (id int primary key);
    insert into low values (1), (2); insert into high values (11);
    alter table sold.items attach partition low for values from (0) to (10);
    alter table sold.items attach partition high for values from (10) to (20);
    create table sold.equal as select 1 as one from generate_series(1, 5)`);
  expect(await stack.faults()).toEqual([]);

  await stack.onSubscriber("create table sold.sums as select count(*)::int from sold.items");
  await stack.onSubscriber("alter table sold.sums owner to app");
  await stack.asApplication("drop schema sold cascade; create schema sold");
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
  await stack.asApplication(`create table kept.high partition of kept.parts for values from (10) to (20);
    insert into kept.parts values (1), (2), (11), (12); truncate kept.low; insert into kept.parts values (1)`);
  await stack.asApplication("truncate kept.high");
  await stack.asApplication("alter table tenants add primary key (id); insert into tenants values (1, 5), (2, 5)");
  await stack.asApplication("delete from tenants where id = 1");
  expect(await stack.faults()).toEqual([]);
  expect(await stack.onSubscriber("table kept.parts")).toEqual([{ id: 1 }]);
  const dump = await stack.cluster.container("pg-1").run(["pg_dump", "--schema=kept", "app"]);
  expect(dump).toContain("kept.high");
  expect(dump).not.toContain("postgres_cluster.");

  await stack.onPublisher("create role keeper; grant keeper to app");
  await stack.asApplication(`drop schema kept cascade; create schema kept authorization keeper;
    create table kept.things (id int primary key); insert into kept.things values (1)`);
  expect(await stack.faults()).toEqual([]);
  expect(await stack.onSubscriber("table kept.things")).toEqual([{ id: 1 }]);

  // The owner that the table has on a subscriber of an earlier release.
  await stack.onSubscriber("alter table kept.things owner to keeper");
  await stack.cluster.up();
  await stack.asApplication("alter table kept.things add size int; insert into kept.things values (2, 2)");
  expect(await stack.faults()).toEqual([]);
});

test("migrations: a detached partition is used again with other bounds", async () => {
  const sql = `create schema ring; create table ring.parts (id int primary key) partition by range (id);
    create table ring.part partition of ring.parts for values from (0) to (10)`;
  stack.declare("ring.sql", sql, { name: "ring", tables: ["ring.parts"] });
  await stack.cluster.up();
  await stack.asApplication("insert into ring.parts values (1); alter table ring.parts detach partition ring.part");
  await stack.asApplication(`set search_path = ring; truncate part; insert into part values (11);
    alter table parts attach partition part for values from (10) to (20)`);
  const [{ remedy = "" } = {}] = await stack.faults();
  expect(remedy).toContain("delete_from");
  await stack.cluster.paste(/npm run psql .*/.exec(remedy)![0]);
  await until(async () => (await stack.onSubscriber("select from ring.parts where id = 11"))[0], {
    timeout: 60_000,
    onTimeout: () => new Error("the subscriber does not resume"),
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
  await stack.asApplication(`insert into trips.lands values ('de'); insert into trips.rides values (1, default, 'de');
    insert into trips.stops values (1, 'de'), (11, 'de');
    alter table trips.rides add constraint known foreign key (land) references trips.lands not valid;
    alter table trips.rides validate constraint known;
    alter table trips.stops add foreign key (land) references trips.lands`);
  const statements = ["alter table trips.first disable trigger all", "truncate trips.first"];
  await stack.cluster.container("pg-1").run(["psql", "-d", "app", ...statements.flatMap((each) => ["-c", each])]);
  expect(await stack.faults()).toEqual([]);
  expect(await stack.onSubscriber("select id from trips.stops")).toEqual([{ id: 11 }]);
  // The triggers stay disabled, which pg_dump writes as SQL that cannot be restored.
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
  await stack.asApplication("insert into watched select g, g from generate_series(1, 10) g");
  expect(await stack.faults()).toEqual([]);
  await stack.onSubscriber(`create table watchers (id int references watched)`);
  await stack.onSubscriber("select postgres_cluster.copy_again('public.watched')");
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the table is not copied again") });
});

test("the owner cannot drop the objects that replicate DDL, and `up` repairs them", async () => {
  await expect(stack.asApplication("drop routine postgres_cluster.send_change cascade")).rejects.toThrow(
    "must be owner",
  );
  await stack.onPublisher("drop event trigger postgres_cluster_changes");
  await stack.cluster.up();
  await stack.asApplication("alter table orders add sent_again int");
  expect(await stack.faults()).toEqual([]);
});

test("triggers that a schema file fires run with the owner's privileges and search_path", async () => {
  await stack.onPublisher("alter database app set search_path = shop, public");
  stack.declare(
    "guests.sql",
    `create schema shop; create table guests (id int primary key); create table seen (who text);
     create function note() returns trigger language plpgsql as $$ begin
       begin execute 'reset role'; exception when others then null; end;
       insert into shop.seen values (current_user); return null; end $$;
     create constraint trigger late after insert on guests deferrable initially deferred for each row execute function note();
     create trigger early before update on guests for each statement execute function note()`,
    { name: "guests", tables: ["shop.guests"] },
  );
  stack.declare("rows.sql", "insert into guests values (1)");
  await stack.cluster.up();
  expect(await stack.onPublisher("select who from shop.seen")).toEqual([{ who: "app" }]);
  expect(await stack.onSubscriber("select id from shop.guests")).toEqual([{ id: 1 }]);
  expect(await stack.faults()).toEqual([]);
});

test("a dry run whose schema dump fails at once reports pg_dump's error, and causes no unhandled rejection", async () => {
  const container = stack.cluster.container("pg-1");
  const plan = { ...stack.cluster.plan, database: "missing" };
  const dryRun = withConnection(container, (client) => dryRunChanges(plan, client, container, async () => {}));
  await expect(dryRun).rejects.toThrow(/pg_dump: .*"missing" does not exist/);
});
