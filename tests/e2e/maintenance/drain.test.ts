import { existsSync, readFileSync, rmSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { etcdctl } from "../../../src/cluster/etcdMembers.ts";
import { containerOf } from "../../../src/docker/clusterContainers.ts";
import { readDrainMark, writeDrainMark } from "../../../src/features/drain/mark.ts";
import { paths } from "../../../src/model/paths.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { stepsOf } from "../../support/documented.ts";
import { soon } from "../../support/nodes.ts";
import { startWebhookOutside } from "../../support/webhook.ts";

/** Three database hosts, and the client host h4. The tests build on each other. */
let site: ClusterOnHosts;
let cluster: TestCluster;
let webhook: ReturnType<typeof startWebhookOutside>;

beforeAll(async () => {
  site = await ClusterOnHosts.startWithClient({
    pooling: { port: 5444 },
    allow: ["10.92.0.250"],
    notify: { url: "http://10.92.0.250:8080" },
  });
  cluster = site.cluster;
  webhook = startWebhookOutside(site.hosts);
});
afterAll(async () => {
  webhook?.[Symbol.dispose]();
  await site?.[Symbol.asyncDispose]();
});

const undisturbed = { ok: true, refused: 0, indeterminate: { present: 0, absent: 0 } };
const refusal = (text: string) => ({ exitCode: 1, stderr: expect.stringContaining(text) });

test("a client host's keys give access to no data, and to none of the cluster's services", async () => {
  const files = await cluster.shell("pool-h4", `cd ${paths.config}; find * -type f | sort | xargs`);
  expect(files.trim()).toBe(
    "SHA256SUMS allow.list haproxy.cfg pool/haproxy.cfg pool/pgbouncer.ini tls/ca.crt tls/login.pem tls/node.pem",
  );
  const address = site.hosts.address(1);
  // Through a database host's proxy, whose address PostgreSQL trusts.
  const login = (key: string, user: string, query: string) =>
    `psql -w "host=${address} port=5440 dbname=postgres user=${user} sslcert=${key} sslkey=${key}" -c '${query}'`;
  const attempts = (key: string) => [
    ...["replicator", "rewind", "backup"].map((user) => login(key, user, "select")),
    ...["7400/health", "7405/patroni"].map((path) => `curl -sSk --cert ${key} https://${address}:${path}`),
  ];
  for (const command of attempts(paths.certificate)) await cluster.shell("pool-h2", command);
  for (const command of [paths.certificate, paths.poolerLogin].flatMap(attempts))
    await expect(cluster.shell("pool-h4", command), command).rejects.toThrow(/certificate|SSL|Send failure|reset/);
});

test("an application's container on a client host connects by name", async () => {
  for (const pooled of [[], ["--pooled"]]) {
    const url = (await cluster.run("url", "--container", ...pooled)).stdout.trim().replace(paths.clientCa, paths.ca);
    expect(await cluster.shell("proxy-h4", `psql -At '${url}' -c 'select pg_is_in_recovery()'`)).toBe("f\n");
  }
});

test("the manual's loop reboots all hosts, without a client error or a notification", async () => {
  const [step] = stepsOf(readFileSync("docs/how-to/host-maintenance.md", "utf8"));
  const loop = step!.commands.replaceAll("three-hosts", cluster.name).replace("a b c", "h1 h2 h3");
  const socketOf = (host: number) => site.hosts.docker(host).replace("unix://", "");
  const ssh = `ssh() { socket=${socketOf(1).replace("1.sock", "")}\${1#root@h}.sock; mv $socket $socket.away; }`;
  const reboot = async () => {
    for (const host of [1, 2, 3]) {
      await soon(`Docker on host ${host} has stopped`, async () => existsSync(`${socketOf(host)}.away`));
      rmSync(`${socketOf(host)}.away`);
      site.hosts.kill(host);
      await site.hosts.boot(host);
    }
  };
  await using clients = await site.pooledClientsOnClientHost();
  const [output] = await Promise.all([cluster.paste(`${ssh}\n${loop}`), reboot()]);
  expect(output.match(/has caught up/g)).toHaveLength(3);
  const account = await clients.account();
  expect(account.errors).toEqual({});
  expect(account).toMatchObject(undisturbed);
  expect(webhook.reasons().flat()).toEqual([]);
});

test("`drain` waits for a transaction, and then refuses a second host, an unknown one and a client host", async () => {
  const before = await readDrainMark(cluster.plan);
  await withConnection(containerOf(cluster.plan, "pg-3"), async (client) => {
    const url = (await cluster.connectionString()).replace(/@.*/, "@127.0.0.1/app");
    const query = cluster.container("pg-3").exec(["psql", url, "-c", "select pg_sleep(100)"]);
    const cancel = () => client.query("select pg_cancel_backend(pid) from pg_stat_activity where usename = 'app'");
    expect(await cluster.disturb("of app on pg-3", cancel, "drain", "--host", "h3")).toMatchObject({ exitCode: 0 });
    expect((await query).stderr).toContain("canceling statement due to user request");
  });
  expect(await cluster.try("drain", "--host", "h1")).toMatchObject(refusal("cannot spare host h1"));
  expect(await cluster.try("drain", "--host", "h9")).toMatchObject(refusal("--host takes: h1, h2, h3"));
  expect(await cluster.try("drain", "--host", "h4")).toMatchObject(refusal("needs no drain"));
  await expect(writeDrainMark(cluster.plan, before, [])).rejects.toThrow("Another `drain`");
});

test("`up` and `status` succeed without a drained host and a dead client host, and nobody is notified", async () => {
  site.hosts.kill(4);
  cluster.configure({ parameters: { work_mem: "8MB" }, allow: ["10.92.0.250", "10.92.0.251"] });
  await cluster.up();
  await expect(cluster.pulumi("preview", "--refresh=false")).rejects.toThrow("Host h3 is drained");
  expect((await cluster.container("pg-3").inspect())!.State.Running).toBe(false);
  const { stdout } = await cluster.run("status");
  expect(stdout).toMatch(/no backups are taken.*Note drain: h3.*Note client-host: h4/s);
  const slot = "select wal_status from pg_replication_slots where slot_name = 'pg_3'";
  expect(await cluster.sql(await cluster.primary(), slot)).toEqual([{ wal_status: "reserved" }]);
  expect(webhook.reasons().flat()).toEqual([]);
});

test("both hosts get the edit that they have missed", async () => {
  await site.hosts.boot(4);
  expect((await cluster.run("undrain", "--host", "h3")).stderr).toContain("host h3 has an older configuration");
  expect((await cluster.try("status")).stdout).toMatch(/client-host: h4: .* outdated/);
  await cluster.up();
  await cluster.run("status");
});

test("Docker stops on the host of the primary and of etcd's leader: pooled clients get no error", async () => {
  const primary = await site.awaitReplication();
  const readStatus = async (host: number) =>
    (await cluster.container(`arbiter-h${host}`).run([...etcdctl, "endpoint", "status"])).split(", ");
  const members = await Promise.all(site.numbers.map(readStatus));
  const leader = 1 + members.findIndex((fields) => fields.includes("true"));
  await cluster.container(`arbiter-h${leader}`).run([...etcdctl, "move-leader", members[primary - 1]![1]!]);
  await using clients = await site.pooledClientsOnClientHost();
  await site.hosts.shutDown(primary);
  await site.hosts.boot(primary);
  expect(await site.awaitReplication()).not.toBe(primary);
  const account = await clients.account();
  expect(account.errors).toEqual({});
  expect(account).toMatchObject(undisturbed);
});

test("Docker stops on all hosts at once: the cluster returns by itself", async () => {
  await cluster.sql(await cluster.primary(), "create table last_commit as select 1 as id", "app");
  await Promise.all(site.numbers.map((host) => site.hosts.shutDown(host)));
  await Promise.all(site.numbers.map((host) => site.hosts.boot(host)));
  expect(await cluster.sql(`pg-${await site.awaitReplication()}`, "table last_commit", "app")).toEqual([{ id: 1 }]);
});
