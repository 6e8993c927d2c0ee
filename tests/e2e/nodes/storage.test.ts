import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Finding } from "../../../src/model/finding.ts";
import { paths } from "../../../src/model/paths.ts";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";

/** One cluster, which moves from Docker's volumes to `storage.folder`. */
let cluster: TestCluster;
let parent: string;
let storage: { readonly folder: string };

const folderOf = (node: string) => join(storage.folder, `${cluster.name}-${node}-data`);
const rows = async () => query(await cluster.connectionString(), "table kept");

async function refusalOfUp(): Promise<string> {
  const { exitCode, stdout, stderr } = await cluster.try("up", "--yes");
  expect(exitCode).not.toBe(0);
  return stdout + stderr;
}

const followRemedy = (message: string) => cluster.paste(/sudo (mkdir .*)/.exec(message)![1]!);

const nodeNames = ["pg-2", "pg-3"];
const eventually = { timeout: 180_000, interval: 1_000 };
const startAll = (...names: string[]) => Promise.all(names.map((name) => cluster.container(name).handle.start()));

/** The failures of the check `data` in `status`. */
async function dataFaults(): Promise<string> {
  const status: { faults: Finding[] } = JSON.parse((await cluster.try("status", "--json")).stdout);
  const faults = status.faults.filter(({ check, ok }) => check === "data" && !ok);
  return faults.map(({ detail, remedy }) => `${detail}: ${remedy}`).join("\n");
}

/** Puts another folder in the place of `storage.folder`. As after a mount, running containers keep the previous one. */
function swapFolder(aside: string, next: string): void {
  renameSync(storage.folder, join(parent, aside));
  renameSync(join(parent, next), storage.folder);
}

/** Copies the running cluster's folders, commits a row in the table `later`, and waits until etcd has recorded that. */
async function copyAndWrite(copy: string): Promise<void> {
  const primary = await cluster.primary();
  await cluster.sql(primary, "drop table if exists later; create table later (id int)");
  for (const node of nodeNames) await cluster.container(node).handle.pause();
  execFileSync("cp", ["-a", storage.folder, join(parent, copy)]);
  for (const node of nodeNames) await cluster.container(node).handle.unpause();
  await cluster.sql(primary, "insert into later values (1)");
  const [row] = await cluster.sql(primary, "select (pg_current_wal_flush_lsn() - '0/0')::float8 as lsn");
  const get = `etcdctl --endpoints https://localhost:2379 --cacert ${paths.ca} --cert ${paths.certificate} --key ${paths.certificate} get --print-value-only`;
  const recorded = async () => {
    const { slots } = JSON.parse(
      await cluster.shell("arbiter", `${get} /service/${cluster.plan.scopes[0]!.name}/status`),
    );
    return Math.min(slots.pg_2, slots.pg_3);
  };
  await expect.poll(recorded, eventually).toBeGreaterThanOrEqual(row!.lsn);
}

/** The arbiter dies first, so the primary keeps its leader key. */
async function cutPower(): Promise<void> {
  for (const name of ["arbiter", ...nodeNames]) await cluster.container(name).handle.kill();
}

beforeAll(async () => {
  parent = mkdtempSync(join(tmpdir(), "postgres-cluster-storage-"));
  storage = { folder: join(parent, "fast disk, one") };
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }] });
  await query(await cluster.connectionString(), "create table kept as select 1 as id");
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  rmSync(parent, { recursive: true, force: true });
});

test("a cluster moves to a folder through new nodes, without losing a write", async () => {
  cluster.configure({ storage });
  expect(await refusalOfUp()).toContain("add nodes with the new `storage`");
  const nodes = [{ name: "pg-2" }, { name: "pg-3" }];
  cluster.configure({ storage: undefined, nodes: [{ name: "pg-1" }, ...nodes.map((node) => ({ ...node, storage }))] });
  const refusal = await refusalOfUp();
  expect(existsSync(storage.folder)).toBe(false);
  await followRemedy(refusal);
  mkdirSync(join(storage.folder, "lost+found"));
  await using witness = await Witness.start({
    connectionString: await cluster.connectionString(),
    clients: 1,
    rate: 5,
  });
  await cluster.up();
  cluster.configure({ storage, nodes });
  await cluster.up();
  await witness.awaitAcknowledgement(30_000);
  expect(await witness.stop()).toMatchObject({ ok: true });
  for (const { name } of nodes) expect(readdirSync(join(folderOf(name), "data"))).toContain("PG_VERSION");
});

test("a disk that is not mounted is not taken for empty nodes, and a wrong owner is corrected", async () => {
  for (const node of ["pg-2", "pg-3"]) await cluster.container(node).handle.stop();
  renameSync(storage.folder, join(parent, "unmounted"));
  mkdirSync(storage.folder); // the empty mount point
  await expect(cluster.container("pg-2").handle.start()).rejects.toThrow("no such file or directory");
  expect(await refusalOfUp()).toContain("Mount its disk");
  expect(await dataFaults()).toContain(`check that the disk with ${storage.folder} is mounted`);
  expect(readdirSync(storage.folder)).toEqual([]);
  for (const node of nodeNames) expect((await cluster.container(node).inspect())?.State.Status).toBe("exited");
  for (const node of nodeNames) mkdirSync(folderOf(node));
  expect(await refusalOfUp()).toContain(`Check that the disk with ${storage.folder} is mounted`);
  swapFolder("mount point", "unmounted");
  expect(await dataFaults()).toContain("still sees what lies under it");
  execFileSync("chown", ["-R", "1234", folderOf("pg-3")]);
  await cluster.up();
  expect(await rows()).toEqual([{ id: 1 }]);
});

test("`up` gives the data of running nodes back to postgres after a `chown -R`", async () => {
  execFileSync("chown", ["-R", "1000:1000", storage.folder]);
  await expect.poll(dataFaults, eventually).toMatch(/(belongs to uid 1000.*repairs this\n?.*){2}/);
  await cluster.up();
  expect(await rows()).toEqual([{ id: 1 }]);
});

test("`up` corrects a mode with which PostgreSQL does not start again", async () => {
  const standby = (await cluster.primary()) === "pg-2" ? "pg-3" : "pg-2";
  await cluster.shell(standby, `chmod 2770 ${paths.data}; kill -QUIT $(head -1 ${paths.data}/postmaster.pid)`);
  await expect.poll(dataFaults, eventually).toContain("has the mode 2770");
  await cluster.up();
});

test("an old copy under the mount point is not served, even by the holder of the leader key", async () => {
  await copyAndWrite("old");
  await cutPower();
  swapFolder("disk", "old");
  for (const boot of ["first", "second"]) {
    if (boot === "second") await cutPower();
    await startAll("arbiter", ...nodeNames);
    expect(await refusalOfUp()).toContain("the data of pg-2, pg-3 is older");
    for (const node of nodeNames)
      await expect.poll(() => cluster.sql(node, "select where pg_is_in_recovery()"), eventually).toHaveLength(1);
  }
  expect(await dataFaults()).toMatch(/but etcd has recorded .* is mounted, then `npm run up /);
  swapFolder("old", "disk");
  await cluster.up();
  expect(await cluster.sql(await cluster.primary(), "table later")).toEqual([{ id: 1 }]);
});

test("if only the primary's data went back, its standby takes over, also without the repository", async () => {
  const primary = await cluster.primary();
  await copyAndWrite("snapshot");
  await cutPower();
  await cluster.container("backup").handle.kill();
  rmSync(folderOf(primary), { recursive: true });
  renameSync(join(parent, "snapshot", basename(folderOf(primary))), folderOf(primary));
  await startAll("arbiter", ...nodeNames);
  await expect.poll(() => cluster.sql(primary, "table later"), eventually).toEqual([{ id: 1 }]);
  expect(await cluster.primary()).not.toBe(primary);
  await cluster.up();
});

test("an operator can promote old data, with the command that `failover` prints", async () => {
  await copyAndWrite("wanted");
  await cutPower();
  swapFolder("unwanted", "wanted");
  await startAll("arbiter", ...nodeNames);
  const refusal = async () => (await cluster.try("failover")).stderr;
  await expect.poll(refusal, eventually).toMatch(/the data of pg-., pg-. is older/);
  await cluster.paste(/npm run failover .* --allow-data-loss/.exec(await refusal())![0]);
  await cluster.up();
  expect(await cluster.sql(await cluster.primary(), "table later")).toEqual([]);
});

test("a node whose disk is lost is cloned again after the printed command", async () => {
  const primary = await cluster.primary();
  const standby = primary === "pg-2" ? "pg-3" : "pg-2";
  for (const node of [standby, primary]) await cluster.container(node).handle.stop();
  rmSync(folderOf(standby), { recursive: true });
  const refusal = await refusalOfUp();
  await expect.poll(() => cluster.primary(), eventually).toBe(primary);
  await followRemedy(refusal);
  await cluster.up();
  expect(await cluster.sql(standby, "table kept", "app")).toEqual([{ id: 1 }]);
});

test("the folders are adopted after Docker has lost their volumes", async () => {
  await cluster.run("destroy", "--yes");
  for (const node of ["pg-2", "pg-3"]) await cluster.removeVolume(`${node}-data`);
  await cluster.up();
  expect(await rows()).toEqual([{ id: 1 }]);
});

test("without any data, `up` refuses an empty database, and a restore fills the folders", async () => {
  await cluster.run("backup");
  await cluster.run("destroy", "--yes");
  for (const node of ["pg-2", "pg-3"]) {
    await cluster.removeVolume(`${node}-data`);
    rmSync(folderOf(node), { recursive: true });
  }
  expect(await refusalOfUp()).toContain("--in-place");
  await cluster.run("restore", "--in-place", "--yes");
  expect(await rows()).toEqual([{ id: 1 }]);
  expect(readdirSync(join(folderOf("pg-2"), "data"))).toContain("PG_VERSION");
});

test("`destroy --delete-data` deletes the nodes' folders, and nothing beside them", async () => {
  await cluster.run("destroy", "--yes", "--delete-data");
  expect(readdirSync(storage.folder)).toEqual(["lost+found"]);
});
