import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { imageOf } from "../../../src/docker/buildImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { projectDir } from "../../../src/util/project.ts";
import { awaitArchived } from "../../support/backups.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { scriptOf, stepsOf } from "../../support/documented.ts";
import { type Minio, permissions, secretKey, startMinio } from "../../support/s3Server.ts";

/** The commands of docs/how-to/worst-day.md, with three hosts and a locked bucket. Host 7 is the operator's own machine. */
const [preparation, allHostsLost, backupsDeleted, secretsLeaked] = readFileSync(
  join(projectDir, "docs/how-to/worst-day.md"),
  "utf8",
).split(/^## /m);
const resources = new AsyncDisposableStack();
let site: ClusterOnHosts;
let cluster: TestCluster;
let minio: Minio;

beforeAll(async () => {
  site = resources.use(
    await ClusterOnHosts.start(3, 2, async (hosts, cluster) => {
      await hosts.loadBaseImage(1);
      for (const host of [4, 5, 6, 7]) hosts.copyImages(1, host);
      minio = await startMinio(resources, hosts);
      cluster.configure({ backups: { s3: await minio.createBucket("locked", "locked") } });
      await cluster.setSecret("s3SecretKey", secretKey);
      await cluster.setSecret("backupPassphrase", "correct horse");
    }),
  );
  cluster = site.cluster;
  await site.hosts.boot(7);
  // A simulated host has no route to Debian's packages, and so cannot build the images of new stacks.
  const image = engineAt(site.hosts.docker(7)).getImage(imageOf(cluster.spec).name);
  for (const stack of ["rehearsal", "check"]) await image.tag({ repo: imageOf({ stack }).name });
  cluster.before = [...site.hosts.from(7), "env", `DOCKER_HOST=${site.hosts.docker(7)}`];
  await sql("set role app; create table orders as select 1 as id");
  await cluster.run("backup");
  await sql("insert into orders values (2)");
  await sql("select pg_switch_wal()");
  await awaitArchived(cluster);
}, 900_000);
afterAll(() => resources.disposeAsync());

const sql = async (statement: string) => cluster.sql(await cluster.primary(), statement, "app");
const ids = async () => (await sql("select id from orders order by id")).map(({ id }) => id);

/** Runs a section's commands in one shell. Only the stack's name and the example's time are replaced. */
function follow(section: string, { time = "", before = "" } = {}): Promise<string> {
  const script = scriptOf(stepsOf(section)).replaceAll("quorum", cluster.name).replaceAll("2026-12-17 09:55", time);
  return cluster.paste(`${before}\n${script}`);
}

test("the rehearsal needs no host of the cluster", async () => {
  for (const host of [1, 2, 3]) site.hosts.kill(host);
  expect(await follow(preparation!)).toMatch(/public \| orders/);
});

test("all hosts are lost, and Pulumi's state", async () => {
  const { hosts } = site;
  await Promise.all([4, 5, 6].map((host) => hosts.boot(host)));
  rmSync(join(cluster.directory, ".pulumi-state"), { recursive: true });
  const moved = cluster.spec.hosts.map(({ name }, index) => ({
    name,
    address: hosts.address(index + 4),
    docker: hosts.docker(index + 4),
  }));
  cluster.configure({ hosts: moved });
  expect(await follow(allHostsLost!)).toContain(`@${hosts.address(4)}:`);
  expect(await ids()).toEqual([1, 2]);
}, 900_000);

test("the backups were deleted", async () => {
  await sql("insert into orders values (3)");
  await cluster.run("backup");
  await minio.emptyBucket("locked");
  await sql("delete from orders");
  const [, time] = /--repository-at (\S+Z)/.exec((await cluster.try("status")).stdout)!;
  await follow(backupsDeleted!, { time: time! });
  expect(await ids()).toEqual([1, 2, 3]);
  await cluster.run("destroy", "--stack", "check", "--yes", "--delete-data");
  await cluster.run("backup");
  await cluster.run("verify");
}, 900_000);

test("every secret is replaced", async () => {
  const readSecrets = async () => [
    await cluster.shell("backup", "cat $PGBACKREST_CONFIG_PATH/secrets/secrets.conf"),
    await cluster.shell("pg-1", "cat /etc/postgres-cluster/tls/ca.crt"),
    (await sql("select rolpassword from pg_authid where rolname = 'app'"))[0]!.rolpassword,
  ];
  const old = await readSecrets();
  await minio.addKey("next", permissions.write, "another secret");
  await minio.mc("admin", "user", "remove", "s3", "cluster");
  await follow(secretsLeaked!, {
    before:
      "NEW_PASSPHRASE=new NEW_ACCESS_KEY=next NEW_SECRET_KEY='another secret' NEW_BACKUP_PASSPHRASE='battery staple'",
  });
  const current = await readSecrets();
  expect(current[0]).toMatch(/=battery staple\n.*=another secret\n/);
  for (const [index, each] of old.entries()) expect(current[index]).not.toContain(each);
  expect((await cluster.try("url")).stderr).toMatch(/passphrase/);
  expect(await minio.mc("ls", "s3/locked/after-incident/backup")).toContain(cluster.name);
}, 1_500_000);
