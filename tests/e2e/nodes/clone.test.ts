import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import pg from "pg";
import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { paths } from "../../../src/model/paths.ts";
import { repository } from "../../support/backups.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { other, two } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** Where a new standby gets its data from, and what it needs for that. */

const awaitRowCount = (cluster: TestCluster, node: string, table: string, rows: number) =>
  until(
    async () => {
      const [row] = await cluster
        .sql<{ rows: number }>(node, `select count(*)::int as rows from ${table}`, "app")
        .catch(() => []);
      return row?.rows === rows || undefined;
    },
    { timeout: 90_000, onTimeout: () => new Error(`${node} does not have the rows of ${table}`) },
  );

test("standbys get the primary's tablespaces, and a clone without enough disk space is refused", async () => {
  await using cluster = await startCluster("quorum", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  const primary = await cluster.primary();
  const standby = primary === "pg-1" ? "pg-2" : "pg-1";

  // The standby has no such folder, and every commit waits for it.
  await cluster.shell(primary, "mkdir /var/lib/postgresql/fast");
  await cluster.sql(primary, "create tablespace fast location '/var/lib/postgresql/fast'");
  await cluster.sql(primary, "create table t tablespace fast as select generate_series(1, 1000) as id", "app");
  await awaitRowCount(cluster, standby, "t", 1000);
  await cluster.shell(standby, `patronictl reinit --force ${cluster.name} ${standby}`);
  await delay(2_000); // Patroni has only noted the request
  await awaitRowCount(cluster, standby, "t", 1000);

  const volume = `${cluster.name}-pg-3-data`;
  const DriverOpts = { type: "tmpfs", device: "tmpfs", o: "size=30m,uid=999,gid=999,mode=0700" };
  await new Docker().createVolume({ Name: volume, Driver: "local", DriverOpts });
  cluster.configure({ nodes: [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }] });
  const refused = await cluster.try("up", "--yes");
  expect(refused.exitCode).not.toBe(0);
  expect(`${refused.stdout}${refused.stderr}`).toMatch(
    /pg-3: no disk space for a copy: it needs \d+ MB, .* and \d+ MB are free/,
  );
  await cluster.shell("pg-3", "head -c 100M /dev/zero > /var/lib/postgresql/other || true");
  expect((await cluster.try("status")).stdout).toMatch(/disk: pg-3: the disk with \/var\/lib\/postgresql is full/);
  expect(await cluster.primary()).toBe(primary);
  cluster.configure({ nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  await cluster.up();
  expect(await cluster.container("pg-3").inspect()).toBeUndefined();
});

test("a new standby is cloned from the newest backup where that is faster, and by a base backup otherwise", async () => {
  await using cluster = await startCluster("async", two);
  const rows = 900_000;
  await cluster.sql(
    await cluster.primary(),
    `create table t as select g as id, repeat(md5(g::text), 30) as text from generate_series(1, ${rows}) g`,
    "app",
  );
  await cluster.sql(await cluster.primary(), "vacuum (freeze) t", "app"); // or autovacuum would write as much WAL again
  await cluster.run("backup", "--full");
  const standby = (await cluster.primary()) === "pg-1" ? "pg-2" : "pg-1";
  await cluster.run("switchover", "--to", standby);
  /** Re-clones the other node. Returns the label of the backup that the clone came from, if any. */
  const reclone = async (): Promise<string | undefined> => {
    const node = standby === "pg-1" ? "pg-2" : "pg-1";
    await cluster.sql(standby, "insert into t values (0)", "app");
    await cluster.shell(node, `patronictl reinit --force --wait ${cluster.name} ${node}`);
    // The check of the backups rightly fails once it has noticed the WAL file that this test deletes.
    const streams = async () =>
      (await cluster.verify()).findings.every(({ ok, check }) => ok || check === "backup") || undefined;
    await until(streams, { timeout: 60_000, onTimeout: () => new Error(`${node} does not replicate`) });
    const count = "select count(*)::int as rows from t";
    expect(await cluster.sql(node, count, "app")).toEqual(await cluster.sql(standby, count, "app"));
    return JSON.parse(await cluster.shell(node, "cat /var/lib/postgresql/clone.json")).backup;
  };
  expect(await reclone()).toMatch(/^\d{8}-\d{6}F$/); // of the previous timeline
  await cluster.shell("backup", `cd ${repository}/archive; rm "$(find . -name '*.zst' | sort | tail -1)"`);
  expect(await reclone()).toBe(undefined);
  await cluster.run("backup");
  expect(await reclone()).toMatch(/D$/);
  await cluster.sql(
    standby,
    "select count(pg_switch_wal()), count(pg_logical_emit_message(false, '', repeat('x', 16000000))) from generate_series(1, 20)",
    "app",
  );
  expect(await reclone()).toBe(undefined);
});

test("the primary is removed while the other node is replaced: clients do not wait for a new node's clone", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  const connectionString = await cluster.connectionString();
  const nodes = [{ name: other(await cluster.primary()) }, { name: "pg-3" }];
  cluster.configure({ nodes, resources: { shmSize: "300MB" }, baseBackup: { maxRate: "500kB" } });
  const up = cluster.up();
  const added = new Container(`${cluster.name}-pg-3`);
  const writes = async () => {
    if (!(await added.inspect())?.State.Running) return undefined;
    const client = new pg.Client({ connectionString, connectionTimeoutMillis: 2_000 }).on("error", () => {});
    return client.connect().then(
      () => client.end().then(() => true),
      () => undefined,
    );
  };
  await until(writes, { timeout: 300_000, interval: 500, onTimeout: () => new Error("clients cannot connect") });
  const { exitCode } = await added.exec(["test", "-e", `${paths.dataVolume}/clone.json`]);
  await up;
  expect(exitCode, "the clone had already finished").toBe(1);
  await added.run(["test", "-e", `${paths.dataVolume}/clone.json`]);
});
