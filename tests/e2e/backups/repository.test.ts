import { afterAll, beforeAll, expect, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";
import { readBackups, type ScopeBackups } from "../../../src/features/backups/readBackups.ts";
import { awaitArchived, eventually, fillWalFiles, repository } from "../../support/backups.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** The repository is deleted, belongs to another cluster, or is ahead of the nodes. */

const readScope = async (): Promise<ScopeBackups> => (await readBackups(cluster.plan))[0]!;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  await cluster.run("backup");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("the full backup is deleted, then everything: the recovery window shrinks, and a new backup starts", async () => {
  await cluster.run("backup");
  const [full] = (await readScope()).backups;
  await cluster.shell("backup", `rm -r ${repository}/backup/*/*F`);
  const isUnlisted = async () => {
    const { backups, restorableSince } = await readScope();
    if (restorableSince !== undefined && restorableSince <= full!.endedAt) return undefined;
    return backups.every(({ label }) => label !== full!.label) || undefined;
  };
  await until(isUnlisted, {
    ...eventually,
    onTimeout: () => new Error("the deleted backup is still listed as restorable"),
  });
  for (const damage of [`find ${repository} -type f -delete`, `rm ${repository}/*/*/*.info*`]) {
    const readOnceTested = async () => (await readScope()).backups.at(-1)?.proof && (await readScope());
    const before = await until(readOnceTested, { ...eventually, onTimeout: () => new Error("no new backup") });
    await cluster.shell("backup", damage);
    const { exitCode, stderr } = await cluster.try("backup", "--full");
    if (damage.startsWith("find"))
      expect([exitCode, stderr]).toEqual([0, expect.stringContaining("the repository was emptied")]);
    else {
      expect([exitCode, stderr]).toEqual([1, expect.stringContaining("has lost")]);
      await cluster.shell("backup", `backup forget ${cluster.name} < /dev/null`);
      await cluster.run("backup");
    }
    const after = await readScope();
    expect(after.backups.every(({ startedAt }) => startedAt > before.backups.at(-1)!.endedAt)).toBe(true);
    expect(after).toMatchObject({ restorableSince: after.backups[0]!.endedAt, damage: [] });
  }
});

test("another cluster of the same name uses the repository: this cluster does not write there until `backup own`", async () => {
  await awaitArchived(cluster);
  await cluster.shell("backup", "mv /var/lib/pgbackrest/identity /tmp/identity");
  const refused = await cluster.try("backup");
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("belongs to another cluster")]);
  const primary = await cluster.primary();
  const [row] = await cluster.sql(primary, "select pg_walfile_name(pg_logical_emit_message(true, '', 'x')) as file");
  await cluster.sql(primary, "select pg_switch_wal()");
  // A file that merely waits in the queue would prove nothing: the archiver must have tried.
  const hasTried = `select from pg_stat_archiver where greatest(last_failed_wal, last_archived_wal) >= '${row!.file}'`;
  await expect.poll(() => cluster.sql(primary, hasTried), eventually).toHaveLength(1);
  expect(await cluster.shell("backup", `ls ${repository}/archive/*/*/*`)).not.toContain(row!.file);
  await cluster.shell("backup", `backup own ${cluster.name}`);
  await cluster.run("backup");
  await awaitArchived(cluster);
});

/** Takes a snapshot of all disks but the repository's, runs `work`, and restarts the cluster from that snapshot. */
async function revertAfter(work: () => Promise<void>): Promise<void> {
  const { containers } = cluster.plan;
  const all = containers.map(({ name }) => cluster.container(name));
  const disks = containers.flatMap(({ role, volumeMount }) =>
    volumeMount && role !== "backup" ? [volumeMount.volume] : [],
  );
  const image = (await all[0]!.inspect())!.Image;
  const volumes = Object.fromEntries(disks.map((volume) => [`/disks/${volume}`, volume]));
  const jobOptions = { stack: cluster.name, purpose: "test", image, volumes, scratch: "/snapshot", chown: true };
  await using job = await JobContainer.start(jobOptions);
  await Promise.all(all.map(({ handle }) => handle.pause()));
  await job.container.run(["cp", "-a", "/disks/.", "/snapshot"]);
  await Promise.all(all.map(({ handle }) => handle.unpause()));
  await work();
  await Promise.all(all.map(({ handle }) => handle.kill()));
  await job.container.run(["sh", "-ec", "find /disks -mindepth 2 -delete; cp -a /snapshot/. /disks"]);
  await Promise.all(all.map(({ handle }) => handle.start()));
}

const insert = async (row: string) =>
  cluster.sql(await cluster.primary(), `insert into sales values ('${row}'); select pg_switch_wal()`, "app");

async function expectRestoreOfNextRow(): Promise<void> {
  const findPrimary = () => cluster.primary().catch(() => undefined);
  await until(findPrimary, { ...eventually, onTimeout: () => new Error("no node becomes the primary") });
  await insert("present");
  await awaitArchived(cluster);
  await cluster.run("restore", "--in-place", "--yes");
  expect(await cluster.sql(await cluster.primary(), "select row from sales", "app")).toEqual([{ row: "present" }]);
  await cluster.sql(await cluster.primary(), "drop table sales", "app");
}

test("an idle machine is reverted to a snapshot: the cluster starts, and its later commits can be restored", async () => {
  await cluster.sql(await cluster.primary(), "create table sales (row text)", "app");
  await revertAfter(async () => {
    await cluster.sql(await cluster.primary(), "select pg_switch_wal()"); // as `archive_timeout` does
    await awaitArchived(cluster);
  });
  await expectRestoreOfNextRow();
});

test("the machine is reverted to a snapshot, but not the repository: only an operator promotes the old data, and a restore then has the current data", async () => {
  await cluster.sql(await cluster.primary(), "create table sales (row text)", "app");
  await revertAfter(async () => {
    await insert("rolled back"); // completes the WAL file that is unfinished in the snapshot
    await cluster.run("switchover");
    await insert("rolled back");
    await cluster.run("backup");
  });
  const refusal = async () => (await cluster.try("failover")).stderr;
  await expect.poll(refusal, eventually).toMatch(/the data of pg-., pg-. is older.*but the archive has reached/);
  expect((await cluster.try("status")).stdout).toContain("check that the disk with Docker's volumes is mounted");
  await cluster.paste(/npm run failover .* --allow-data-loss/.exec(await refusal())![0]);
  await expectRestoreOfNextRow();
});

test("the repository has different WAL under the same names: the conflict is reported at once, and its remedy works", async () => {
  await cluster.run("backup");
  const [row] = await cluster.sql(await cluster.primary(), "select pg_walfile_name(pg_current_wal_lsn()) as name");
  const other = `${row!.name}-${"0".repeat(40)}.zst`;
  await cluster.shell(
    "backup",
    `cd $(ls -d ${repository}/archive/*/*/*/ | tail -1); cp "$(ls *.zst | tail -1)" ${other}`,
  );
  await fillWalFiles(cluster, 1);
  const findFault = async () => (await cluster.verify()).findings.find(({ check, ok }) => check === "backup" && !ok);
  const fault = await until(findFault, { ...eventually, onTimeout: () => new Error("the conflict is not reported") });
  expect(fault).toMatchObject({
    detail: expect.stringContaining("went back"),
    remedy: expect.stringContaining("npm run switchover"),
  });
  const refused = await cluster.try("restore", "--in-place", "--yes");
  expect([refused.exitCode, refused.stderr]).toEqual([
    1,
    expect.stringContaining("the next backup cannot be restored"),
  ]);
  await cluster.run("switchover");
  const findTestedBackup = async () => {
    const { fault, backups } = await readScope();
    return (!fault && backups.at(-1)!.proof && backups.at(-1)) || undefined;
  };
  const { endedAt } = await until(findTestedBackup, {
    ...eventually,
    onTimeout: () => new Error("no new backup starts"),
  });
  expect(await readScope()).toMatchObject({ restorableSince: endedAt, damage: [] });
  await cluster.run("restore", "--in-place", "--yes");
});
