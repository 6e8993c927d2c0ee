import { afterAll, beforeAll, expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

/** One node on each site, and the backups on the standby site. */
let sites: ClusterOnHosts;
let cluster: TestCluster;

const eventually = { timeout: 180_000, interval: 1000 };
const idsOn = async (node: string) =>
  (await cluster.sql(node, "select id from events order by id", "app")).map(({ id }) => id);
const insert = (node: string, id: number) => cluster.sql(node, `insert into events values (${id})`, "app");

beforeAll(async () => {
  sites = await ClusterOnHosts.start(2, 2, { mode: "async" }, ["east", "west"]);
  cluster = sites.cluster;
  await cluster.sql("pg-1", "set role app; create table events (id int)", "app");
});
afterAll(() => sites?.[Symbol.asyncDispose]());

test("a backup succeeds although the standby beside the repository does not replay", async () => {
  const signalReplay = (signal: string) => cluster.shell("pg-2", `pkill -${signal} -f '^postgres: .*startup'`);
  await signalReplay("STOP");
  await insert("pg-1", 1);
  await cluster.run("backup").finally(() => signalReplay("CONT"));
  await expect.poll(() => idsOn("pg-2"), eventually).toEqual([1]);
});

test("after a split brain, the backups restore the history of the promoted site", async () => {
  sites.link("down");
  sites.hosts.engine(1, "away");
  await cluster.run("failover", "--to", "pg-2", "--allow-data-loss").finally(() => sites.hosts.engine(1, "there"));
  await Promise.all([insert("pg-1", 2), insert("pg-2", 3)]);
  for (const node of ["pg-1", "pg-2"]) await cluster.sql(node, "select pg_switch_wal()");
  await cluster.run("backup");
  sites.link("up");
  await expect.poll(() => idsOn("pg-1"), eventually).toEqual([1, 3]);
  await insert("pg-2", 4);
  await cluster.run("restore", "--in-place", "--yes");
  expect(await idsOn("pg-1")).toEqual([1, 3, 4]);
});

test("a site with a new disk is rebuilt by `up`, and takes the primary role although a CDC client confirms nothing", async () => {
  sites.hosts.kill(1);
  sites.hosts.replaceDisk(1);
  await sites.hosts.boot(1);
  await cluster.up();
  const inode = () => cluster.shell("pg-2", "stat -c '%i %W' /var/lib/postgresql/data/PG_VERSION");
  const before = await inode();
  await cluster.sql("pg-2", "select pg_create_logical_replication_slot('stalled', 'test_decoding')", "app");
  await cluster.shell(
    "pg-2",
    "setsid pg_recvlogical -d app --slot stalled --start --no-loop -f /dev/null > /dev/null 2>&1 &",
  );
  const active = "select from pg_replication_slots where slot_name = 'stalled' and active";
  await expect.poll(() => cluster.sql("pg-2", active), eventually).toHaveLength(1);
  await cluster.shell("pg-2", "pkill -STOP pg_recvlogical");
  await insert("pg-2", 5);
  await cluster.run("switchover", "--to", "pg-1", "--allow-data-loss");
  expect([await cluster.primary(), await idsOn("pg-1")]).toEqual(["pg-1", [1, 3, 4, 5]]);
  expect(await inode(), "the old primary follows without being cloned").toBe(before);
});
