import { expect, test } from "vitest";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { startCluster } from "../../support/cluster.ts";
import { fillBuildCache, rollOut } from "../../support/rollOut.ts";

test("newer packages reach the standbys first, with one switchover and without a lost row", async () => {
  const names = ["pg-1", "pg-2"];
  await using cluster = await startCluster("async", { nodes: names.map((name) => ({ name })) });
  const timeline = async () => {
    const [row] = await cluster.sql<{ timeline: number }>(
      "pg-1",
      "select timeline_id as timeline from pg_control_checkpoint()",
    );
    return row!.timeline;
  };
  const images = () => Promise.all(names.map(async (name) => (await cluster.container(name).inspect())!.Image));
  const data = () =>
    Promise.all(names.map((name) => cluster.shell(name, "stat -c %i /var/lib/postgresql/data/PG_VERSION")));
  const [oldTimeline, before, kept] = [await timeline(), await images(), await data()];

  cluster.configure({ updated: "2026-12-20" });
  await fillBuildCache(cluster);
  await using witness = await Witness.start({
    connectionString: await cluster.connectionString(),
    clients: 4,
    rate: 50,
  });
  await rollOut(cluster);
  expect((await witness.stop()).lost).toEqual([]);

  const [first, second] = await images();
  expect(first).toBe(second);
  expect(before).not.toContain(first);
  await cluster.sql(await cluster.primary(), "checkpoint");
  await expect.poll(timeline).toBe(oldTimeline + 1);
  expect(await data()).toEqual(kept);
  expect((await cluster.verify()).ok).toBe(true);
});

test("a rolling update stops while an updated node is not streaming", async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  await using cluster = await startCluster("async", { nodes, backups: { enabled: false } });
  const primary = await cluster.primary();
  const standby = primary === "pg-1" ? "pg-2" : "pg-1";
  const { Id } = (await cluster.container(primary).inspect())!;
  // An extension changes the image, and builds faster than newer packages do.
  cluster.configure({ databases: [{ name: "app", extensions: ["hll"] }] });
  const targets = ["image", "files", standby].flatMap((name) => ["--target", `**::${name}`]);
  await cluster.pulumi("up", "--yes", "--skip-preview", ...targets);
  await cluster.sql(primary, "alter role replicator nologin");
  await cluster.sql(primary, "select pg_terminate_backend(pid) from pg_stat_replication");
  const { exitCode, stderr } = await cluster.try("up", "--yes");
  expect(stderr).toContain(`${standby} has the new image, but is not streaming from the primary`);
  expect(exitCode).toBe(1);
  expect((await cluster.container(primary).inspect())!.Id).toBe(Id);
});
