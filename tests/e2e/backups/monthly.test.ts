import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { eventually } from "../../support/backups.ts";
import { TestCluster } from "../../support/cluster.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { awaitPrimary } from "../../support/nodes.ts";
import { type Minio, secretKey, startMinio } from "../../support/s3Server.ts";

/** Backups of many months expire in a bucket with Object Lock. The tests build on each other. */
const resources = new AsyncDisposableStack();
let cluster: TestCluster;
let minio: Minio;
let s3: object;

const sql = (statement: string, database = "app") => cluster.sql("pg-1", statement, database);
const readScope = async () => (await readBackups(cluster.plan))[0]!;
const now = new Date();
const monthsAgo = (at: number) =>
  12 * (now.getUTCFullYear() - new Date(at).getUTCFullYear()) + now.getUTCMonth() - new Date(at).getUTCMonth();

/** pgBackRest dates a backup by the server's `clock_timestamp()`. */
function setClock(at: number) {
  const clock = `select pg_catalog.real_clock() - interval '${(Date.now() - at) / 1000} s'`;
  return sql(
    `create or replace function pg_catalog.clock_timestamp() returns timestamptz as $$${clock}$$ language sql`,
    "postgres",
  );
}
const dayOf = (months: number, day: number) => Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - months, day);

/** By the shifted clock, a backup is always due. So the backup service is frozen, at a moment when it holds no lock. */
const signalService = (signal: string) => {
  const locks = ["lock", "claim", "window.lock"].map((each) => `flock /run/postgresql/${cluster.name}.${each}`);
  return cluster.shell("backup", `${locks.join(" ")} pkill -${signal} --parent 1 --full /usr/local/bin/backup`);
};

/** Restores a backup as a new stack, and returns the months that it has rows of. */
async function monthsIn(label: string, name: string) {
  await cluster.run("restore", "--as", `${cluster.name}-${name}`, "--local", "--backup", label);
  const node = new Container(`${cluster.name}-${name}-pg-1`);
  const { rows } = await withConnection(node, (client) => client.query("table public.months"), "app");
  await cluster.removeCopies();
  return rows.map(({ ago }) => ago);
}

beforeAll(async () => {
  await provideDebian(18);
  minio = await startMinio(resources);
  s3 = await minio.createBucket("locked", "locked");
  cluster = resources.use(
    await TestCluster.create({ mode: "async", nodes: [{ name: "pg-1" }], backups: { enabled: false } }),
  );
  await cluster.setSecret("s3SecretKey", secretKey);
  await cluster.up();
  await sql("set role app; create table months (ago int primary key)");
  await sql("alter function pg_catalog.clock_timestamp rename to real_clock", "postgres");
  await setClock(dayOf(14, 1));
  cluster.configure({ backups: { s3, monthly: 12 } });
  await cluster.up();
  await vi.waitUntil(async () => (await readScope()).backups[0]?.proof, eventually);
  await signalService("STOP");
  for (const months of [12, 7, 3, 2]) {
    await setClock(dayOf(months, 2));
    await sql(`insert into months values (${months})`);
    await cluster.run("backup", "--full");
    if (months !== 12) continue;
    await sql("insert into months values (-12)");
    await setClock(dayOf(months, 20));
    for (const type of ["diff", "full"])
      await cluster.shell("backup", `pgbackrest --stanza=${cluster.name} --type=${type} backup`);
    await cluster.container("pg-1").handle.restart(); // begins another timeline
    await awaitPrimary(cluster);
  }
  await sql(
    "drop function pg_catalog.clock_timestamp; alter function pg_catalog.real_clock rename to clock_timestamp",
    "postgres",
  );
  await cluster.run("backup", "--full");
  await signalService("CONT");
}, 900_000);
afterAll(() => resources.disposeAsync());

test("one backup of each of the last 12 months is left, with only its own WAL, and nothing counts as lost", async () => {
  const { monthly, backups } = await readScope();
  expect(monthly.map(({ endedAt }) => monthsAgo(endedAt))).toEqual([12, 7, 3]);
  expect(monthsAgo(backups[0]!.endedAt)).toBe(2);
  const [{ backup }] = JSON.parse(await cluster.shell("backup", "pgbackrest info --output=json"));
  const ranges: { start: string; stop: string }[] = backup.map(({ archive }: { archive: object }) => archive);
  const files = (await minio.mc("ls", "--recursive", "s3/locked/archive")).match(/[0-9A-F]{24}(?=-)/g)!;
  const isNeeded = (file: string) => ranges.slice(0, 3).some(({ start, stop }) => start <= file && file <= stop);
  expect(files.filter((file) => file < ranges[3]!.start && !isNeeded(file))).toEqual([]);
  expect((await cluster.run("backups")).stdout.match(/ monthly .* only /g)).toHaveLength(3);
  await cluster.run("backup", "--only-prove");
  await cluster.run("verify");
});

test("the oldest is restored, and a time after it names it", async () => {
  const [oldest] = (await readScope()).monthly;
  expect(await monthsIn(oldest!.label, "oldest")).toEqual([12]);
  const { exitCode, stderr } = await cluster.try("restore", "--in-place", "--to", new Date(dayOf(10, 1)).toISOString());
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining(`give --backup ${oldest!.label} instead of --to`)]);
});

test("a lower number is announced as a loss, and is no failure", async () => {
  cluster.configure({ backups: { s3, monthly: 8 } });
  expect((await cluster.run("preview")).stdout).toContain("from before the last 8 months are lost");
  await cluster.up();
  await cluster.run("backup");
  expect((await readScope()).monthly.map(({ endedAt }) => monthsAgo(endedAt))).toEqual([7, 3]);
  await cluster.run("status");
});

test("one database, and then the whole cluster, go back to a monthly backup, and backups go on", async () => {
  const { monthly } = await readScope();
  await cluster.run("restore", "--database", "app", "--backup", monthly[0]!.label);
  expect(await sql("select min(ago) from months where ago > 0")).toEqual([{ min: 7 }]);
  await cluster.run("restore", "--in-place", "--backup", monthly[1]!.label);
  await sql(
    "drop function pg_catalog.clock_timestamp; alter function pg_catalog.real_clock rename to clock_timestamp",
    "postgres",
  );
  expect(await sql("select min(ago) from months where ago > 0")).toEqual([{ min: 3 }]);
  await cluster.run("backup");
  await cluster.run("verify");
});

test("after a major upgrade, the monthly backups are still listed, and the oldest is restored", async () => {
  const [oldest] = (await readScope()).monthly;
  for (const step of ["--to 18 --no-rehearsal", "--finish", "--done"]) await cluster.run("upgrade", ...step.split(" "));
  expect((await cluster.run("backups")).stdout).toMatch(
    new RegExp(`on PostgreSQL 17:.*${oldest!.label} +monthly`, "s"),
  );
  expect(await monthsIn(oldest!.label, "upgraded")).toEqual([12, -12, 7]);
}, 1_200_000);
