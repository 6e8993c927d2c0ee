import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { checkOut, inodes } from "../../support/checkOut.ts";
import { freePorts, TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";
import { outputOf } from "../../support/upgrading.ts";

/** Clusters that released versions have created are taken over by one `up`, with their data and backups. */

/** Hard-linked WAL files, which format 2 left behind after each promotion. */
const linkedWal = async (cluster: TestCluster) => {
  const find = "find /var/lib/postgresql/data/pg_wal -type f -links +1";
  return (await Promise.all(cluster.plan.nodes.map(({ name }) => cluster.shell(name, find)))).join("");
};

/** The keys that were added after eaf26dc, if `revision` has them. */
const laterKeys = async (revision: string) => {
  if (revision === "eaf26dc") return {};
  return {
    pooling: { port: await freePorts(), size: 50 },
    monitoring: { port: await freePorts() },
    databases: [{ name: "crm" }],
    roles: [{ name: "analyst", connectionLimit: 5 }],
  };
};

test.each(["b5db8c5b", "e1260a4d", "e3b3fbd4", "0ca4dfa1", "d2f9de3", "eaf26dc"])(
  "%s, with every key: one up takes it over, with its data, backups and connection strings",
  async (revision) => {
    const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-backups-"));
    await using cluster = await TestCluster.create({
      mode: "quorum",
      nodes: [
        { name: "no", parameters: { work_mem: "64MB" } },
        { name: "pg-2", resources: { memory: "1GB" } },
      ],
      publishAddress: "127.0.0.1",
      database: "shop_2",
      synchronous: { number: 1, dataDurability: "preferred" },
      parameters: { Max_Connections: 150, JIT: false, search_path: '"$user", public' },
      resources: { memory: "900MB", shmSize: "128MB", cpus: 1.5 },
      restart: "no",
      rotation: { passwords: 3, certificates: 2, ca: 2, retiredCa: 0 },
      certificates: { days: 30, caDays: 365 },
      baseBackup: { maxRate: "100MB" },
      backups: { folder, full: "saturday 23:00", differential: "04:00", days: 30 },
      ...(await laterKeys(revision)),
    });
    checkOut(cluster, revision);
    await cluster.up();
    const connection = await outputOf(cluster, "connectionString");
    await query(connection, "create table t as select generate_series(1, 1000) as id");
    await cluster.run("backup");
    const before = await inodes(cluster, ["no", "pg-2"]);
    if (revision === "d2f9de3") {
      await cluster.run("switchover");
      await expect.poll(() => linkedWal(cluster), { timeout: 20_000 }).not.toBe("");
    }

    checkOut(cluster);
    await cluster.up();
    expect(await query(connection, "select count(*)::int from t")).toEqual([{ count: 1000 }]);
    expect(await inodes(cluster, ["no", "pg-2"])).toEqual(before);
    expect(await linkedWal(cluster)).toBe("");
    const [{ now }] = (await query(connection, "select clock_timestamp() as now")) as [{ now: Date }];
    await query(connection, "drop table t");
    await cluster.run("restore", "--in-place", "--yes", "--to", now.toISOString());
    expect(await query(connection, "select count(*)::int from t")).toEqual([{ count: 1000 }]);
  },
);
