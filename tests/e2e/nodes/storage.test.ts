import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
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
  expect(readdirSync(storage.folder)).toEqual([]);
  renameSync(join(parent, "unmounted"), storage.folder);
  execFileSync("chown", ["-R", "1234", folderOf("pg-3")]);
  await cluster.up();
  expect(await rows()).toEqual([{ id: 1 }]);
});

test("a node whose disk is lost is cloned again after the printed command", async () => {
  const standby = (await cluster.primary()) === "pg-2" ? "pg-3" : "pg-2";
  await cluster.container(standby).handle.stop();
  rmSync(folderOf(standby), { recursive: true });
  await followRemedy(await refusalOfUp());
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
