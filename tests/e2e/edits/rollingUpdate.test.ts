import { expect, test } from "vitest";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { startCluster } from "../../support/cluster.ts";
import { fillBuildCache, rollOut } from "../../support/rollOut.ts";
import { until } from "../../support/until.ts";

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

test("a rolling update stops no node until the new etcd is healthy", async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  await using cluster = await startCluster("async", { nodes, backups: { enabled: false } });
  await cluster.run("switchover", "--to", "pg-2");
  const [arbiter, standby] = [cluster.container("arbiter"), cluster.container("pg-1")];
  const [oldArbiter, oldStandby] = [(await arbiter.inspect())!.Id, (await standby.inspect())!.Id];
  const options = { timeout: 240_000, interval: 20, onTimeout: () => new Error("the update did not get that far") };
  const isReplaced = async () => {
    const info = await arbiter.inspect();
    return (info?.State.Running && info.Id !== oldArbiter) || undefined;
  };
  const paused = until(isReplaced, options).then(() => arbiter.handle.pause());
  const outlastRetryTimeout = async () => {
    await paused;
    const since = Math.floor(Date.now() / 1000);
    const isFailsafe = async () =>
      /failsafe mode is enabled/.exec(await cluster.container("pg-2").logSince(since))?.[0];
    await until(isFailsafe, { ...options, interval: 500 });
    expect(await standby.inspect()).toMatchObject({ Id: oldStandby, State: { Running: true } });
    expect(await cluster.primary()).toBe("pg-2");
    await arbiter.handle.unpause();
  };

  cluster.configure({ resources: { shmSize: "128MB" } });
  const args = ["--yes", "--", "--replace", "**::arbiter"];
  const { exitCode, stdout } = await cluster.disturb("Waiting for etcd", outlastRetryTimeout, "up", ...args);
  expect(exitCode, stdout).toBe(0);
  expect((await standby.inspect())!.Id).not.toBe(oldStandby);
});
