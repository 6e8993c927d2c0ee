import { setTimeout as delay } from "node:timers/promises";
import pg from "pg";
import { expect, test } from "vitest";
import { LogicalStack } from "../../support/logical.ts";
import { until } from "../../support/until.ts";

test("the publisher dies ten times under load: no acknowledged row is missing or duplicated on a subscriber", async () => {
  await using stack = await LogicalStack.start({ standby: true, backups: true });
  await stack.onPublisher("insert into users (name, email) values ('one', 'one')");
  const connectionString = await stack.cluster.connectionString();
  const acknowledged: string[] = [];
  let over = false;
  const write = async () => {
    while (!over) {
      const client = new pg.Client({ connectionString, connectionTimeoutMillis: 10_000 });
      client.on("error", () => {}); // the connection ends with the publisher
      try {
        await client.connect();
        while (!over) {
          const { rows } = await client.query("insert into orders (user_id, amount) values (1, 5) returning id");
          acknowledged.push(rows[0].id);
          await delay(5); // leaves processor time to the nodes that rejoin
        }
      } catch {
        // Not acknowledged: the row may or may not exist.
      }
      await client.end().catch(() => {});
    }
  };
  const writing = [write(), write(), write()];
  await using _writers = {
    async [Symbol.asyncDispose]() {
      over = true;
      await Promise.all(writing);
    },
  };
  for (let kill = 0; kill < 10; kill++) {
    const primary = await until(
      async () => {
        const node = await publisher(stack);
        if (!node) return undefined;
        // Patroni lets a standby take over a second after commits wait for it.
        const members = await stack.cluster.shell(node, "patronictl list").catch(() => "");
        if (!members.includes("Quorum Standby")) return undefined;
        const other = node === "pg-1" ? "pg-3" : "pg-1";
        const slots = "select from pg_replication_slots where synced and not temporary";
        return (await stack.cluster.sql(other, slots).catch(() => [])).length === 1 ? node : undefined;
      },
      { timeout: 120_000, onTimeout: () => new Error(`no standby is ready before kill ${kill + 1}`) },
    );
    const before = acknowledged.length;
    await stack.cluster.container(primary).handle.kill();
    const writesResumed = async () => acknowledged.length > before + 50 || undefined;
    await until(writesResumed, { timeout: 60_000, onTimeout: () => new Error(`no writes after kill ${kill + 1}`) });
    await stack.cluster.container(primary).handle.start();
  }
  over = true;
  await Promise.all(writing);
  // Also compares every row of both sides.
  await stack.cluster.up();
  expect(await stack.faults()).toEqual([]);
  const copied = new Set((await stack.onSubscriber("select id from orders")).map(({ id }) => id));
  expect(acknowledged.filter((id) => !copied.has(id))).toEqual([]);
  expect(acknowledged.length).toBeGreaterThan(500);
});

const publisher = async ({ cluster }: LogicalStack) => {
  for (const name of ["pg-1", "pg-3"]) {
    const [row] = await cluster.sql(name, "select pg_is_in_recovery() as standby").catch(() => []);
    if (row?.standby === false) return name;
  }
  return undefined;
};
