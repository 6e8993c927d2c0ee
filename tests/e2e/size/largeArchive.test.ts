import type { IncomingMessage, ServerResponse } from "node:http";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { paths } from "../../../src/model/paths.ts";
import { awaitArchived } from "../../support/backups.ts";
import { startBucket } from "../../support/bucket.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

/** Whatever reads much WAL from a slow bucket must read several files at once. The tests build on each other. */
const resources = new AsyncDisposableStack();
let bucket: Awaited<ReturnType<typeof startBucket>>;
let cluster: TestCluster;
/** The WAL files between the two backups, which only a recovery, a search or a verification reads. */
let files: string[];

beforeAll(async () => {
  bucket = await startBucket(resources, { latencyMs: 50 });
  cluster = resources.use(await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } }));
  cluster.configure({ backups: { s3: bucket.s3 } });
  await cluster.pulumi("config", "set", "--secret", "s3SecretKey", "any");
  await cluster.up();
  await cluster.run("backup");
  const switchWal = "select from pg_logical_emit_message(true, '', 'x'); select pg_walfile_name(pg_switch_wal());\n";
  const script = `${switchWal.repeat(40)} select from pg_create_restore_point('late'); ${switchWal}`;
  files = (await cluster.container("pg-1").run(["psql", "-XAtq"], script)).match(/\w{24}/g)!.slice(2, -2);
  await awaitArchived(cluster);
});
afterAll(() => resources.disposeAsync());

/** The highest number of `files` that are being read from the bucket at the same time during `work`. */
async function measureParallelReads(work: () => Promise<unknown>): Promise<number> {
  let [current, highest] = [0, 0];
  const count = ({ method, url }: IncomingMessage, response: ServerResponse) => {
    if (method !== "GET" || !files.some((name) => url!.includes(`/${name}-`))) return;
    highest = Math.max(highest, ++current);
    response.on("close", () => current--);
  };
  bucket.server.on("request", count);
  await work().finally(() => bucket.server.off("request", count));
  return highest;
}

function restoreTo(restorePoint: string, ...options: readonly string[]): Promise<string[]> {
  const target = ["--type=name", `--target=${restorePoint}`, "--target-action=promote", ...options];
  const command = ["backup", "restore", cluster.plan.scopes[0]!.stanza, `${paths.backups}/${restorePoint}`, ...target];
  const lines: string[] = [];
  return cluster
    .container("backup")
    .runStreaming(command, (line) => lines.push(line))
    .then(() => lines);
}

test("a recovery fetches WAL in parallel", async () => {
  const restore = async () => expect((await restoreTo("late")).join("\n")).toContain("restored to");
  expect(await measureParallelReads(restore)).toBeGreaterThanOrEqual(4);
});

test("the search for a restore point reads WAL in parallel", async () => {
  const search = () => expect(restoreTo("typo")).rejects.toThrow("there is no restore point typo");
  expect(await measureParallelReads(search)).toBeGreaterThanOrEqual(4);
});

test("the verification of the repository reads WAL in parallel", async () => {
  await cluster.run("backup");
  expect(await measureParallelReads(() => cluster.run("backup", "--only-prove"))).toBeGreaterThanOrEqual(4);
});

test("a search that is given a backup reads no WAL from before that backup", async () => {
  const { label } = (await readBackups(cluster.plan))[0]!.backups.at(-1)!;
  const search = () => expect(restoreTo("typo", `--set=${label}`)).rejects.toThrow("there is no restore point typo");
  expect(await measureParallelReads(search)).toBe(0);
});
