import { afterAll, beforeAll, expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { commandsUnder } from "./guide.ts";

/** A broken link, a lost site, and its return. Each test begins with east as the primary site. */
let sites: ClusterOnHosts;
let cluster: TestCluster;

const [east, west] = [
  ["pg-1", "pg-2"],
  ["pg-3", "pg-4"],
];
const eventually = { timeout: 120_000, interval: 1000 };
const status = async () => (await cluster.try("status")).stdout;
const insert = async (site: readonly string[], id: number) =>
  cluster.sql(await cluster.primary(site), `insert into events values (${id})`, "app");
const idsOn = async (node: string) =>
  (await cluster.sql(node, "select id from events order by id", "app")).map(({ id }) => id);

beforeAll(async () => {
  const parameters = { max_slot_wal_keep_size: "128MB", wal_keep_size: "32MB" };
  sites = await ClusterOnHosts.startSites({
    parameters,
    maxLag: "10s",
    synchronous: { dataDurability: "preferred" },
    backups: { enabled: false },
  });
  cluster = sites.cluster;
  await cluster.sql("pg-1", "set role app; create table events (id int)", "app");
});
afterAll(() => sites?.[Symbol.asyncDispose]());

test("`failover` refuses while the primary site answers, even if only the standby site can reach it", async () => {
  const failover = () => cluster.run("failover", "--to", "pg-3", "--allow-data-loss");
  await expect(failover()).rejects.toThrow("pg-1 on site east accepts writes");
  sites.hosts.engine(1, "away");
  await expect(failover().finally(() => sites.hosts.engine(1, "there"))).rejects.toThrow(
    "the primary site still reports",
  );
});

test("`patronictl` can change the standby leader, but cannot promote the standby site", async () => {
  const members: { Member: string; Role: string }[] = JSON.parse(
    await cluster.shell("pg-3", "patronictl list -f json"),
  );
  const { Member: candidate } = members.find(({ Role }) => Role !== "Standby Leader")!;
  await cluster.shell("pg-3", `patronictl switchover --force --candidate ${candidate}`);
  await sites.awaitReplication();
  await cluster.shell("pg-3", "patronictl edit-config --force --set standby_cluster=null");
  await expect.poll(() => cluster.shell("pg-3", "patronictl show-config"), eventually).toContain("standby_cluster");
  expect(await sites.awaitReplication()).toBe(1);
  for (const node of west)
    expect(await cluster.container(node).logTail(1000)).not.toContain("received promote request");
});

test("without the link, the primary site fails over and drops old WAL; afterwards the standby site is cloned again", async () => {
  sites.link("down");
  await cluster.container("pg-1").handle.kill();
  await expect.poll(() => cluster.primary(east), eventually).toBe("pg-2");
  await cluster.container("pg-1").handle.start();
  await insert(east, 1);
  await expect.poll(status, eventually).toMatch(/pg-3: is more than 10s behind.*site west does not replicate/s);
  for (let file = 0; file < 12; file++)
    await cluster.sql("pg-2", "select pg_logical_emit_message(true, 'test', ''), pg_switch_wal(); checkpoint");
  expect(await cluster.sql("pg-2", "select wal_status from pg_replication_slots where slot_name = 'pg_3'")).toEqual([
    { wal_status: "lost" },
  ]);
  sites.link("up");
  for (const node of west) await expect.poll(() => idsOn(node), eventually).toEqual([1]);
  await expect.poll(status, eventually).toContain(": healthy");
});

test("a standby site that loses etcd's data and restarts without the link stays a standby", async () => {
  sites.link("down");
  await cluster.shell("arbiter-h2", "mv /var/lib/etcd/data /var/lib/etcd/lost");
  sites.hosts.kill(2);
  await sites.hosts.boot(2);
  await expect.poll(() => cluster.shell("pg-3", "patronictl list"), eventually).toContain("Standby Leader");
  await expect(cluster.primary(west)).rejects.toThrow("accepts writes");
  sites.link("up");
  await sites.awaitReplication();
});

test("the guide's commands promote the standby site without Pulumi's state; the lost site returns read-only, and keeps its last commit", async () => {
  await insert(east, 2);
  await expect.poll(() => idsOn("pg-3"), eventually).toEqual([1, 2]);
  sites.link("down");
  await insert(east, 3);
  sites.hosts.kill(1);
  const [inspect, promote] = commandsUnder("Fail over after", cluster).map(
    (line) => `PULUMI_BACKEND_URL=file://$PWD/empty ${line}`,
  );
  await expect(cluster.paste(`mkdir empty; ${inspect}`)).rejects.toThrow(/on site west has the commits up to 20/);
  await cluster.paste(promote!);
  await insert(west, 4);

  await sites.hosts.boot(1);
  const logs = async () => (await Promise.all(east.map((node) => cluster.container(node).logTail(50)))).join();
  await expect.poll(logs, eventually).toContain("site: not promoting until the other site confirms");
  await expect(cluster.primary(east)).rejects.toThrow("accepts writes");
  sites.link("up");
  for (const node of east) await expect.poll(() => idsOn(node), eventually).toEqual([1, 2, 4]);
  await sites.awaitReplication();
  expect(await status()).toMatch(/diverged: pg-2: 1 transaction/);
  await cluster.paste(commandsUnder("When the lost site returns", cluster)[0]!);
});

test("a site that is cut off but alive is reported as split brain, and steps down when the link returns", async () => {
  sites.link("down");
  sites.hosts.engine(1, "away");
  await cluster.run("failover", "--to", "pg-4", "--allow-data-loss").finally(() => sites.hosts.engine(1, "there"));
  await cluster.shell("pg-1", "patronictl switchover --force --candidate pg-2"); // both sites begin a new timeline
  await expect.poll(() => cluster.primary(east), eventually).toBe("pg-2");
  await Promise.all([insert(east, 5), insert(west, 6)]);
  expect(await status()).toContain("split brain: site east accepts writes");
  await using clients = await sites.clientsOn(2);
  sites.link("up");
  for (const node of east) await expect.poll(() => idsOn(node), eventually).toEqual([1, 2, 4, 6]);
  expect(await clients.account()).toMatchObject({ ok: true });
  await sites.awaitReplication();
  await cluster.run("switchover", "--to", "pg-1");
});

test("standbys that are logging in to the primary when its host loses power reconnect after the reboot", async () => {
  const primary = await cluster.primary(east);
  await sites.awaitReplication();
  await cluster.shell(primary, "kill -STOP $(head -1 /var/lib/postgresql/data/postmaster.pid)");
  for (const node of west) await cluster.shell(node, "pkill -f '^postgres: .*walreceiver'");
  // The primary's kernel has acknowledged their SSLRequests (8 unread bytes at port 5432), so they have nothing to send again.
  const pendingLogins = async () =>
    Number(await cluster.shell(primary, "grep -c ':1538 .* 01 0*:0*8 ' /proc/net/tcp || true"));
  await expect.poll(pendingLogins, { timeout: 30_000 }).toBeGreaterThanOrEqual(west.length);
  sites.hosts.kill(1);
  await sites.hosts.boot(1);
  expect(await sites.awaitReplication()).toBeLessThan(3);
});

test("with fencing, a site that is cut off has stopped writing before the other is promoted", async () => {
  cluster.configure({ siteFencingSeconds: 15 });
  await cluster.up();
  sites.link("down");
  sites.hosts.engine(1, "away");
  await cluster.run("failover", "--to", "pg-3", "--allow-data-loss").finally(() => sites.hosts.engine(1, "there"));
  await expect(cluster.primary(east)).rejects.toThrow("accepts writes");
  sites.link("up");
  expect(await sites.awaitReplication()).toBe(3);
  await cluster.run("switchover", "--to", "pg-1");
});

test("with fencing, the loss of the standby site stops writes until the printed command is run; that site can then be removed", async () => {
  sites.hosts.kill(2);
  await expect.poll(status, eventually).toContain("site east accepts no writes until");
  await cluster.paste(/takes no writes: (.*)/.exec(await status())![1]!);
  await insert(east, 7);
  cluster.configure({
    siteFencingSeconds: undefined,
    hosts: cluster.plan.hosts.slice(0, 1),
    nodes: east.map((name) => ({ name, host: "h1" })),
  });
  await cluster.up();
});
