import { afterAll, beforeAll, expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { psqlOnHost } from "../../support/psqlOnHost.ts";
import { firstRemedy } from "../../support/remedies.ts";

/** Outages of whole sites, each ended by the first command that `status` prints. Each test continues the one before. */
let sites: ClusterOnHosts;
let cluster: TestCluster;
/** The connection strings that applications got before the first outage. */
let urls: Record<"writes" | "reads" | "pooled", string>;

const eventually = { timeout: 120_000, interval: 2000 };
const insert = (host: number, id: number, url = urls.writes) =>
  psqlOnHost(sites, host, url, `insert into events values (${id})`);
const ids = (host: number, url = urls.writes) =>
  psqlOnHost(sites, host, url, "select string_agg(id::text, ' ' order by id) from events");

/** Waits until `status` has a finding, which must be the only root cause, and returns its output. */
async function awaitStatus(finding: string): Promise<string> {
  let stdout = "";
  const status = async () => {
    ({ stdout } = await cluster.try("status"));
    return stdout;
  };
  await expect.poll(status, eventually).toContain(finding);
  expect.soft(stdout.match(/^FAIL \w+/gm), stdout).toEqual(["FAIL site"]);
  return stdout;
}

async function awaitRows(count: number): Promise<void> {
  await sites.awaitReplication();
  for (const { name } of cluster.plan.nodes)
    await expect.poll(() => cluster.sql(name, "table events", "app"), eventually).toHaveLength(count);
}

beforeAll(async () => {
  sites = await ClusterOnHosts.startSites({ pooling: { port: 5444 }, backups: { enabled: false } });
  cluster = sites.cluster;
  const url = async (...options: string[]) => (await cluster.run("url", ...options)).stdout.trim();
  urls = { writes: await url(), reads: await url("--read-only"), pooled: await url("--pooled") };
  await cluster.sql("pg-1", "set role app; create table events as select 1 as id", "app");
});
afterAll(() => sites?.[Symbol.asyncDispose]());

test("the primary site reboots while the other is down: one command resumes writes, without talk of data loss", async () => {
  sites.hosts.kill(2);
  await insert(1, 2);
  sites.hosts.kill(1);
  await sites.hosts.boot(1);
  const report = await awaitStatus("site east accepts no writes until site west confirms");
  expect.soft(report).not.toMatch(/data.loss/);
  // For all that this site knows, it was replaced long ago.
  await expect(ids(1, urls.reads)).rejects.toThrow("timeout expired");
  await expect(cluster.run("failover")).rejects.toThrow(firstRemedy(report)!);
  await cluster.paste(firstRemedy(report)!);
  await insert(1, 3);
  await expect.poll(() => ids(1, urls.reads), eventually).toBe("1 2 3");
  await sites.hosts.boot(2);
  await awaitRows(3);
});

test("the primary site returns with an empty disk: `status`, `failover` and `up` name the same command", async () => {
  sites.hosts.kill(1);
  sites.hosts.replaceDisk(1);
  sites.hosts.copyImages(2, 1);
  await sites.hosts.boot(1);
  const command = firstRemedy(await awaitStatus("the primary site, east, has no data"))!;
  await expect(cluster.up()).rejects.toThrow(command);
  await expect(cluster.run("failover", "--other-site-not-promoted")).rejects.toThrow(command);
  await cluster.paste(command);
  await insert(2, 4);
  await cluster.paste(firstRemedy((await cluster.try("status")).stdout)!);
  await awaitRows(4);
});

test("the primary site's nodes run without data: the same command promotes the other site", async () => {
  const nodes = ["pg-3", "pg-4"];
  for (const node of nodes) await cluster.shell(node, "pkill -STOP -P 1");
  for (const node of nodes) await cluster.shell(node, "cd /var/lib/postgresql; mv data lost && sync .");
  sites.hosts.kill(2);
  await sites.hosts.boot(2);
  const command = firstRemedy(await awaitStatus("the primary site, west, has no data"))!;
  await expect(cluster.up()).rejects.toThrow(command);
  await expect(cluster.run("failover")).rejects.toThrow(command);
  await cluster.paste(command);
  await insert(1, 5);
  await awaitRows(5);
});

test("the primary site is lost: `failover` dates the data of a standby that has replayed no commit", async () => {
  const lastCommit = Math.floor(Date.now() / 1000) * 1000;
  const primary = await cluster.primary();
  await cluster.sql(primary, "checkpoint");
  const [written] = await cluster.sql(primary, "select pg_current_wal_flush_lsn() as lsn");
  const replayed = `select where pg_last_wal_replay_lsn() >= '${written!.lsn}'`;
  await expect.poll(() => cluster.sql("pg-3", replayed), eventually).toHaveLength(1);
  sites.hosts.kill(1);
  await cluster.container("pg-3").handle.restart();
  const lastReplayed = () => cluster.sql("pg-3", "select pg_last_xact_replay_timestamp() as at");
  await expect.poll(lastReplayed, eventually).toEqual([{ at: null }]);
  const report = await awaitStatus("site west has not heard from the primary site");
  const { stderr } = await cluster.try("failover", "--to", "pg-3");
  expect(Date.parse(/has the commits up to (\S+Z)/.exec(stderr)![1]!)).toBeGreaterThanOrEqual(lastCommit);
  await cluster.paste(firstRemedy(report)!);
  await insert(2, 6);
});

test("a removed site boots again: the old connection strings work, also with a renewed certificate", async () => {
  const removed = ["proxy-h1", "pool-h1"].map((name) => cluster.container(name));
  cluster.configure({
    hosts: cluster.plan.hosts.slice(1),
    nodes: ["pg-3", "pg-4"].map((name) => ({ name, host: "h2" })),
    rotation: { certificates: 2 },
  });
  await cluster.up();
  await sites.hosts.boot(1);
  for (const container of removed)
    await expect.poll(() => sites.hosts.readLog(1, container), eventually).toContain("refusing clients");
  await insert(2, 7);
  await insert(2, 8, urls.pooled);
  await expect.poll(() => ids(2, urls.reads), eventually).toBe("1 2 3 4 5 6 7 8");
  for (const url of Object.values(urls))
    await expect(ids(2, url.replace(/,[^/]+/, ""))).rejects.toThrow("Connection refused");
  await cluster.run("status");
});
