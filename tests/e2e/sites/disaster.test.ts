import { afterAll, beforeAll, expect, test } from "vitest";
import { membersSeenBy } from "../../../src/cluster/nodes/switchover.ts";
import { serviceAddress } from "../../../src/model/addresses.ts";
import { containerPlanOf } from "../../../src/model/clusterPlan.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { recloneCommand } from "../../../src/postgres/patroni.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { firstRemedy } from "../../support/remedies.ts";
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
  await expect
    .poll(async () => (await cluster.try("status", "--json")).stdout, eventually)
    .toContain("is more than 10s behind");
  await expect.poll(status, eventually).toMatch(/FAIL site: site west does not replicate.*\n.*repair the link/);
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

test("the standby leader can be cloned again, but not before it has heard from a primary", async () => {
  const members = await membersSeenBy(cluster.container("pg-3"));
  const { name } = members.find(({ role }) => role === "standby_leader")!;
  const reclone = () => cluster.paste(recloneCommand(cluster.plan, name));
  await cluster.shell(name, "touch /var/lib/postgresql/data/old");
  await expect.poll(reclone, eventually).toContain("reinitialize started");
  await expect.poll(() => cluster.shell(name, "test ! -e /var/lib/postgresql/data/old"), eventually).toBe("");
  await sites.awaitReplication();
  sites.link("down");
  await cluster.container(name).handle.restart();
  await expect.poll(() => idsOn(name), eventually).toEqual([1]);
  expect(await reclone().finally(() => sites.link("up"))).toContain("may be all that is left");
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

test("`failover` refuses while a primary without etcd keeps writing, even if the link is broken", async () => {
  const { handle } = cluster.container("arbiter-h1");
  sites.link("down");
  await handle.stop();
  const { stderr } = await cluster.try("failover", "--to", "pg-3", "--allow-data-loss");
  await handle.start();
  sites.link("up");
  expect(stderr).toContain("on site east accepts writes");
  await expect.poll(status, eventually).toContain(": healthy");
});

test("with fencing, `failover` refuses while any node of the standby site hears from the primary site", async () => {
  const primary = await cluster.primary(east);
  const startTime = () => cluster.sql(primary, "select pg_postmaster_start_time()");
  const started = await startTime();
  cluster.configure({ siteFencingSeconds: 15 });
  await cluster.up();
  const { port } = serviceAddress(cluster.plan.hosts, containerPlanOf(cluster.plan, "pg-3"), "patroni");
  const rule = (action: string) =>
    cluster.paste(
      `${sites.hosts.from(1).join(" ")} iptables ${action} FORWARD -p tcp -d ${sites.hosts.address(2)} --dport ${port} -j DROP`,
    );
  // Only pg-4 hears from the primary, and the command cannot enter its container.
  const { Id, Name } = (await cluster.container("pg-4").inspect())!;
  const hidden = cluster.container("pg-4").engine.getContainer(Id);
  await rule("-I");
  await hidden.rename({ name: `${Name}-hidden` });
  sites.hosts.engine(1, "away");
  const { stderr } = await cluster.try("failover", "--to", "pg-3", "--allow-data-loss");
  sites.hosts.engine(1, "there");
  await hidden.rename({ name: Name });
  await rule("-D");
  expect(stderr).toContain("the primary site still reports to pg-4 on site west");
  expect(await startTime(), "the primary was fenced although it had contact").toEqual(started);
});

test("with fencing, a site that is cut off has stopped writing before the other is promoted", async () => {
  const commits: number[] = [];
  // The connection outlives the Engine's socket. All simulated hosts share this process's clock.
  const writer = withConnection(cluster.container(await cluster.primary(east)), async (client) => {
    for (;;) {
      await client.query("select pg_logical_emit_message(true, 'postgres-cluster', ''), pg_sleep(0.05)");
      commits.push(Date.now());
    }
  }).catch(() => Date.now());
  await expect.poll(() => commits.length, eventually).toBeGreaterThan(0);
  sites.link("down");
  sites.hosts.engine(1, "away");
  const cutAt = Date.now();
  await cluster.run("failover", "--to", "pg-3", "--allow-data-loss").finally(() => sites.hosts.engine(1, "there"));
  await expect(cluster.primary(east)).rejects.toThrow("accepts writes");
  const log = await cluster.container("pg-3").handle.logs({ stdout: true, stderr: true, timestamps: true });
  const [, promotedAt] = [...`${log}`.matchAll(/(\d{4}-\S+Z) .*received promote request/g)].at(-1)!;
  expect(commits.at(-1)).toBeGreaterThan(cutAt);
  expect(await writer).toBeLessThan(Date.parse(promotedAt!));
  sites.link("up");
  expect(await sites.awaitReplication()).toBe(3);
  await cluster.run("switchover", "--to", "pg-1");
});

test("with fencing, a dead node of the standby site delays `failover`, but does not prevent it", async () => {
  await cluster.container("pg-4").handle.kill();
  sites.hosts.kill(1);
  const { stderr } = await cluster.run("failover", "--to", "pg-3", "--allow-data-loss");
  expect(stderr).toContain("pg-4 does not answer");
  await cluster.container("pg-4").handle.start();
  await sites.hosts.boot(1);
  expect(await sites.awaitReplication()).toBe(3);
  const { stderr: progress } = await cluster.run("switchover", "--to", "pg-1");
  expect(progress).toContain("pg-1 is the primary, and writes work");
});

test("with fencing, the loss of the standby site stops writes until the printed command is run; that site can then be removed", async () => {
  sites.hosts.kill(2);
  await expect.poll(status, eventually).toContain("site east accepts no writes until");
  await cluster.paste(firstRemedy(await status())!);
  await insert(east, 7);
  cluster.configure({
    siteFencingSeconds: undefined,
    hosts: cluster.plan.hosts.slice(0, 1),
    nodes: east.map((name) => ({ name, host: "h1" })),
  });
  await cluster.up();
});
