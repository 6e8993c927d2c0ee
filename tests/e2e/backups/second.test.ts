import { afterAll, beforeAll, expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import { eventually, fillWalFiles, repository } from "../../support/backups.ts";
import { startBucket } from "../../support/bucket.ts";
import { TestCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";

/** The first repository is a volume, and the second a bucket. The tests build on each other. */
const resources = new AsyncDisposableStack();
let cluster: TestCluster;
let bucket: Awaited<ReturnType<typeof startBucket>>;

beforeAll(async () => {
  bucket = await startBucket(resources);
  const parameters = { max_wal_size: "96MB", wal_keep_size: "16MB" };
  cluster = resources.use(await TestCluster.create({ mode: "async", ...two, parameters }));
  await cluster.setSecret("secondS3SecretKey", "any");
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
  declare({ s3: { ...bucket.s3, accessKey: "wrong" } });
  expect((await cluster.try("up", "--yes")).stdout).toMatch(
    /second repository cannot be used: the bucket refuses the key wrong/,
  );
  expect(await readFiles()).toBe(before);
});

test("both repositories get tested backups at the same time, each with its own retention", async () => {
  declare({ s3: bucket.s3, days: 30 });
  await cluster.up();
  await Promise.all(["first", "second"].map((name) => cluster.run("backup", "--full", "--repository", name)));
  expect((await cluster.run("status")).stdout).toMatch(/ backup: .*test passed.*second-backup: .*test passed/s);
  const readDays = (name: string) =>
    cluster.shell(name, "grep retention-full= $PGBACKREST_CONFIG_PATH/pgbackrest.conf");
  expect((await readDays("backup")) + (await readDays("backup-second"))).toMatch(/=7\n.*=30\n/);
});

test("while the second repository is full, the first one works, also across a switchover", async () => {
  bucket.state.isFull = true;
  await sql("insert into t values (2)");
  await fillWalFiles(cluster, 3);
  await cluster.run("switchover");
  await fillWalFiles(cluster, 3);
  const { exitCode, stderr } = await cluster.try("backup");
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/as expected.*The second repository:.*QuotaExceeded/s)]);
  expect((await cluster.try("status")).stdout).toMatch(
    /Backups work.*second repository is not up to date.*FAIL second-backup/s,
  );
  bucket.state.isFull = false;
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

test("after the loss of the first repository, the second one restores the cluster, and both get backups again", async () => {
  await cluster.container("backup").handle.unpause();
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
