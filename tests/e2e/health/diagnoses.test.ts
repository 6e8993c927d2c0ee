import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import pg from "pg";
import { expect, test } from "vitest";
import { internalHostName } from "../../../src/model/paths.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { edit } from "../../support/edit.ts";
import { requireRoot } from "../../support/hosts.ts";
import { other } from "../../support/nodes.ts";
import { query } from "../../support/query.ts";
import { firstRemedy, follow } from "../../support/remedies.ts";
import { until } from "../../support/until.ts";

/** `status` names the cause of a fault, with a remedy that works. */

/** SQLSTATE too_many_connections. */
const tooManyConnections = "53300";

/** Also takes the connections that other clients, such as a backup, release meanwhile. */
async function takeAllConnections(cluster: TestCluster): Promise<AsyncDisposable> {
  const connectionString = await cluster.connectionString();
  const clients: pg.Client[] = [];
  const ended = new AbortController();
  const full = Promise.withResolvers<void>();
  const take = async () => {
    while (!ended.signal.aborted) {
      const client = new pg.Client({ connectionString });
      client.on("error", () => {});
      try {
        await client.connect();
        clients.push(client);
      } catch (error) {
        if ((error as pg.DatabaseError).code !== tooManyConnections) continue; // a busy server may refuse for another reason
        full.resolve();
        await delay(50);
      }
    }
  };
  const taking = take();
  await full.promise;
  return {
    [Symbol.asyncDispose]: async () => {
      ended.abort();
      await taking;
      await Promise.all(clients.map((client) => client.end()));
    },
  };
}

test("`status` names the cause of exhausted connections, a collation mismatch and diverged data, with remedies that work", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  // A standby must never run with lower limits than its primary, though one of these limits goes up and the other one down.
  const limits = { max_connections: 60, max_worker_processes: 16 };
  cluster.configure({ parameters: limits });
  expect((await cluster.run("preview")).stdout).toContain("two rolling restarts of 2 nodes");
  expect(await edit(cluster, {})).toMatchObject({ lost: [], unexpected: [] });
  for (const { name } of cluster.plan.nodes) {
    expect(await cluster.container(name).logs({})).not.toContain("insufficient parameter settings");
    for (const [limit, value] of Object.entries(limits)) {
      expect(await cluster.sql(name, `show ${limit}`)).toEqual([{ [limit]: `${value}` }]);
    }
  }

  const first = await cluster.primary();
  {
    await using _all = await takeAllConnections(cluster);
    const { stdout } = await cluster.try("status");
    expect(stdout).toMatch(/all connections are in use \(max_connections = 60\): \d+ of app in app/);
    expect(stdout).toMatch(/primary +running/);
  }

  // An index that a library of another version has sorted.
  const collation = "(select oid::text::oidvector from pg_collation where collname = '%')";
  for (const statement of [
    `create table names as select unnest(array['Äpfel', 'Zebra', 'apfel', 'zebra', 'Öl']) collate "de-DE-x-icu" as name`,
    "create index names_name on names (name)",
    `update pg_index set indcollation = ${collation.replace("%", "C")} where indexrelid = 'names_name'::regclass`,
    "reindex index names_name",
    `update pg_index set indcollation = ${collation.replace("%", "de-DE-x-icu")} where indexrelid = 'names_name'::regclass`,
    "update pg_collation set collversion = '1.0' where collname = 'de-DE-x-icu'",
  ]) {
    await cluster.sql(first, statement, "app");
  }
  const { stdout } = await cluster.try("status");
  expect(stdout).toContain("public.names_name");
  await follow(cluster, stdout, "FAIL collation: .*\n.*What to do: ");
  expect((await cluster.try("status")).stdout).not.toContain("collation");

  // Rows that only a dead primary had.
  const network = new Docker().getNetwork(cluster.name);
  const behind = cluster.container(other(first)).name;
  await network.disconnect({ Container: behind });
  await cluster.sql(first, "create table aside as select generate_series(1, 500) as id", "app");
  await cluster.container(first).handle.kill();
  await network.connect({ Container: behind, EndpointConfig: { Aliases: [internalHostName(other(first))] } });
  const isPromoted = async () => (await cluster.primary().catch(() => first)) !== first || undefined;
  await until(isPromoted, { timeout: 90_000, onTimeout: () => new Error("the standby was not promoted") });
  await cluster.container(first).handle.start();
  const advice = async () =>
    /to inspect the data: `(docker exec [^`]*)`/.exec((await cluster.try("status")).stdout)?.[1];
  const inspect = await until(advice, {
    timeout: 120_000,
    onTimeout: () => new Error("`status` reports no diverged data"),
  });
  const shown = spawnSync("bash", ["-c", inspect.replace("-it", "-i")], {
    encoding: "utf8",
    input: "select count(*) from aside",
  });
  expect(shown.stdout).toMatch(/^ +500$/m);
});

test("a foreign file fills the primary's disk: the first remedy resumes writes, and the second finds the file", async () => {
  requireRoot();
  using disk = mkdtempDisposableSync(join(tmpdir(), "postgres-cluster-disk-"));
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=1g", "tmpfs", disk.path]);
  using _mount = { [Symbol.dispose]: () => void execFileSync("umount", [disk.path]) };
  const [folder, foreign] = [join(disk.path, "pg"), join(disk.path, "foreign")];
  mkdirSync(folder);
  await using cluster = await startCluster("quorum", {
    nodes: [{ name: "pg-1", storage: { folder } }, { name: "pg-2" }],
    synchronous: { number: 1, dataDurability: "preferred" },
    backups: { enabled: false },
  });
  if ((await cluster.primary()) !== "pg-1") await cluster.run("switchover", "--to", "pg-1");
  const url = await cluster.connectionString();
  const insert = "insert into t select generate_series(1, 1000)";
  await query(url, "create table t (id int)");
  await query(url, insert);
  spawnSync("dd", ["if=/dev/zero", `of=${foreign}`, "bs=1M", "count=1024"]);
  await expect(query(url, insert)).rejects.toThrow("No space left on device");

  const { exitCode, stdout } = await cluster.try("status");
  expect([exitCode, firstRemedy(stdout)], stdout).toEqual([
    2,
    `npm run switchover -- --stack ${cluster.name} --to pg-2`,
  ]);
  // The command fails if the old primary has no room to rejoin.
  expect(await cluster.paste(`${firstRemedy(stdout)} 2>&1 || true`)).toMatch(/pg-2 is (now )?the primary/);
  await query(url, insert);
  expect(await cluster.paste(/`sudo (du .*?)`/.exec(stdout)![1]!)).toContain(foreign);
  rmSync(foreign);
  await expect
    .poll(async () => (await cluster.try("status")).stdout, { timeout: 180_000, interval: 3_000 })
    .toContain(": healthy");
  expect(await query(url, "select count(*)::int from t")).toEqual([{ count: 2000 }]);
});
