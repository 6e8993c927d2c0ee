import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { stackConfigPath } from "../../../src/model/clusterSpec.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { awaitArchived, eventually, fillWalFiles } from "../../support/backups.ts";
import { TestCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";
import { type Minio, permissions, secretKey, startMinio } from "../../support/s3Server.ts";
import { Webhook } from "../../support/webhook.ts";

/** An intruder has the key of a bucket with Object Lock. The tests build on each other. */
const resources = new AsyncDisposableStack();
let cluster: TestCluster;
let minio: Minio;
let s3: object;
let webhook: Webhook;
/** The time that `status` has printed for --repository-at. */
let intactAt: string;

beforeAll(async () => {
  minio = await startMinio(resources);
  s3 = { ...(await minio.createBucket("locked", "locked")), path: "/pg" };
  webhook = resources.use(await Webhook.start());
  const config = { mode: "async", ...two, backups: { s3 }, notify: { url: webhook.url } };
  cluster = resources.use(await TestCluster.create(config));
  await cluster.setSecret("s3SecretKey", secretKey);
  await cluster.setSecret("backupPassphrase", "correct horse");
  await cluster.up();
  await sql("create table t as select 1 as id");
  await cluster.run("backup");
});
afterAll(() => resources.disposeAsync());

const sql = async (statement: string) => cluster.sql(await cluster.primary(), statement, "app");
const readScope = async () => (await readBackups(cluster.plan))[0]!;
const listVersions = async () => (await minio.mc("ls", "--recursive", "--versions", "s3/locked/pg")).trim().split("\n");

async function useKey(accessKey: string, secret: string): Promise<void> {
  cluster.configure({ backups: { s3: { ...s3, accessKey } } });
  await cluster.setSecret("s3SecretKey", secret);
}

test("`status` says that the bucket is locked", async () => {
  expect((await cluster.run("status")).stdout).toContain("the bucket is versioned and locked");
});

test("a leaked key is revoked and replaced without a gap in the archive", async () => {
  const { restorableSince } = await readScope();
  await minio.mc("admin", "user", "remove", "s3", "cluster");
  await sql("insert into t values (2)");
  await fillWalFiles(cluster, 3);
  await minio.addKey("next", permissions.write, "another secret");
  await useKey("next", "another secret");
  await cluster.up();
  await awaitArchived(cluster);
  await cluster.run("backup", "--only-prove");
  expect(await readScope()).toMatchObject({ restorableSince, damage: [], periods: [{ from: restorableSince }] });
});

test("a differential backup follows a full one that was abandoned", async () => {
  await cluster.run("backup");
  const label = (await cluster.shell("backup", "date -u +%Y%m%d-%H%M%SF")).trim();
  const folder = `s3/locked/pg/backup/${cluster.name}/${label}`;
  await minio.mc("cp", import.meta.filename, `${folder}/backup.manifest.copy`);
  await minio.mc("rm", `${folder}/backup.manifest.copy`);
  await cluster.run("backup");
});

test("an emptied bucket is a failure at once, also after the next backup, and a notification names the period", async () => {
  await minio.emptyBucket("locked");
  const { exitCode, stdout } = await cluster.try("status");
  expect([exitCode, stdout]).toEqual([1, expect.stringMatching(/have vanished.*restored: \d{4}-.* to \d{4}-/)]);
  intactAt = /--repository-at (\S+Z)/.exec(stdout)![1]!;
  await sql("insert into t values (3)");
  await expect.poll(async () => (await readScope()).backups.at(-1)?.proof, eventually).toBeDefined();
  await cluster.container("backup").handle.restart();
  for (const verb of ["status", "verify", "backups"])
    expect(await cluster.try(verb)).toMatchObject({ exitCode: 1, stdout: expect.stringContaining("have vanished") });
  const reasons = () => webhook.heard.flatMap((each) => each.reasons).join("\n");
  await expect.poll(reasons, eventually).toMatch(/have vanished.* \d{4}-.* to \d{4}-.* can no longer be restored/);
});

test("the old versions are listed, also behind more than a page of others", async () => {
  const folder = join(cluster.directory, "noise");
  mkdirSync(folder);
  for (let number = 0; number < 1100; number++) writeFileSync(join(folder, `a${number}`), "");
  await minio.mc("cp", "--recursive", `${folder}/`, `s3/locked/pg/backup/${cluster.name}/`);
  const [{ backups, restorableSince }] = JSON.parse(
    (await cluster.run("backups", "--json", "--repository-at", intactAt)).stdout,
  );
  expect(backups.length).toBeGreaterThan(2);
  expect(restorableSince).toBeLessThan(Date.parse(intactAt));
});

test("a time before the bucket existed, and a text that is no time, change nothing", async () => {
  const start = await sql("select pg_postmaster_start_time()");
  for (const args of [["backups"], ["restore", "--in-place"]]) {
    const attempt = (time: string) => cluster.try(args[0]!, ...args.slice(1), "--repository-at", time);
    expect(await attempt("2020-01-01 10:00")).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/had no backups of \w+ at the time of --repository-at; .* written from \d{4}-/),
    });
    expect(await attempt("before")).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("takes a time") });
  }
  expect(await sql("select pg_postmaster_start_time()")).toEqual(start);
});

test("a key that may only read restores the old versions as one local node", async () => {
  await minio.addKey("reader", permissions.read);
  await useKey("reader", secretKey);
  const name = `${cluster.name}-local`;
  await cluster.run("restore", "--as", name, "--local", "--repository-at", intactAt);
  const { rows } = await withConnection(
    new Container(`${name}-pg-1`),
    (client) => client.query("table public.t"),
    "app",
  );
  expect(rows).toEqual([{ id: 1 }, { id: 2 }]);
  expect(readFileSync(join(cluster.directory, stackConfigPath(name)), "utf8")).not.toMatch(/notify|s3|Passphrase|pg-2/);
  await cluster.removeCopies();
  await useKey("next", "another secret");
});

test("after a restore in place from the old versions, backups go on, and every old version is still there", async () => {
  await cluster.run("switchover"); // the bucket now has a timeline that its earlier state lacks
  const versions = await listVersions();
  await cluster.run("restore", "--in-place", "--repository-at", intactAt);
  await sql("insert into t values (4)");
  await cluster.run("backup");
  await cluster.run("verify");
  expect(await listVersions()).toEqual(expect.arrayContaining(versions));
  await sql("insert into t values (5)");
  const [{ at }] = (await sql("select clock_timestamp() as at")) as [{ at: Date }];
  const { stderr } = await cluster.run("restore", "--in-place");
  expect(await sql("select array_agg(id order by id) as ids from t")).toEqual([{ ids: [1, 2, 4, 5] }]);
  expect(Date.parse(/restored to (.*)/.exec(stderr)![1]!.replace(/\+00$/, "Z"))).toBeGreaterThanOrEqual(+at);
});

test("the printed command accepts a loss", async () => {
  await cluster.run("backup");
  await minio.emptyBucket("locked");
  await cluster.run("backup");
  const { stdout } = await cluster.try("status");
  expect(await cluster.paste(/npm run backup .* --accept-loss/.exec(stdout)![0])).toContain("accepted the loss of");
  await cluster.run("status");
  await expect.poll(() => webhook.heard.at(-1)!.health, eventually).toBe("healthy");
});
