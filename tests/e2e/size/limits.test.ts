import { afterAll, beforeAll, expect, test } from "vitest";
import { readDiskSpace } from "../../../src/docker/diskSpace.ts";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { sampleOf } from "../../../src/features/logical/compareRows.ts";
import { paths } from "../../../src/model/paths.ts";
import { Patroni } from "../../../src/postgres/patroni.ts";
import { RecoveryWatch } from "../../../src/postgres/recoveryWatch.ts";
import { applySlotLimit } from "../../../src/reconcile/applySettings.ts";
import { awaitArchived, eventually, fillWalFiles } from "../../support/backups.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";
import { startSourceServer } from "../../support/sourceServer.ts";

/** What a large database meets, shown with low limits. The tests build on each other. */
let cluster: TestCluster;
let primary: string;
let standby: string;

beforeAll(async () => {
  cluster = await startCluster("async", {
    ...two,
    parameters: { max_slot_wal_keep_size: "128MB", max_wal_size: "96MB", wal_keep_size: "16MB" },
    baseBackup: { maxRate: "6MB" },
  });
  primary = await cluster.primary();
  standby = two.nodes.find(({ name }) => name !== primary)!.name;
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const select = async (node: string, expression: string) =>
  (await cluster.sql(node, `select ${expression} as value`))[0]!.value;

test("an import waits for a slow standby, without holding the source's snapshot, and compares a large table in ranges", async () => {
  const server = await startSourceServer(cluster);
  const source = await server.connect();
  await source.query(
    "create table large as select id, repeat(md5(id::text), 30) as text from generate_series(1, 170000) id",
  );
  const snapshots = "select from pg_stat_activity where backend_xmin is not null and application_name like '%import'";
  await cluster.shell(standby, "pkill -STOP -f ': [w]alreceiver'");
  const whilePaused = async () => {
    await expect.poll(async () => (await source.query(snapshots)).rowCount, { timeout: 40_000 }).toBe(0);
    await cluster.sql(primary, "checkpoint");
    expect(await select(primary, "(select wal_status from pg_replication_slots where slot_name like 'pg%')")).not.toBe(
      "lost",
    );
    await cluster.shell(standby, "pkill -CONT -f ': [w]alreceiver'");
  };
  const imported = await cluster.disturb(`Slowing down: ${standby}`, whilePaused, "import", "--from", server.address);
  expect(imported).toMatchObject({ exitCode: 0, stdout: expect.stringContaining("all are equal") });
  await source.end();
  await server.container.handle.kill();
});

test("without declared limits, a reload gives each node those of its disk, and `preview` shows them", async () => {
  const started = await select(primary, "pg_postmaster_start_time()");
  const restoreTest = { folder: `${cluster.directory}/copies`, schedule: "sunday 05:00" };
  cluster.configure({ parameters: undefined, backups: { maxQueue: "128MB", processes: 3, restoreTest } });
  const { stdout } = await cluster.run("preview");
  expect(stdout).toContain("max_slot_wal_keep_size = derived from the disk (was 128MB)");
  expect(stdout).toMatch(/limits on pg-.: max_slot_wal_keep_size 128MB, max_wal_size 96MB, archive queue \d+[MG]B/);
  await cluster.up();
  expect(await select(primary, "pg_postmaster_start_time()")).toEqual(started);
  const { size, free } = (await readDiskSpace(cluster.container(primary), paths.dataVolume))!;
  for (const node of [primary, standby]) {
    const limit = await select(node, "pg_size_bytes(current_setting('max_slot_wal_keep_size'))::float8");
    expect(limit / Math.max(2 ** 32, Math.min(size / 4, (free - 4e9) / 2))).toBeCloseTo(1, 0);
  }
  const options = `pgbackrest help archive-push process-max --stanza=${cluster.plan.scopes[0]!.stanza}`;
  expect(await cluster.shell(primary, options)).toContain("current: 3");
});

test("the sample of a row comparison reads about a hundred pages of a large table", async () => {
  await cluster.sql(primary, "create unlogged table sparse (id int)");
  await cluster.shell(
    primary,
    `truncate -s 1G ${paths.data}/${await select(primary, "pg_relation_filepath('sparse')")}`,
  );
  const [row] = await cluster.sql(primary, `explain (analyze, buffers, format json) select from ${sampleOf("sparse")}`);
  await cluster.sql(primary, "drop table sparse");
  expect(row!["QUERY PLAN"][0].Plan["Shared Read Blocks"]).toSatisfy((pages) => pages > 50 && pages < 250);
});

test("a restore test uses its declared folder", async () => {
  const listCopies = async () =>
    expect(await cluster.shell("backup", `ls ${paths.backups}/scratch`)).toContain(".restoring");
  expect(await cluster.disturb("restoring the files", listCopies, "backup")).toMatchObject({ exitCode: 0 });
});

test("a slow clone shows its rate, delays no new slot limit, and lets no wait time out", async () => {
  await cluster.shell(standby, `patronictl reinit --force ${cluster.name} ${standby}`);
  const readProgress = () => cluster.shell(standby, `cat ${paths.socketDirectory}/clone || true`);
  await expect
    .poll(readProgress, eventually)
    .toMatch(/^base backup: \d+ % of [\d.]+ MB, [\d.]+ [kM]B\/s, \d+ \w+ left$/);
  cluster.configure({ parameters: { max_slot_wal_keep_size: "5GB" } });
  await applySlotLimit(new Patroni(cluster.plan, cluster.plan.scopes[0]!));
  await expect.poll(() => select(primary, "current_setting('max_slot_wal_keep_size')"), eventually).toBe("5GB");
  // Attempts that have failed before a wait do not shorten it.
  await cluster.shell(
    standby,
    `echo '{"count": 5, "reason": "", "needed": null}' > ${paths.socketDirectory}/clone.failures`,
  );
  // The copy takes more than 30 s.
  const wait = { timeout: 20_000, explain: () => new Error("no progress") };
  expect(await new Patroni(cluster.plan, cluster.plan.scopes[0]!).awaitStreaming(wait)).toBe(primary);
});

test("WAL replay counts as progress only while it advances", async () => {
  const watch = new RecoveryWatch(0);
  const readProgress = () => watch.poll([cluster.container(standby)]).then(() => watch.progress);
  await cluster.shell(standby, "pkill -STOP -f ': [s]tartup'"); // Patroni would undo pg_wal_replay_pause
  const paused = await readProgress();
  for (const _ of [1, 2]) await cluster.sql(primary, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");
  expect(await readProgress()).toBe(paused);
  await cluster.shell(standby, "pkill -CONT -f ': [s]tartup'");
  await expect.poll(readProgress, eventually).toBeGreaterThan(paused);
});

test("a restore that has failed keeps its files, and the next one resumes them", async () => {
  await cluster.sql(primary, "select pg_create_restore_point('early')");
  await fillWalFiles(cluster, 3);
  await awaitArchived(cluster);
  const data = `${paths.backups}/scratch/copy`;
  const restore = async () => {
    const lines: string[] = [];
    const command = [
      "backup",
      "restore",
      cluster.plan.scopes[0]!.stanza,
      data,
      "--type=name",
      "--target=early",
      "--target-action=promote",
    ];
    await cluster.container("backup").runStreaming(command, (line) => lines.push(line));
    return lines.join("\n");
  };
  const killServer = `until pkill -QUIT -f '^postgres -D ${data}'; do sleep 0.02; done`;
  await Promise.all([expect(restore()).rejects.toThrow(), cluster.shell("backup", killServer)]);
  const identifyFile = (folder: string) => cluster.shell("backup", `stat -c '%i %w' ${folder}/base/1/PG_VERSION`);
  const before = await identifyFile(`${data}.restoring/data`);
  expect(await restore()).toMatch(/resuming an earlier copy.*restored to/s);
  expect(await identifyFile(data)).toBe(before);
  await cluster.shell("backup", `rm -r ${data}`);
});

test("`status` warns of the archive queue before WAL is dropped; the backup that ends the gap waits for the test schedule", async () => {
  await cluster.container("backup").handle.stop();
  await fillWalFiles(cluster, 5);
  const readStatus = async () => (await cluster.try("status", "--json")).stdout;
  await expect.poll(readStatus, eventually).toMatch(/waits to be archived has reached \d\d % of its limit/);
  await fillWalFiles(cluster, 4);
  await expect.poll(() => cluster.container(primary).logTail(300), eventually).toMatch(/dropped/);
  const stoppedUntil = Date.now();
  await cluster.container("backup").handle.start();
  const readScope = async () => (await readBackups(cluster.plan))[0]!;
  await expect.poll(async () => (await readScope()).restorableSince ?? 0, eventually).toBeGreaterThan(stoppedUntil);
  await expect.poll(async () => (await readScope()).doing, eventually).toBeUndefined();
  expect((await readScope()).backups.at(-1)!.proof).toBeUndefined();
});

test("a primary whose container is stopped writes a checkpoint before its shutdown", async () => {
  const container = cluster.container(primary);
  await cluster.sql(primary, "do $$ begin raise log 'before the stop'; end $$");
  await container.handle.stop();
  expect(await container.logTail(200)).toMatch(/before the stop.*checkpoint complete.*received fast shutdown request/s);
});
