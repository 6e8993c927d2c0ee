import { afterAll, beforeAll, expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import { eventually, fillWalFiles, repository } from "../../support/backups.ts";
import { TestCluster } from "../../support/cluster.ts";
import { other, two } from "../../support/nodes.ts";
import { type Minio, secretKey, startMinio } from "../../support/s3Server.ts";

/** The first repository is a volume, and the second a bucket. The tests build on each other. */
const resources = new AsyncDisposableStack();
let cluster: TestCluster;
/** A time that only the second repository can restore. */
let inGap: Date;
let minio: Minio;
let s3: object;

beforeAll(async () => {
  minio = await startMinio(resources);
  s3 = await minio.createBucket("second", "versioned");
  const parameters = { max_wal_size: "96MB", wal_keep_size: "16MB" };
  cluster = resources.use(await TestCluster.create({ mode: "async", ...two, parameters }));
  await cluster.setSecret("secondS3SecretKey", secretKey);
  await cluster.setSecret("backupPassphrase", "correct horse");
  await cluster.up();
  await sql("create table t as select 1 as id");
});
afterAll(() => resources.disposeAsync());

const sql = async (statement: string) => cluster.sql(await cluster.primary(), statement, "app");
const declare = (second?: object) => cluster.configure({ backups: { maxQueue: "64MB", second } });

test("a wrong key is refused, and changes no file", async () => {
  const readFiles = () => cluster.shell("pg-1", `cd ${paths.config}; find . -type f | sort | xargs sha256sum`);
  const before = await readFiles();
  declare({ s3: { ...s3, accessKey: "wrong" } });
  expect((await cluster.try("up", "--yes")).stdout).toMatch(
    /second repository cannot be used: the bucket refuses the key wrong/,
  );
  expect(await readFiles()).toBe(before);
});

test("both repositories get tested backups at the same time, each with its own retention", async () => {
  declare({ s3, days: 30 });
  await cluster.up();
  await Promise.all(["first", "second"].map((name) => cluster.run("backup", "--full", "--repository", name)));
  expect((await cluster.run("status")).stdout).toMatch(/ backup: .*test passed.*second-backup: .*test passed/s);
  const readDays = (name: string) =>
    cluster.shell(name, "grep retention-full= $PGBACKREST_CONFIG_PATH/pgbackrest.conf");
  expect((await readDays("backup")) + (await readDays("backup-second"))).toMatch(/=7\n.*=30\n/);
});

test("while the second repository is full, the first one works, also across a switchover", async () => {
  await minio.mc("quota", "set", "s3/second", "--size", "1");
  await sql("insert into t values (2)");
  await fillWalFiles(cluster, 3);
  await cluster.run("switchover");
  await fillWalFiles(cluster, 3);
  const { exitCode, stderr } = await cluster.try("backup");
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/as expected.*The second repository:.*QuotaExceeded/s)]);
  // The backup container repeats the attempt, and `status` fails from the third failure on.
  await expect
    .poll(async () => (await cluster.try("status")).stdout, eventually)
    .toMatch(/Backups work.*second repository is not up to date.*FAIL second-backup/s);
  await minio.mc("quota", "clear", "s3/second");
});

test("a frozen primary does not keep the second repository from the next primary's WAL", async () => {
  await cluster.run("backup", "--repository", "second");
  const frozen = await cluster.primary();
  await cluster.container(frozen).handle.pause();
  await expect.poll(() => cluster.primary([other(frozen)]), eventually).toBeDefined();
  const switchWal = "select pg_walfile_name(pg_logical_emit_message(true, '', 'x')) as file, pg_switch_wal()";
  const [row] = await cluster.sql(other(frozen), switchWal);
  await expect.poll(() => minio.mc("ls", "--recursive", "s3/second/archive"), eventually).toContain(row!.file);
  await cluster.container(frozen).handle.unpause();
  await expect.poll(async () => (await cluster.try("status")).stdout, eventually).toContain(": healthy");
});

test("while the first repository hangs and loses WAL, the second one has no gap, and restores a database", async () => {
  const [{ backups }] = JSON.parse((await cluster.try("backups", "--json", "--repository", "second")).stdout);
  await cluster.container("backup").handle.pause();
  await sql("insert into t values (3)");
  await fillWalFiles(cluster, 7);
  await expect
    .poll(async () => cluster.container(await cluster.primary()).logTail(300), eventually)
    .toContain("dropped");
  await sql("select pg_create_restore_point('three')");
  [{ inGap }] = (await sql('select clock_timestamp() as "inGap"')) as [{ inGap: Date }];
  await sql("drop table t");
  await cluster.run("backup", "--repository", "second");
  await cluster.run(
    "restore",
    "--database",
    "app",
    "--to",
    "three",
    "--backup",
    backups[0].label,
    "--repository",
    "second",
  );
  expect(await sql("select count(*)::int from t")).toEqual([{ count: 3 }]);
});

test("the gap stays listed after the next backup, and a restore into it names the second repository", async () => {
  await cluster.container("backup").handle.unpause();
  await cluster.run("backup");
  await cluster.run("status");
  expect((await cluster.run("backups", "--repository", "first")).stdout).toMatch(/^Gap: .* cannot be restored/m);
  const { exitCode, stderr } = await cluster.try("restore", "--database", "app", "--to", inGap.toISOString());
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("The second repository has this recovery target")]);
});

test("after the loss of the first repository, the second one restores the cluster, and both get backups again", async () => {
  await sql("insert into t values (4)");
  await cluster.shell("backup", `mv ${repository} ${repository}.lost`);
  await cluster.run("restore", "--in-place", "--repository", "second");
  expect(await sql("select count(*)::int from t")).toEqual([{ count: 4 }]);
  await cluster.run("backup");
});

test("the second repository moves to a folder; without backups, no slot is left, and `status` says so", async () => {
  declare({ folder: `${cluster.directory}/second` });
  await cluster.up();
  await cluster.run("backup", "--repository", "second");
  cluster.configure({ backups: { enabled: false } });
  await cluster.up();
  const slots = "select slot_name from pg_replication_slots where slot_name ~ 'archive'";
  for (const node of ["pg-1", "pg-2"]) await expect.poll(() => cluster.sql(node, slots), eventually).toEqual([]);
  expect((await cluster.run("status")).stdout).toContain("no backups are taken");
});
