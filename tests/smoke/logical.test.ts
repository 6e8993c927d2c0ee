import { afterAll, beforeAll, expect, test } from "vitest";
import { withConnection } from "../../src/postgres/connections.ts";
import { LogicalStack } from "../support/logical.ts";
import { until } from "../support/until.ts";

/** The main scenario of mode logical: a shop whose schema changes, and whose publisher dies, while its clients write. */
let stack: LogicalStack;
beforeAll(async () => {
  stack = await LogicalStack.start({ standby: true, backups: true });
});
afterAll(() => stack?.[Symbol.asyncDispose]());

/** The names of the tables that the subscriber has copied so far. */
async function copied(): Promise<readonly string[]> {
  const log = await stack.cluster.container("pg-2").logs({});
  return [...log.matchAll(/table synchronization worker .*, table "(\w+)" has started/g)].map(([, table]) => table!);
}

const order = "insert into orders (user_id, amount) values (1, 9.95)";

test("a migration that adds, renames and drops reaches subscribers while clients write, and copies only what is new", async () => {
  const before = await copied();
  await stack.onPublisher("insert into users (name, email) select g, g from generate_series(1, 1000) g");
  stack.declare(
    "migration.sql",
    `begin;
     alter table orders add column note text not null default 'none';
     alter table orders rename column created_at to placed_at;
     alter table users drop column password_hash;
     create table items (id int primary key, name text, user_id bigint references users);
     insert into items values (1, 'a seed row', 1); -- references an existing row
     commit;`,
    { name: "items", tables: ["public.items"] },
  );
  stack.cluster.configure({ parameters: { work_mem: "5MB" } });
  const { written, errors } = await stack.whileWriting(order, () => stack.cluster.up());
  expect(errors).toEqual([]);
  for (const node of ["pg-1", "pg-2"]) {
    expect(await stack.cluster.sql(node, "show work_mem", "app")).toEqual([{ work_mem: "5MB" }]);
  }
  expect(written).toBeGreaterThan(0);
  expect((await copied()).slice(before.length)).toEqual(["items"]);
  expect(await stack.faults()).toEqual([]);
  const [counts] = await stack.onSubscriber(`select (select count(*) from orders)::int as orders,
    (select count(*) from users)::int as users, (select count(*) from items)::int as items`);
  expect(counts).toEqual({ orders: written, users: 1000, items: 1 });
});

test("a declaration that PostgreSQL rejects is reported with its stack key, and changes nothing", async () => {
  stack.declare("wrong.sql", "create table half (id int)", { name: "wrong", tables: ["public.haIf"] });
  expect(await stack.refused()).toMatch(/publications\[\d\] \(wrong\): relation "public.haIf" does not exist/);
  expect(await stack.onPublisher("select to_regclass('half') as half")).toEqual([{ half: null }]);
  stack.withdraw("wrong.sql", "wrong");
  const loose = "create table loose (a int, at point); alter table loose replica identity full";
  stack.declare("loose.sql", loose, { name: "loose", tables: ["public.loose"] });
  expect(await stack.refused()).toMatch(/loose has no key.*could not identify an equality operator for type point/);
  stack.withdraw("loose.sql", "loose");
});

test("a subscriber is added, and `up` names the transaction that its slot waits for", async () => {
  await stack.addSubscriber("pg-4");
  const writer = stack.cluster.container("pg-1");
  const { stdout } = await withConnection(
    writer,
    async (client) => {
      await client.query("begin; insert into public.orders (user_id, amount) values (1, 5)");
      const up = stack.cluster.up();
      const waiting = `select from pg_stat_activity where wait_event_type = 'Lock'
        and query like '%pg_create_logical_replication_slot%' and now() - query_start > '2 s'`;
      const seen = async () => (await stack.onPublisher(waiting)).length > 0 || undefined;
      await Promise.race([
        up,
        until(seen, { timeout: 300_000, onTimeout: () => new Error("the slot's creation never waited for a lock") }),
      ]);
      await client.query("commit");
      return up;
    },
    "app",
  );
  expect(stdout).toMatch(/waits for session \d+ of postgres/);
  expect(await stack.cluster.sql("pg-4", "select count(*)::int as users from users", "app")).toEqual([{ users: 1000 }]);
});

test("the publisher dies: its standby takes over, and the subscriber continues without a missing or duplicate row", async () => {
  const publisher = stack.cluster.container("pg-1").handle;
  const synchronised = async () => {
    const slots = "select from pg_replication_slots where synced and not temporary";
    return (await stack.cluster.sql("pg-3", slots)).length === 2 || undefined;
  };
  await until(synchronised, { timeout: 120_000, onTimeout: () => new Error("the standby lacks a slot") });
  await publisher.kill();
  const arrived = async () => {
    const rows = await stack.onSubscriber("select from users where name = 'after'");
    return rows.length === 1 || undefined;
  };
  await stack.cluster.shell(
    "pg-3",
    "until psql -d app -c \"insert into users (name, email) values ('after', 'after')\"; do sleep 0.1; done",
  );
  await until(arrived, { timeout: 60_000, onTimeout: () => new Error("the row did not reach the subscriber") });
  await publisher.start();
  expect(await stack.faults()).toEqual([]);
});
