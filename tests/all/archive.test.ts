import { afterAll, beforeAll, expect, test } from "vitest";
import { readBackups, type ScopeBackups } from "../../src/backups/readBackups.ts";
import { ThrowAwayContainer } from "../../src/place/throwAway.ts";
import { until } from "../../src/place/until.ts";
import { startCluster, type TestCluster } from "../integration/support/cluster.ts";

/** How WAL gets into the repository, and what is promised of it, whatever happens to either. */
const wal = "/var/lib/postgresql/data/pg_wal";
const repository = "/var/lib/pgbackrest/repository";
const patience = { timeout: 240_000, interval: 1000 };

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  await cluster.run("backup");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const other = (node: string) => (node === "pg-1" ? "pg-2" : "pg-1");
const found = async (): Promise<ScopeBackups> => (await readBackups(cluster.plan))[0]!;

/** Fills WAL files, and lets each node recycle what it does not have to keep. */
async function write(files: number): Promise<void> {
  const primary = await cluster.primary();
  for (let file = 0; file < files; file++)
    await cluster.sql(primary, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");
  for (const node of [primary, other(primary)]) await cluster.sql(node, "checkpoint");
}

const nothingWaits = async () =>
  (await cluster.shell(await cluster.primary(), `ls ${wal}/archive_status | grep -c ready || true`)).trim() === "0" ||
  undefined;

test("the repository is away while others take over, twice: every moment can be restored", async () => {
  const { restorableSince } = await found();
  await cluster.container("backup").handle.stop();
  for (const _ of [1, 2]) {
    await write(12);
    const primary = await cluster.primary();
    await cluster.container(primary).handle.kill();
    const leads = async () => (await cluster.primary().catch(() => primary)) !== primary || undefined;
    await until(leads, { ...patience, onTimeout: () => new Error("nobody takes over") });
    await cluster.container(primary).handle.start();
    const follows = async () =>
      (await cluster.sql(other(primary), "select from pg_stat_replication where state = 'streaming'")).length ||
      undefined;
    await until(follows, { ...patience, onTimeout: () => new Error(`${primary} does not follow`) });
  }
  await cluster.container("backup").handle.start();
  await until(nothingWaits, { ...patience, onTimeout: () => new Error("WAL waits") });
  await cluster.run("backup", "--only-prove");
  expect(await found()).toMatchObject({ restorableSince, damage: [] });
});

test("after a switchover, the next primary hands over at once what the former one has left to it", async () => {
  for (const _ of [1, 2, 3]) {
    const primary = await cluster.primary();
    const [row] = await cluster.sql(primary, "select pg_walfile_name(pg_logical_emit_message(true, '', 'x')) as last");
    await cluster.run("switchover", "--to", other(primary));
    const there = async () =>
      (await cluster.shell("backup", `ls ${repository}/archive/*/*/* | grep -c '^${row!.last}-' || true`)).trim() ===
        "1" || undefined;
    await until(there, { timeout: 20_000, onTimeout: () => new Error(`the repository lacks ${row!.last}`) });
    // PostgreSQL would reuse such a file twice.
    expect(await cluster.shell(other(primary), `find ${wal} -type f -links +1`)).toBe("");
  }
});

test("a WAL file of a former timeline that the repository has already, with another end, does not wait", async () => {
  const primary = await cluster.primary();
  const archived = await cluster.shell("backup", `ls ${repository}/archive/*/*/*`);
  const kept = (await cluster.shell(primary, `ls ${wal}`)).split("\n");
  const file = kept.find((name) => /^[0-9A-F]{24}$/.test(name) && archived.includes(`${name}-`));
  expect(file).toBeDefined();
  const rest = `printf rest | dd of=${wal}/${file} bs=1 seek=$((16 * 1024 * 1024 - 4)) conv=notrunc status=none`;
  await cluster.shell(primary, `${rest}; cd ${wal}/archive_status; rm -f ${file}.done; touch ${file}.ready`);
  await cluster.sql(primary, "select pg_switch_wal()");
  await until(nothingWaits, { ...patience, onTimeout: () => new Error(`${file} waits`) });
});

test("the full backup is deleted, then everything: what is gone is not promised, and a new backup begins", async () => {
  await cluster.run("backup");
  const [full] = (await found()).backups;
  await cluster.shell("backup", `rm -r ${repository}/backup/*/*F`);
  const without = async () => {
    const { backups, restorableSince } = await found();
    if (restorableSince !== undefined && restorableSince <= full!.endedAt) return undefined;
    return backups.every(({ label }) => label !== full!.label) || undefined;
  };
  await until(without, { ...patience, onTimeout: () => new Error("what is gone is promised") });
  for (const damage of [`find ${repository} -type f -delete`, `rm ${repository}/*/*/*.info*`]) {
    const begun = async () => (await found()).backups.at(-1)?.proof && (await found());
    const before = await until(begun, { ...patience, onTimeout: () => new Error("no new backup") });
    await cluster.shell("backup", damage);
    const { exitCode, stderr } = await cluster.try("backup", "--full");
    if (damage.startsWith("find")) expect([exitCode, stderr]).toEqual([0, expect.stringContaining("begins afresh")]);
    else {
      expect([exitCode, stderr]).toEqual([1, expect.stringContaining("has lost")]);
      await cluster.shell("backup", `backup forget ${cluster.name} < /dev/null`);
      await cluster.run("backup");
    }
    const after = await found();
    expect(after.backups.every(({ startedAt }) => startedAt > before.backups.at(-1)!.endedAt)).toBe(true);
    expect(after).toMatchObject({ restorableSince: after.backups[0]!.endedAt, damage: [] });
  }
});

test("another cluster of the same name uses the repository: this one leaves it alone, until it is told otherwise", async () => {
  await cluster.shell("backup", "mv /var/lib/pgbackrest/identity /tmp/former");
  const refused = await cluster.try("backup");
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("belongs to another cluster")]);
  await write(1);
  const waits = async () => !(await nothingWaits()) || undefined;
  await until(waits, { ...patience, onTimeout: () => new Error("it archives into another's repository") });
  await cluster.shell("backup", `backup own ${cluster.name}`);
  await cluster.run("backup");
  await until(nothingWaits, { ...patience, onTimeout: () => new Error("WAL waits") });
});

test("a crashed server does not wait for the archive, however much it has to hand over", async () => {
  await cluster.container("backup").handle.stop();
  await write(30);
  const primary = await cluster.primary();
  await cluster.container(other(primary)).handle.stop();
  await cluster.container(primary).handle.kill();
  const before = Date.now();
  await cluster.container(primary).handle.start();
  const leads = () => cluster.primary().catch(() => undefined);
  await until(leads, { ...patience, onTimeout: () => new Error(`${primary} does not lead again`) });
  expect(Date.now() - before).toBeLessThan(30_000);
  await cluster.up();
  await until(nothingWaits, { ...patience, onTimeout: () => new Error("WAL waits") });
  expect((await found()).damage).toEqual([]);
});

test("the machine goes back to a snapshot, and the repository does not: all goes on, and a restore brings the present", async () => {
  const insert = async (row: string) =>
    cluster.sql(await cluster.primary(), `insert into sales values ('${row}'); select pg_switch_wal()`, "app");
  await cluster.sql(await cluster.primary(), "create table sales (row text)", "app");
  const { containers } = cluster.plan;
  const all = containers.map(({ name }) => cluster.container(name));
  const disks = containers.flatMap(({ role, keeps }) => (keeps && role !== "backup" ? [keeps.volume] : []));
  const image = (await all[0]!.inspect())!.Image;
  const volumes = Object.fromEntries(disks.map((volume) => [`/disks/${volume}`, volume]));
  const machine = { stack: cluster.name, purpose: "test", image, volumes, scratch: "/snapshot", chown: true };
  await using errand = await ThrowAwayContainer.start(machine);
  await Promise.all(all.map(({ handle }) => handle.pause()));
  await errand.container.run(["cp", "-a", "/disks/.", "/snapshot"]);
  await Promise.all(all.map(({ handle }) => handle.unpause()));

  await cluster.run("switchover");
  await insert("rolled back");
  await insert("rolled back");
  await cluster.run("backup");
  await Promise.all(all.map(({ handle }) => handle.kill()));
  await errand.container.run(["sh", "-ec", "find /disks -mindepth 2 -delete; cp -a /snapshot/. /disks"]);
  await Promise.all(all.map(({ handle }) => handle.start()));
  const leads = () => cluster.primary().catch(() => undefined);
  await until(leads, { ...patience, onTimeout: () => new Error("nobody leads") });
  await insert("present");
  await until(nothingWaits, { ...patience, onTimeout: () => new Error("WAL waits") });
  await cluster.run("restore", "--in-place", "--yes");
  expect(await cluster.sql(await cluster.primary(), "select row from sales", "app")).toEqual([{ row: "present" }]);
});

test("the repository has other WAL of the same names: that is said at once, and its advice helps", async () => {
  await cluster.run("backup");
  const [row] = await cluster.sql(await cluster.primary(), "select pg_walfile_name(pg_current_wal_lsn()) as name");
  const other = `${row!.name}-${"0".repeat(40)}.zst`;
  await cluster.shell(
    "backup",
    `cd $(ls -d ${repository}/archive/*/*/*/ | tail -1); cp "$(ls *.zst | tail -1)" ${other}`,
  );
  await write(1);
  const said = async () => (await cluster.verify()).findings.find(({ check, ok }) => check === "backup" && !ok);
  const fault = await until(said, { ...patience, onTimeout: () => new Error("nobody says it") });
  expect(fault).toMatchObject({
    detail: expect.stringContaining("went back"),
    remedy: expect.stringContaining("npm run switchover"),
  });
  const refused = await cluster.try("restore", "--in-place", "--yes");
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("can't be restored")]);
  await cluster.run("switchover");
  const mended = async () => {
    const { fault, backups } = await found();
    return (!fault && backups.at(-1)!.proof && backups.at(-1)) || undefined;
  };
  const { endedAt } = await until(mended, { ...patience, onTimeout: () => new Error("no backup begins") });
  expect(await found()).toMatchObject({ restorableSince: endedAt, damage: [] });
  await cluster.run("restore", "--in-place", "--yes");
});

test("without backups, no node keeps WAL for them; with them again, each one does", async () => {
  const keeping = async (wanted: number) => {
    const slot = "select from pg_replication_slots where slot_name = '_archive'";
    const have = async () => (await Promise.all(["pg-1", "pg-2"].map((node) => cluster.sql(node, slot)))).flat();
    const onTimeout = () => new Error(`not ${wanted} nodes keep WAL`);
    await until(async () => (await have()).length === wanted || undefined, { ...patience, onTimeout });
  };
  await keeping(2);
  cluster.configure({ backups: { enabled: false } });
  await cluster.up();
  await keeping(0);
  await cluster.run("switchover");
  await write(2);
  await keeping(0);
  cluster.configure({ backups: undefined });
  await cluster.up();
  await cluster.run("backup");
  await keeping(2);
});
