import { afterAll, beforeAll, expect, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";
import { readBackups, type ScopeBackups } from "../../../src/features/backups/readBackups.ts";
import { awaitArchived, eventually, fillWalFiles, repository, wal } from "../../support/backups.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { other } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** WAL reaches the repository through failovers, switchovers and outages. */

const readScope = async (): Promise<ScopeBackups> => (await readBackups(cluster.plan))[0]!;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  await cluster.run("backup");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("the repository is down during two failovers: every moment can be restored", async () => {
  const { restorableSince } = await readScope();
  await cluster.container("backup").handle.stop();
  for (const _ of [1, 2]) {
    await fillWalFiles(cluster, 12);
    const primary = await cluster.primary();
    await cluster.container(primary).handle.kill();
    const isReplaced = async () => (await cluster.primary().catch(() => primary)) !== primary || undefined;
    await until(isReplaced, { ...eventually, onTimeout: () => new Error("no standby is promoted") });
    await cluster.container(primary).handle.start();
    const isStreaming = async () =>
      (await cluster.sql(other(primary), "select from pg_stat_replication where state = 'streaming'")).length ||
      undefined;
    await until(isStreaming, { ...eventually, onTimeout: () => new Error(`${primary} does not replicate`) });
  }
  await cluster.container("backup").handle.start();
  await awaitArchived(cluster);
  await cluster.run("backup", "--only-prove");
  expect(await readScope()).toMatchObject({ restorableSince, damage: [] });
});

test("after a switchover, the new primary immediately archives the WAL that the old one has left", async () => {
  for (const _ of [1, 2, 3]) {
    const primary = await cluster.primary();
    const [row] = await cluster.sql(primary, "select pg_walfile_name(pg_logical_emit_message(true, '', 'x')) as last");
    await cluster.run("switchover", "--to", other(primary));
    const isInRepository = async () =>
      (await cluster.shell("backup", `ls ${repository}/archive/*/*/* | grep -c '^${row!.last}-' || true`)).trim() ===
        "1" || undefined;
    await until(isInRepository, { timeout: 20_000, onTimeout: () => new Error(`the repository lacks ${row!.last}`) });
    // PostgreSQL would recycle a hard-linked file twice.
    expect(await cluster.shell(other(primary), `find ${wal} -type f -links +1`)).toBe("");
  }
});

test("an earlier timeline's WAL file that is already archived with another tail does not block archiving", async () => {
  const primary = await cluster.primary();
  const archived = await cluster.shell("backup", `ls ${repository}/archive/*/*/*`);
  const walFiles = (await cluster.shell(primary, `ls ${wal}`)).split("\n");
  const file = walFiles.find((name) => /^[0-9A-F]{24}$/.test(name) && archived.includes(`${name}-`));
  expect(file).toBeDefined();
  const rest = `printf rest | dd of=${wal}/${file} bs=1 seek=$((16 * 1024 * 1024 - 4)) conv=notrunc status=none`;
  await cluster.shell(primary, `${rest}; cd ${wal}/archive_status; rm -f ${file}.done; touch ${file}.ready`);
  await cluster.sql(primary, "select pg_switch_wal()");
  await awaitArchived(cluster);
});

test("a crashed server restarts without waiting for the archive, however large its backlog", async () => {
  await cluster.container("backup").handle.stop();
  await fillWalFiles(cluster, 30);
  const primary = await cluster.primary();
  await cluster.container(other(primary)).handle.stop();
  await cluster.container(primary).handle.kill();
  const since = Date.now() / 1000;
  await cluster.container(primary).handle.start();
  const findPrimary = () => cluster.primary().catch(() => undefined);
  await until(findPrimary, {
    ...eventually,
    onTimeout: () => new Error(`${primary} does not become the primary again`),
  });
  const log = await cluster.container(primary).logSince(since);
  expect(log).toContain("doing crash recovery in a single user mode");
  // Before that recovery, unpatched Patroni logs this for each queued file, and waits for archive_command.
  expect(log).not.toContain("Trying to archive");
  await cluster.up();
  await awaitArchived(cluster);
  expect((await readScope()).damage).toEqual([]);
});

test("an older copy of the repository returns: its recovery window is never claimed, and a new backup starts", async () => {
  await awaitArchived(cluster);
  const lastBackup = (await readScope()).backups.at(-1)!;
  const container = cluster.container("backup");
  const image = (await container.inspect())!.Image;
  await using job = await JobContainer.start({ stack: cluster.name, purpose: "test", image, beside: container.name });
  await container.handle.pause();
  await job.run(["cp", "-a", repository, "/tmp/older"]);
  await container.handle.unpause();
  await fillWalFiles(cluster, 1);
  await awaitArchived(cluster);
  await container.handle.stop();
  await job.run(["sh", "-ec", `find ${repository} -mindepth 1 -delete; cp -a /tmp/older/. ${repository}`]);
  await container.handle.start();
  const since = await until(async () => (await readScope()).restorableSince, {
    ...eventually,
    onTimeout: () => new Error("no new backup starts"),
  });
  expect(since).toBeGreaterThan(lastBackup.endedAt);
  await expect.poll(async () => (await readScope()).backups.at(-1)!.proof, eventually).toBeDefined();
});

test("without backups, no node has the archive slot; with backups enabled again, each node has it", async () => {
  const awaitArchiveSlots = async (wanted: number) => {
    const slot = "select from pg_replication_slots where slot_name = '_archive'";
    const readSlots = async () => (await Promise.all(["pg-1", "pg-2"].map((node) => cluster.sql(node, slot)))).flat();
    const onTimeout = () => new Error(`the number of archive slots is not ${wanted}`);
    await until(async () => (await readSlots()).length === wanted || undefined, { ...eventually, onTimeout });
  };
  await awaitArchiveSlots(2);
  cluster.configure({ backups: { enabled: false } });
  await cluster.up();
  await awaitArchiveSlots(0);
  await cluster.run("switchover");
  await fillWalFiles(cluster, 2);
  await awaitArchiveSlots(0);
  cluster.configure({ backups: undefined });
  await cluster.up();
  await cluster.run("backup");
  await awaitArchiveSlots(2);
});
