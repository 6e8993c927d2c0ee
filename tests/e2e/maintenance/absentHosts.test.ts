import { afterAll, beforeAll, expect, test } from "vitest";
import { readDrainMark, writeDrainMark } from "../../../src/features/drain/mark.ts";
import { paths } from "../../../src/model/paths.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { awaitPrimary, soon } from "../../support/nodes.ts";

/** Three database hosts and the client host h4, of which one or two are away while the cluster changes. The tests build on each other. */
let site: ClusterOnHosts;
let cluster: TestCluster;

beforeAll(async () => {
  site = await ClusterOnHosts.startWithClient({ pooling: { port: 5444 }, backups: { enabled: false } });
  cluster = site.cluster;
});
afterAll(() => site?.[Symbol.asyncDispose]());

const refusal = (text: string | RegExp) => ({ exitCode: 1, stderr: expect.stringMatching(text) });
const status = async () => (await cluster.try("status")).stdout;
const eventually = { timeout: 120_000, interval: 1000 };

test("a repeated `drain` refuses if another host has failed since the first was interrupted", async () => {
  await cluster.run("switchover", "--to", "pg-1");
  const marked = { name: "h2", address: site.hosts.address(2), since: Date.now(), containers: ["pg-2", "arbiter-h2"] };
  await writeDrainMark(cluster.plan, await readDrainMark(cluster.plan), [marked]);
  site.hosts.kill(3);
  expect(await cluster.try("drain", "--host", "h2")).toMatchObject(refusal("cannot spare host h2"));
  await cluster.sql("pg-1", "create table events as select 1 as id; alter table events owner to app", "app");
  await site.hosts.boot(3);
  await site.awaitReplication();
  await cluster.run("drain", "--host", "h2");
});

test("if the primary's host dies during a drain, the first remedy is `undrain`, and it brings writes back", async () => {
  site.hosts.kill(1);
  await expect.poll(status, eventually).toContain("cannot write");
  const report = await status();
  const [, remedy] = /What to do: (?:to bring writes back: )?(.*)/.exec(report)!;
  expect(remedy, report).toMatch(/^npm run undrain /);
  await cluster.paste(remedy!);
  await cluster.sql(await awaitPrimary(cluster), "insert into events values (2)", "app");
  await site.hosts.boot(1);
  await site.awaitReplication();
});

test("a host that may have the only copy of a commit is replaced only once another node is the primary", async () => {
  await cluster.run("switchover", "--to", "pg-3");
  await cluster.shell("pg-1", "patronictl pause --wait");
  for (const node of ["pg-1", "pg-2"]) {
    const settings = () => cluster.shell(node, `cat ${paths.data}/patroni.dynamic.json`);
    await expect.poll(settings, eventually).toContain('"pause": true');
  }
  for (const host of [3, 4]) site.hosts.kill(host);
  await site.hosts.boot(5);
  const { hosts, clientHosts } = cluster.spec;
  const replacement = { name: "h3", address: site.hosts.address(5), docker: site.hosts.docker(5) };
  cluster.configure({ hosts: [...hosts.with(2, replacement), ...clientHosts!] });
  const { exitCode, stdout, stderr } = await cluster.try("preview");
  expect([exitCode, stdout + stderr]).toEqual([1, expect.stringContaining("pg-3 may have the only copy")]);
  // h1 was off during the `undrain`, and h3 is lost.
  expect((await readDrainMark(cluster.plan)).hosts).toEqual([]);
  await cluster.shell("pg-1", "patronictl resume");
  await awaitPrimary(cluster);
  await cluster.up();
});

test("no command promotes a node that a client host does not know, and `status` reports the lockout after a failover", async () => {
  await site.hosts.boot(4);
  await expect.poll(status, eventually).toMatch(/client-host: h4: its files .* outdated/);
  const lockout = refusal(/Host h4 has missed an `up`.* pg-3.*--allow-lockout/s);
  expect(await cluster.try("switchover", "--to", "pg-3")).toMatchObject(lockout);

  // Only pg-3 receives the last commit, so it wins the election.
  const primary = await awaitPrimary(cluster);
  const signalOtherStandby = (signal: string) =>
    cluster.shell(primary === "pg-1" ? "pg-2" : "pg-1", `pkill -${signal} -f '^postgres: .*walreceiver'`);
  await signalOtherStandby("STOP");
  await cluster.sql(primary, "insert into events values (3)", "app");
  await cluster.container(primary).handle.kill();
  await signalOtherStandby("KILL");
  expect(await awaitPrimary(cluster)).toBe("pg-3");
  const report = await status();
  expect(report).toMatch(/client-host: h4: applications cannot connect to proxy-h4 \(.+\), and its files/);
  await cluster.up();
  expect(await status()).toContain(": healthy");
});

test("the previous machine of a drained host boots, and is named with its address", async () => {
  await cluster.run("drain", "--host", "h3");
  await site.hosts.boot(3);
  const taken = `a node at ${site.hosts.address(3)} has taken the name pg-3`;
  await expect.poll(status, eventually).toContain(taken);
  expect(await cluster.try("undrain", "--host", "h3")).toMatchObject(refusal(taken));
  expect(/What to do: (.*)/.exec(await status())![1]).toContain(`if ${site.hosts.address(3)} is the previous machine`);
  site.hosts.kill(3);
  await soon("the cluster is healthy", async () => (await status()).includes(": healthy"));
});

test("a CA rotation ends without a client host only on request, and `status` then reports the lockout", async () => {
  site.hosts.kill(4);
  await cluster.run("rotate", "--ca");
  expect(await cluster.try("rotate", "--ca", "--finish")).toMatchObject(
    refusal(/Host h4 is unreachable.*--allow-lockout/s),
  );
  await cluster.run("rotate", "--ca", "--finish", "--allow-lockout");
  await site.hosts.boot(4);
  await expect.poll(status, eventually).toMatch(/client-host: h4: applications cannot connect to .*tls\/ca.crt/);
  await cluster.up();
  expect(await status()).toContain(": healthy");
});
