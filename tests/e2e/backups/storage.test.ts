import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Docker from "dockerode";
import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { faultOf, repository } from "../../support/backups.ts";
import { startCluster, TestCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";
import { secretKey, startGarage } from "../../support/s3Server.ts";

/** Repositories that are full, new, or in a bucket. */

test("a full repository stops no write, is reported, and recovers once there is disk space", async () => {
  await using cluster = await TestCluster.create({ mode: "async", ...two });
  const DriverOpts = { type: "tmpfs", device: "tmpfs", o: "size=300m,uid=999,gid=999,mode=0700" };
  await new Docker().createVolume({ Name: `${cluster.name}-backups`, Driver: "local", DriverOpts });
  await cluster.up();
  await cluster.run("backup");
  await cluster.shell("backup", `cat /dev/zero > ${repository}/filler || true`);
  for (const _ of [1, 2, 3]) {
    await cluster.sql(await cluster.primary(), "create table if not exists t (); select pg_switch_wal()", "app");
    const { exitCode, stderr } = await cluster.try("backup");
    expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/No space left|no disk space/)]);
  }
  expect(await faultOf(cluster, "backup")).toMatch(/No space left|no disk space/);
  expect((await cluster.try("backups")).stdout).toMatch(/last attempt failed/);
  await cluster.shell("backup", `rm ${repository}/filler`);
  await cluster.run("backup");
  expect(await faultOf(cluster, "backup")).toBe(undefined);
});

test("a repository that was created after the last failover is enough for a restore", async () => {
  await using cluster = await startCluster("async", two);
  await cluster.run("switchover");
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-backups-"));
  try {
    cluster.configure({ backups: { folder } });
    await cluster.up();
    await cluster.sql(await cluster.primary(), "create table t as select 1 as id", "app");
    await cluster.run("backup");
    await cluster.run("restore", "--in-place", "--yes");
    expect(await cluster.sql(await cluster.primary(), "select id from t", "app")).toEqual([{ id: 1 }]);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("Garage, which has no versioning: encrypted backups are restored, and with another passphrase nothing is overwritten", async () => {
  await using resources = new AsyncDisposableStack();
  const s3 = await startGarage(resources);
  const cluster = resources.use(await TestCluster.create({ mode: "async", ...two, backups: { s3 } }));
  await cluster.setSecret("s3SecretKey", secretKey);
  await cluster.setSecret("backupPassphrase", "correct horse");
  await cluster.up();
  await cluster.sql(await cluster.primary(), "create table t as select 1 as id", "app");
  await cluster.run("backup");
  expect((await cluster.run("status")).stdout).toContain("the bucket is not versioned");
  const past = await cluster.try("restore", "--in-place", "--repository-at", "1 minute ago");
  expect([past.exitCode, past.stderr]).toEqual([1, expect.stringContaining("versioning has never been turned on")]);
  await cluster.run("restore", "--as", `${cluster.name}-back`);
  const restored = new Container(`${cluster.name}-back-pg-1`);
  const { rows } = await withConnection(restored, (client) => client.query("select id from public.t"), "app");
  expect(rows).toEqual([{ id: 1 }]);
  await cluster.removeCopies();
  await cluster.setSecret("backupPassphrase", "battery staple");
  await cluster.try("up", "--yes");
  expect((await cluster.try("backup")).stderr).toMatch(/passphrase/);
  expect(await faultOf(cluster, "backup")).toMatch(/passphrase/);
  const refused = await cluster.try("restore", "--in-place");
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("it has another passphrase")]);
  await cluster.setSecret("backupPassphrase", "correct horse");
  await cluster.up();
  await cluster.run("backup");
  await cluster.run("status");
});
