import { afterAll, beforeAll, expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { startWebhookOutside } from "../../support/webhook.ts";

/** PostgreSQL 18, in mode async. East is host 1; west is hosts 2 to 4, the last without a node. The backups are on east. */
const resources = new AsyncDisposableStack();
let sites: ClusterOnHosts;
let cluster: TestCluster;
let webhook: ReturnType<typeof startWebhookOutside>;

const eventually = { timeout: 180_000, interval: 1000 };

function setLink(state: "down" | "up"): void {
  for (const host of [2, 3, 4]) {
    sites.hosts.way(1, host, state);
    sites.hosts.way(host, 1, state);
  }
}

beforeAll(async () => {
  await provideDebian(18);
  const config = { postgres: 18, mode: "async", backups: { host: "h1" } };
  sites = resources.use(await ClusterOnHosts.start(4, 3, config, ["east", "west", "west", "west"]));
  cluster = sites.cluster;
  webhook = resources.use(startWebhookOutside(sites.hosts));
}, 20 * 60_000);
afterAll(() => resources.disposeAsync());

test("a notification has the lag of the standby site", async () => {
  cluster.configure({ notify: { url: webhook.url } });
  await cluster.up();
  await expect.poll(webhook.reasons, eventually).toEqual([[], []]); // one from each site
  for (const node of ["pg-2", "pg-3"]) await cluster.shell(node, "pkill -STOP -f '^postgres: .*startup'");
  await cluster.sql("pg-1", "create table events as select 1 as id", "app");
  await expect.poll(() => webhook.reasons().join(), eventually).toMatch(/the standby site is \d+ \w+ behind pg-1/);
  for (const node of ["pg-2", "pg-3"]) await cluster.shell(node, "pkill -CONT -f '^postgres: .*startup'");
});

test("a rolling update is refused until a broken link is repaired", async () => {
  setLink("down");
  await expect.poll(async () => (await cluster.try("status")).stdout, eventually).toContain("does not replicate");
  cluster.configure({ resources: { shmSize: "300MB" } });
  await expect(cluster.up()).rejects.toThrow("Repair the link between the sites");
  setLink("up");
  await sites.awaitReplication();
  await cluster.up();
  expect(await sites.awaitReplication()).toBe(1);
});

test("a site of three hosts takes the primary role, fails over within itself, and gives the role back", async () => {
  await cluster.run("switchover", "--to", "pg-2");
  sites.hosts.kill(2);
  await expect.poll(() => cluster.primary(["pg-3"]), eventually).toBe("pg-3");
  await cluster.sql("pg-3", "insert into events values (2)", "app");
  await expect.poll(() => cluster.sql("pg-1", "table events", "app"), eventually).toHaveLength(2);
  await sites.hosts.boot(2);
  await sites.awaitReplication();
  await cluster.run("switchover", "--to", "pg-1");
});

test("after the loss of a site whose ssh does not answer, the other takes over writes and backups; the lost site is added again", async () => {
  sites.hosts.kill(1);
  await expect.poll(() => webhook.reasons().at(-1), eventually).toContain("no node accepts writes");
  const { hosts } = cluster.plan;
  cluster.configure({ hosts: hosts.with(0, { ...hosts[0]!, docker: `ssh://root@${sites.hosts.address(1)}` }) });
  await cluster.run("failover", "--to", "pg-3", "--allow-data-loss");
  await cluster.sql("pg-3", "insert into events values (3)", "app");
  cluster.configure({ hosts, backups: { host: "h4" } });
  await expect(cluster.up()).rejects.toThrow("remove it from `hosts` in the same edit");
  const nodes = cluster.plan.nodes.map(({ name, host }) => ({ name, host }));
  cluster.configure({ hosts: hosts.slice(1), nodes: nodes.slice(1) });
  await cluster.up();
  await cluster.run("backup");
  await sites.hosts.boot(1);
  cluster.configure({ hosts, nodes });
  await cluster.up();
  expect(await sites.awaitReplication()).toBe(3);
  expect(await cluster.sql("pg-1", "table events", "app")).toHaveLength(3);
});
