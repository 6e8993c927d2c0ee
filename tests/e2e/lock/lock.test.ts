import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import Docker from "dockerode";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Holder } from "../../../src/lock/leases.ts";
import { labels } from "../../../src/model/labels.ts";
import { connect } from "../../../src/postgres/connections.ts";
import { listProcesses } from "../../../src/util/processes.ts";
import { until } from "../../../src/util/until.ts";
import type { CommandResult } from "../../support/cluster.ts";
import { freePorts, TestCluster } from "../../support/cluster.ts";
import { requireRoot } from "../../support/hosts.ts";
import { secretKey, startMinio } from "../../support/s3Server.ts";

// Pulumi's state is in a bucket, where its own lock is not a file that `up` could look at.

const resources = new AsyncDisposableStack();
let cluster: TestCluster;

beforeAll(async () => {
  requireRoot();
  const s3 = await (await startMinio(resources)).createBucket("state");
  cluster = resources.use(await TestCluster.create({ mode: "async", nodes: [{ name: "n1" }] }));
  writeFileSync(join(cluster.directory, "s3.crt"), s3.ca);
  cluster.before = [
    "env",
    `AWS_ACCESS_KEY_ID=${s3.accessKey}`,
    `AWS_SECRET_ACCESS_KEY=${secretKey}`,
    `AWS_CA_BUNDLE=${join(cluster.directory, "s3.crt")}`,
    `PULUMI_BACKEND_URL=s3://state?endpoint=https://${s3.endpoint}&s3ForcePathStyle=true&region=us-east-1`,
    "PULUMI_CONFIG_PASSPHRASE=correct horse",
    "USER=ann",
  ];
  await cluster.up();
});
afterAll(() => resources.disposeAsync());

const listLeases = async () =>
  (await new Docker().listVolumes({ filters: { label: [`${labels.lock}=${cluster.name}`] } })).Volumes;

/** Starts a command on a machine named laptop, and returns once it has printed `words`. */
async function startOnLaptop(tool: "npm" | "pulumi", args: readonly string[], words: string) {
  const { before } = cluster;
  const printed = Promise.withResolvers<number>();
  cluster.before = [...before, "unshare", "--uts", "sh", "-c", 'hostname laptop && exec "$@"', "sh"];
  const ended = cluster.tryBy(tool, args, { words, action: printed.resolve });
  cluster.before = before;
  ended.then(({ stdout, stderr }) => printed.reject(new Error(`"${words}" was not printed:\n${stdout}${stderr}`)));
  return { pid: await printed.promise, ended };
}

async function expectLocked(command: string, result: Promise<CommandResult>): Promise<void> {
  const { exitCode, stdout, stderr } = await result;
  expect(stdout + stderr).toMatch(new RegExp(`is locked by \`${command}\` of ann@laptop \\(process \\d+\\), since 2`));
  expect(exitCode).not.toBe(0);
}

/** Keeps `up` from creating a role, until the result is disposed of. */
async function blockNewRoles(): Promise<AsyncDisposable> {
  const client = await connect(cluster.container("n1"));
  await client.query("begin; lock table pg_authid in share mode");
  return { [Symbol.asyncDispose]: () => client.end() };
}

test("while plain `pulumi up` runs, a second command changes nothing and names the holder; `failover` and reads go ahead", async () => {
  cluster.configure({ monitoring: { port: await freePorts() }, roles: [{ name: "etl" }] });
  const blocker = await blockNewRoles();
  const first = await startOnLaptop("pulumi", ["up", "--yes", "--skip-preview"], "monitor creating");
  for (const verb of ["up", "switchover", "destroy"]) await expectLocked("pulumi up", cluster.try(verb));
  await cluster.run("backups");
  const { stderr } = await cluster.try("failover");
  expect(stderr).toMatch(/Warning: `pulumi up` of ann@laptop.*n1 is the primary/s);
  await blocker[Symbol.asyncDispose]();
  expect(await first.ended).toMatchObject({ exitCode: 0 });
  expect(await listLeases()).toEqual([]);
});

test("a holder that is suspended frees the lock without help, and changes nothing when it wakes up", async () => {
  cluster.configure({ parameters: { work_mem: "7MB" } });
  const first = await startOnLaptop("pulumi", ["up", "--yes", "--skip-preview"], "convergence updating");
  const all = listProcesses();
  const withDescendants = (pid: number): number[] => [
    pid,
    ...all.filter(({ parent }) => parent === pid).flatMap((each) => withDescendants(each.pid)),
  ];
  // Some of the processes may have ended.
  const signal = (name: string) => spawnSync("kill", [`-${name}`, ...withDescendants(first.pid).map(String)]);
  signal("STOP");
  using _resume = { [Symbol.dispose]: () => void signal("CONT") };
  await expectLocked("pulumi up", cluster.try("up", "--yes"));
  const isFree = async () => (await cluster.try("switchover", "--to", "n1")).exitCode === 0;
  await expect.poll(isFree, { timeout: 120_000, interval: 5_000 }).toBe(true);

  cluster.configure({ parameters: { work_mem: "9MB" } });
  expect((await cluster.up()).stderr).toContain("releasing its lock");
  const state = await cluster.pulumi("stack", "export");
  signal("CONT");
  expect((await first.ended).exitCode).not.toBe(0);
  await expect
    .poll(() => listProcesses().filter(({ pid }) => withDescendants(first.pid).includes(pid)), { timeout: 30_000 })
    .toEqual([]);
  expect(await cluster.sql("n1", "show work_mem")).toEqual([{ work_mem: "9MB" }]);
  expect(await cluster.pulumi("stack", "export")).toBe(state);
});

test("`up` repairs the cluster while a restore copies, but not while it swaps the data", async () => {
  await cluster.run("backup");
  const args = ["restore", "--in-place", "--yes"];
  const swapping = startOnLaptop("npm", args, "Stopping the cluster.");
  const findCopying = async () =>
    (await listLeases())
      .map(({ Labels }): Holder => JSON.parse(Labels[labels.lockHolder]!))
      .find(({ isCopying }) => isCopying);
  const isOnlyCopying = async () => ((await listLeases()).length === 1 ? findCopying() : undefined);
  const { pid } = await until(isOnlyCopying, { timeout: 300_000, onTimeout: () => new Error("no copy has begun") });
  process.kill(pid, "SIGSTOP"); // a copy that takes long
  await expectLocked("restore", cluster.try("destroy"));
  await cluster.container("proxy").handle.stop();
  expect((await cluster.up()).stderr).toContain("proxy was stopped: starting it");
  process.kill(pid, "SIGCONT");

  const { ended } = await swapping;
  await expectLocked("restore", cluster.try("up", "--yes"));
  expect(await ended).toMatchObject({ exitCode: 0 });
});

test("plain Pulumi neither updates nor destroys a cluster that another command has locked", async () => {
  const script = `const { lockCluster } = await import("./src/lock/lockCluster.ts");
    await using lock = await lockCluster({ stack: process.argv[1], hosts: [{}] }, "drain");
    console.log("locked");
    await process.stdin.toArray();`;
  const holder = spawn(process.execPath, ["--input-type=module", "--eval", script, cluster.name], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  await once(holder.stdout, "data");
  for (const verb of ["up", "destroy"])
    await expect(cluster.pulumi(verb, "--yes", "--skip-preview")).rejects.toThrow("is locked by `drain`");
  expect(await cluster.primary()).toBe("n1");
  // On the same machine, nobody waits for the lease of a killed command.
  holder.kill("SIGKILL");
  await once(holder, "exit");
  await cluster.run("switchover", "--to", "n1");
});
