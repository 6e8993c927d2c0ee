import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { etcdctl } from "../../../src/cluster/etcdMembers.ts";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { awaitArchived, eventually } from "../../support/backups.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { awaitPrimary } from "../../support/nodes.ts";
import { secretKey, startMinio } from "../../support/s3Server.ts";
import { startWebhookOutside } from "../../support/webhook.ts";

/** Three hosts with backups in a bucket lose the laptop, then one host, then two. The tests build on each other. */
const resources = new AsyncDisposableStack();
const dnsName = "db.example.test";
let site: ClusterOnHosts;
let cluster: TestCluster;
let webhook: ReturnType<typeof startWebhookOutside>;

beforeAll(async () => {
  site = resources.use(
    await ClusterOnHosts.start(3, 3, async (hosts, cluster) => {
      for (const host of [4, 5, 6]) hosts.copyImages(1, host);
      webhook = resources.use(startWebhookOutside(hosts));
      cluster.configure({
        dnsName,
        notify: { url: webhook.url },
        backups: { s3: await (await startMinio(resources, hosts)).createBucket("backups") },
      });
      await cluster.setSecret("s3SecretKey", secretKey);
    }),
  );
  cluster = site.cluster;
  await sql("create table t as select 1 as id; alter table t owner to app");
  await cluster.run("backup");
});
afterAll(() => resources.disposeAsync());

const sql = async (statement: string) => cluster.sql(await awaitPrimary(cluster), statement, "app");

/** `machines`: the number of each host's machine, by its name. */
function declare(machines: Readonly<Record<string, number>>): void {
  const hosts = Object.entries(machines).map(([name, number]) => ({
    name,
    address: site.hosts.address(number),
    docker: site.hosts.docker(number),
  }));
  cluster.configure({ hosts, nodes: hosts.map(({ name }, index) => ({ name: `pg-${index + 1}`, host: name })) });
}

test("without the backup container's host, WAL is archived, backups are taken, and their faults are reported", async () => {
  site.hosts.kill(3);
  await sql("insert into t values (2)");
  await sql("select pg_switch_wal()");
  await awaitArchived(cluster);
  await expect.poll(() => cluster.container("backup-standby").logTail(50), eventually).toContain("taking over");
  const lostAt = Date.now();
  await cluster.shell("backup-standby", `pgbackrest repo-rm --recurse archive/${cluster.name}/17-1`);
  // The standby notices by itself that a new backup is needed.
  const readWindow = async () => (await readBackups(cluster.plan))[0]!.restorableSince ?? 0;
  await expect.poll(readWindow, { ...eventually, interval: 3000 }).toBeGreaterThan(lostAt);
  const { stdout } = await cluster.try("status");
  expect(stdout).toMatch(/^FAIL backup: backups or WAL have vanished/m);
  await cluster.paste(/To accept the loss: (.*)/.exec(stdout)![1]!);
  expect((await cluster.try("status")).stdout).toContain("Backups work");
  const metrics = "curl -sk --cert /etc/postgres-cluster/tls/node.pem https://localhost:8010/metrics";
  expect(await cluster.shell("backup-standby", metrics)).toContain("backup_late_seconds");
  await expect.poll(() => webhook.heard().at(-1)?.text, eventually).toContain("host h3");
});

test("node-postgres connects by `dnsName` although the first address is that of a dead host", async () => {
  const file = join(cluster.directory, "hosts");
  writeFileSync(file, [3, 1, 2].map((host) => `${site.hosts.address(host)} ${dnsName}\n`).join(""));
  writeFileSync(
    join(cluster.directory, "client.mjs"),
    `import pg from "pg";
    const client = new pg.Client(${JSON.stringify(await cluster.connectionString())});
    await client.connect();
    console.log((await (await import("node:dns/promises")).lookup(client.host)).address, (await client.query("table t")).rowCount);
    await client.end();`,
  );
  const output = await cluster.paste(
    `unshare --mount sh -c 'mount --bind hosts /etc/hosts && RESOLV_MULTI=on ${process.execPath} client.mjs'`,
  );
  expect(output).toBe(`${site.hosts.address(3)} 2\n`);
});

test("`adopt` works while a host is dead, and one edit and one `up` then replace that host", async () => {
  const url = await cluster.connectionString();
  for (const folder of [".pulumi-state", ".postgres-cluster"])
    rmSync(join(cluster.directory, folder), { recursive: true });
  await cluster.run("adopt");
  await site.hosts.boot(4);
  declare({ h1: 1, h2: 2, h4: 4 });
  expect((await cluster.run("preview")).stdout).toContain("host h3 is removed");
  await cluster.up();
  expect(await cluster.connectionString()).toBe(url);
  const members = await cluster.container("arbiter-h1").run([...etcdctl, "member", "list"]);
  expect(members.match(/arbiter-\w+/g)!.sort()).toEqual(["arbiter-h1", "arbiter-h2", "arbiter-h4"]);
  expect(await cluster.sql("pg-3", "select count(*)::int from t", "app")).toEqual([{ count: 2 }]);
  await cluster.run("backup");
});

test("two of three hosts are lost for good: the printed commands and `up` rebuild them under their names", async () => {
  const primary = await site.awaitReplication();
  const machines = Object.entries({ h1: 1, h2: 2, h4: 4 });
  const [survivor] = machines[primary % 3]!;
  const spare = [5, 6];
  for (const [name, number] of machines) if (name !== survivor) site.hosts.kill(number);
  expect((await cluster.try("status")).stdout).toContain("cannot write");
  await Promise.all(spare.map((host) => site.hosts.boot(host)));
  declare(Object.fromEntries(machines.map(([name, number]) => [name, name === survivor ? number : spare.pop()!])));
  const { stderr } = await cluster.try("up", "--yes");
  expect(stderr).toContain("etcd has lost its quorum");
  for (const [, command] of stderr.matchAll(/^ {2}((?:docker|npm run up) .*)$/gm)) await cluster.paste(command!);
  expect(await sql("select count(*)::int from t")).toEqual([{ count: 2 }]);
});
