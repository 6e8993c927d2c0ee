import { expect, test } from "vitest";
import { etcdctl } from "../../../src/cluster/etcdMembers.ts";
import { startCluster } from "../../support/cluster.ts";

test("a node that dies right after its promotion rejoins, because the next primary takes another timeline", async () => {
  await using cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    backups: { enabled: false },
  });
  const eventually = { timeout: 120_000, interval: 500 };
  const timelineOf = async (node: string) =>
    (await cluster.sql(node, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)::int as id"))[0]!.id;
  await cluster.container("pg-1").handle.kill();
  await expect.poll(() => timelineOf("pg-2"), eventually).toBe(2);
  await cluster.sql("pg-2", "checkpoint");
  await cluster.container("pg-2").handle.kill();
  // As if pg-2 had died before its Patroni recorded the promotion.
  for (const key of ["history", "failsafe"])
    await cluster.container("arbiter").run([...etcdctl, "del", `/service/${cluster.name}/${key}`]);
  await cluster.container("pg-1").handle.start();
  await expect.poll(() => timelineOf("pg-1"), eventually).toBe(3);
  await cluster.container("pg-2").handle.start();
  await expect.poll(() => cluster.verify(), eventually).toMatchObject({ ok: true });
});
