import { afterAll, beforeAll, expect, test } from "vitest";
import { serviceAddress } from "../../../src/model/addresses.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { psqlOnHost } from "../../support/psqlOnHost.ts";

const eventually = { timeout: 120_000, interval: 1000 };

let four: ClusterOnHosts;
beforeAll(async () => {
  four = await ClusterOnHosts.start(4, 3, { backups: { enabled: false } });
});
afterAll(() => four?.[Symbol.asyncDispose]());

test("a removed host boots again: the connection strings that list it first keep working", async () => {
  const { hosts, cluster } = four;
  const [writes, reads] = [await cluster.connectionString(), await cluster.connectionString({ readOnly: true })];
  const oldProxy = cluster.container("proxy-h1");
  hosts.kill(1);
  await expect.poll(() => cluster.primary(), eventually).toMatch(/pg-[23]/);
  const nodes = cluster.plan.nodes.slice(1).map(({ name, host }) => ({ name, host }));
  cluster.configure({ hosts: cluster.plan.hosts.slice(1), nodes, synchronous: { dataDurability: "preferred" } });
  await cluster.up();

  await hosts.boot(1);
  await expect.poll(() => hosts.readLog(1, oldProxy), eventually).toContain("refusing clients");
  await psqlOnHost(four, 4, writes, "create table events as select 1");
  await expect.poll(() => psqlOnHost(four, 4, reads, "table events"), eventually).toBe("1");
  await expect(psqlOnHost(four, 4, writes.replace(/,[^/]+/, ""), "select")).rejects.toThrow("Connection refused");
});

test("a switchover whose old primary cannot follow says who is primary, and that writes work", async () => {
  const { hosts, cluster } = four;
  const old = await cluster.primary();
  const next = cluster.plan.nodes.find(({ name }) => name !== old)!;
  const { host, port } = serviceAddress(cluster.plan.hosts, next, "postgres");
  const onOldHost = hosts.from(Number(old.at(-1))).join(" ");
  await cluster.paste(`${onOldHost} iptables -I FORWARD -p tcp -d ${host} --dport ${port} -j DROP`);
  const { exitCode, stderr } = await cluster.try("switchover");
  const writes = `${next.name} is the primary, and writes work.\n`;
  // Once after the promotion, and again in the error.
  expect(stderr).toMatch(new RegExp(`${writes}.*${writes}Not every standby replicates`, "s"));
  expect(exitCode).toBe(1);
});
