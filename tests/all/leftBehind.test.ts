import { expect, test } from "vitest";
import { until } from "../../src/place/until.ts";
import { startCluster } from "../integration/support/cluster.ts";

test("without backups, a former primary that has missed too much is cloned, though it never gets to answer", async () => {
  await using cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    backups: { enabled: false },
    parameters: { max_slot_wal_keep_size: "64MB" },
  });
  const former = await cluster.primary();
  const next = former === "pg-1" ? "pg-2" : "pg-1";
  const soon = (what: string, holds: () => Promise<boolean>) =>
    until(async () => (await holds()) || undefined, {
      timeout: 120_000,
      interval: 500,
      onTimeout: () => new Error(`waited in vain until ${what}`),
    });
  await cluster.container(former).handle.kill();
  await soon("another one leads", async () => (await cluster.primary().catch(() => former)) === next);
  for (let file = 0; file < 14; file++)
    await cluster.sql(next, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");
  await cluster.sql(next, "checkpoint");
  await cluster.container(former).handle.start();
  const streams = "select from pg_stat_replication where state = 'streaming' and replay_lsn is not null";
  await soon("it follows", async () => (await cluster.sql(next, streams)).length > 0);
  expect(await cluster.container(former).logTail(2000)).toContain("clone: ");
});
