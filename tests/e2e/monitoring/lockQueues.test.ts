import { expect, test } from "vitest";
import type { Status } from "../../../src/health/status.ts";
import { startCluster } from "../../support/cluster.ts";
import { blockReplay, unlimitedDelay } from "../../support/recoveryConflict.ts";
import { Webhook } from "../../support/webhook.ts";

test("reads that queue behind a migration, and a standby's blocked replay, are faults with remedies that work", async () => {
  using webhook = await Webhook.start();
  await using cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    notify: { url: webhook.url },
    parameters: unlimitedDelay,
  });
  const eventually = { timeout: 240_000, interval: 5_000 };
  const status = async (): Promise<Status> => JSON.parse((await cluster.try("status", "--json")).stdout);
  const faults = async () => (await status()).faults.filter(({ ok }) => !ok);
  const primary = await cluster.primary();
  const pidsOf = async (name: string, wait: string) => {
    const query = `select pid from pg_stat_activity where application_name = '${name}' and wait_event = '${wait}'`;
    return (await cluster.sql<{ pid: number }>(primary, query)).map(({ pid }) => pid);
  };
  const begin = async (name: string, statement: string, wait: string, count = 1) => {
    await cluster.shell(primary, `PGAPPNAME=${name} psql -d app -c "${statement}" &> /dev/null &`);
    await expect.poll(() => pidsOf(name, wait), { timeout: 60_000 }).toHaveLength(count);
    return (await pidsOf(name, wait))[0]!;
  };

  await expect.poll(() => webhook.heard, eventually).toMatchObject([{ health: "healthy" }]);
  await cluster.sql(primary, "create table files (id int)", "app");
  const dump = await begin("pg_dump", "lock files in access share mode; select pg_sleep(900)", "PgSleep");
  const migration = await begin("migrate", "alter table files add mime text default 'secret'", "relation");
  for (const count of [1, 2, 3]) await begin("web", "select count(*) from files", "relation", count);

  const queue = `lock queue on public.files in app for over a minute; clients waiting: 4. Held by session ${dump} (postgres, pg_dump: lock files in access share mode; select pg_sleep(?)). First in the queue: session ${migration} (postgres, migrate: alter table files add mime text default …). To cancel the waiting statement: select pg_cancel_backend(${migration})`;
  // The lock queue comes first, so that it is what the one notification of "degraded" names.
  await expect.poll(faults, eventually).toMatchObject([{ check: "locks", node: primary, detail: queue }]);
  await blockReplay(cluster, "lock");
  await expect.poll(() => webhook.heard.at(-1), eventually).toMatchObject({ health: "degraded", reasons: [queue] });
  await expect.poll(faults, eventually).toHaveLength(2);
  const found = await faults();
  expect(found.find(({ check }) => check === "lag")!.detail).toContain("WAL replay waits on a lock conflict");

  for (const { remedy } of found) await cluster.paste(/`(.+?)`/.exec(remedy!)![1]!);
  await expect.poll(async () => (await status()).health, eventually).toBe("healthy");
  expect(await pidsOf("web", "relation")).toEqual([]);
  expect(await pidsOf("pg_dump", "PgSleep")).toEqual([dump]);
});
