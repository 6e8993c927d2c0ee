import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { startCluster } from "../../support/cluster.ts";
import { requireRoot } from "../../support/hosts.ts";
import { startSourceServer } from "../../support/sourceServer.ts";

test("an import checks the disk of each node's `storage.folder`, not only Docker's", async () => {
  requireRoot();
  using disk = mkdtempDisposableSync(join(tmpdir(), "postgres-cluster-disk-"));
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=1g", "tmpfs", disk.path]);
  using _mount = { [Symbol.dispose]: () => void execFileSync("umount", [disk.path]) };
  const folder = join(disk.path, "pg");
  mkdirSync(folder);
  const nodes = [{ name: "pg-1" }, { name: "pg-2", storage: { folder } }];
  await using cluster = await startCluster("async", { nodes, backups: { enabled: false } });

  // A sparse file makes the source large without taking space.
  const server = await startSourceServer(cluster);
  const source = await server.connect();
  await source.query("create table sparse (id int)");
  const { rows } = await source.query(
    "select current_setting('data_directory') || '/' || pg_relation_filepath('sparse') as file",
  );
  await source.end();
  await server.container.run(["truncate", "-s", "1G", rows[0].file]);

  expect(await cluster.try("import", "--from", server.address)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/Nothing was copied.*: the disk of \S*pg-2 needs up to 1\.1 GB[^;]*$/),
  });
});
