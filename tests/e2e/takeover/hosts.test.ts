import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { imageOf } from "../../../src/docker/buildImage.ts";
import { distributeImage } from "../../../src/docker/distributeImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { checkOut, inodes } from "../../support/checkOut.ts";
import { TestCluster } from "../../support/cluster.ts";
import { Hosts } from "../../support/hosts.ts";
import { secretKey, startMinio } from "../../support/s3Server.ts";

const declaredHosts = (hosts: Hosts) =>
  [1, 2, 3, 4].map((host) => ({
    name: `h${host}`,
    address: hosts.address(host),
    docker: hosts.docker(host),
    ...(host === 4 && { role: "client" }),
  }));

test("e1260a4d, with hosts, a client host, two repositories and copies: one up takes it over, and it can be adopted", async () => {
  await using resources = new AsyncDisposableStack();
  const hosts = resources.use(await Hosts.start(1));
  const s3 = await (await startMinio(resources, hosts)).createBucket("second", "versioned");
  const cluster = resources.use(
    await TestCluster.create({
      mode: "quorum",
      port: 5440,
      hosts: declaredHosts(hosts),
      nodes: [1, 2, 3].map((host) => ({ name: `pg-${host}`, host: `h${host}` })),
      backups: { host: "h3", second: { s3 } },
      copies: { rules: "copies.yaml" },
    }),
  );
  await distributeImage(engineAt(hosts.docker(1)), imageOf({ stack: cluster.name }), [], () => {});
  for (const host of [2, 3, 4]) hosts.copyImages(1, host);
  await Promise.all([2, 3, 4].map((host) => hosts.boot(host)));
  const writeRules = () =>
    writeFileSync(join(cluster.directory, "configs/copies.yaml"), "people: { id: keep, email: email }");
  const sql = async (statement: string) => (await cluster.run("psql", "--", "-Atc", statement)).stdout.trim();
  const listBackups = async (repository: string) =>
    (await cluster.run("backups", "--repository", repository)).stdout.match(/\d{8}-\d{6}F\S*/g)!;

  checkOut(cluster, "e1260a4d");
  cluster.before = hosts.fromOutside;
  await cluster.setSecret("secondS3SecretKey", secretKey);
  await cluster.setSecret("backupPassphrase", "correct horse");
  await cluster.up();
  await sql("create table people as select n as id, n || '@corp.test' as email from generate_series(1, 100) n");
  await cluster.run("backup");
  writeRules();
  await cluster.run("copy", "--refresh");
  const readKept = async () => [
    await inodes(cluster, ["pg-1", "pg-2", "pg-3"]),
    (await cluster.run("url", "--host", "h4")).stdout,
    (await cluster.run("copy", "old")).stdout,
    await sql("select count(*) from people"),
  ];
  const [kept, first, second] = [await readKept(), await listBackups("first"), await listBackups("second")];

  checkOut(cluster);
  writeRules();
  await cluster.up();
  expect(await readKept()).toEqual(kept);
  expect(await listBackups("first")).toEqual(expect.arrayContaining(first));
  expect(await listBackups("second")).toEqual(expect.arrayContaining(second));
  expect((await cluster.run("copy", "new")).stderr).toContain("its rules are unknown");
  expect((await cluster.run("status")).stdout).toContain("its rules are unknown");
  await cluster.run("backup");

  for (const folder of [".pulumi-state", ".postgres-cluster"])
    rmSync(join(cluster.directory, folder), { recursive: true });
  await cluster.run("adopt");
  expect(await readKept()).toEqual(kept);
  await cluster.run("verify");
}, 1_800_000);
