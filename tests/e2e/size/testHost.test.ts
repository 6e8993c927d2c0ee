import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

test("restore tests run on their declared host, and backups go on while its container is frozen", async () => {
  using parent = mkdtempDisposableSync(join(tmpdir(), "postgres-cluster-copies-"));
  const restoreTest = { host: "h1", folder: join(parent.path, "copies") };
  await using site = await ClusterOnHosts.start(3, 2, { backups: { restoreTest } });
  const { cluster } = site;
  await cluster.sql(await cluster.primary(), "create table t as select generate_series(1, 70000)", "app");
  const passed = await cluster.run("backup");
  expect(passed.stdout + passed.stderr).toContain("70000 rows in 1 tables as expected");
  const tester = cluster.container("restore-test");
  expect(await tester.logTail(20)).toContain("checking tables");

  const failed = await cluster.disturb("restoring the files", () => tester.handle.pause(), "backup");
  expect(failed.stdout + failed.stderr).toMatch(/are new.*the restore test container on [\d.]+ does not answer/s);
  expect(await cluster.try("status")).toMatchObject({ exitCode: 1, stdout: expect.stringContaining("restore-test") });
  await cluster.up();
  await cluster.run("backup", "--only-prove");
  await cluster.run("status");
});
