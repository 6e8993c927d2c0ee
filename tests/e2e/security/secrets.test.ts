import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import Docker from "dockerode";
import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { labels } from "../../../src/model/labels.ts";
import { checkOut } from "../../support/checkOut.ts";
import { freePorts, startCluster, TestCluster } from "../../support/cluster.ts";
import { secretKey, startMinio } from "../../support/s3Server.ts";

test("passwords and keys are nowhere but in files that only postgres may read, and encrypted in Pulumi's state", async () => {
  await using cluster = await startCluster("quorum", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  const key = await cluster.shell("pg-1", "sed -n '/PRIVATE KEY/{n;p;q}' /etc/postgres-cluster/tls/node.pem");
  const password = new URL(await cluster.connectionString()).password;
  const secrets = [password, key.trim()];
  expect(secrets.every((secret) => secret.length >= 32)).toBe(true);

  const sources = new Map<string, string>();
  const docker = new Docker();
  for (const name of ["pg-1", "pg-2", "arbiter", "proxy", "backup"]) {
    const container = cluster.container(name);
    const info = await container.inspect();
    sources.set(`${name}: inspect`, JSON.stringify(info));
    sources.set(`${name}: log`, await container.logs({}));
    sources.set(
      `${name}: processes`,
      await cluster.shell(name, "cat /proc/[0-9]*/{environ,cmdline} 2>/dev/null; true"),
    );
    sources.set(`${name}: files that others may read`, await cluster.shell(name, readableByOthers));
    sources.set("image", JSON.stringify(await docker.getImage(info!.Image).history()));
  }
  const state = join(cluster.directory, ".pulumi-state");
  for (const file of readdirSync(state, { recursive: true, encoding: "utf8" })) {
    if (file.endsWith(".json")) sources.set(file, readFileSync(join(state, file), "utf8"));
  }
  sources.set("status", (await cluster.run("status", "--json")).stdout);
  sources.set("verify", (await cluster.run("verify", "--json")).stdout);
  sources.set("preview", (await cluster.run("preview", "--diff")).stdout);

  // The search finds what is there: the container's name is in every inspection.
  expect(sources.get("pg-1: inspect")).toContain(cluster.name);
  expect(sources.size).toBeGreaterThan(20);
  for (const [source, text] of sources) {
    for (const secret of secrets) expect(text.includes(secret), source).toBe(false);
  }
});

const readableByOthers =
  "find /etc/postgres-cluster /var/lib/postgresql /var/lib/etcd /run /tmp -type f -perm /o=r -size -1M -exec cat {} + 2>/dev/null; true";

test("one `up` leaves the bucket's key and the passphrase in no mount of any container but the backup containers", async () => {
  await using resources = new AsyncDisposableStack();
  const minio = await startMinio(resources);
  const [s3, second] = [await minio.createBucket("first"), await minio.createBucket("second")];
  const pooling = { port: await freePorts() };
  const config = { mode: "async", nodes: [{ name: "pg-1" }], pooling, backups: { s3, second: { s3: second } } };
  const cluster = resources.use(await TestCluster.create(config));
  checkOut(cluster, "e1260a4d");
  const passphrase = "correct horse battery staple";
  for (const key of ["s3SecretKey", "secondS3SecretKey"]) await cluster.setSecret(key, secretKey);
  await cluster.setSecret("backupPassphrase", passphrase);
  await cluster.up();
  await cluster.run("backup");
  const findHolders = async (secret: string) => {
    const docker = new Docker();
    const running = await docker.listContainers({ filters: { label: [`${labels.stack}=${cluster.name}`] } });
    const search = running.map(async ({ Id, Labels }) => {
      const { Mounts, HostConfig } = await docker.getContainer(Id).inspect();
      const folders = [...Mounts.map(({ Destination }) => Destination), ...Object.keys(HostConfig.Tmpfs ?? {})];
      const { stdout } = await new Container(Id).exec(["grep", "-rlsF", "-D", "skip", "-f", "-", ...folders], secret);
      return stdout === "" ? [] : Labels[labels.node]!;
    });
    return (await Promise.all(search)).flat().toSorted();
  };
  expect(await findHolders(passphrase)).toEqual(expect.arrayContaining(["arbiter", "pg-1", "pool", "proxy"]));

  checkOut(cluster);
  await cluster.up();
  for (const secret of [passphrase, secretKey]) expect(await findHolders(secret)).toEqual(["backup", "backup-second"]);
  const caKey = /"privateKeyPem": \{[^}]*PRIVATE KEY-----\\+n([\w+/]{40})/g;
  const keys = [...(await cluster.pulumi("stack", "export", "--show-secrets")).matchAll(caKey)].map(([, key]) => key!);
  const holders = await Promise.all([...new Set(keys)].map(findHolders));
  expect(holders.map(({ length }) => length > 0).toSorted(), "only the cluster's key, not the CA's").toEqual([
    false,
    true,
  ]);
  expect((await cluster.run("backups")).stdout).not.toContain("Gap");
  await cluster.run("backup");
  rmSync(join(cluster.directory, ".pulumi-state"), { recursive: true });
  await cluster.run("adopt");
  await cluster.run("verify");
});
