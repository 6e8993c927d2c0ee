import { execFile, spawnSync } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { projectDir } from "../../../src/util/project.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { environmentOfCopy } from "../../support/environment.ts";
import { Hosts, requireRoot } from "../../support/hosts.ts";
import { MockEngine } from "../../support/mockEngine.ts";

/** One cluster, used with another Engine, from another checkout, from a container, and with a state that lacks resources. */
let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());
afterEach(() => vi.unstubAllEnvs());

const unchanged = /nothing changes: \d+ resources stay as they are/;

/** Runs a command in the checkout `directory`. `before`: a wrapper such as `unshare`. */
function from(directory: string, before: readonly string[], args: readonly string[], variables = {}) {
  const [command, ...rest] = [...before, process.execPath, "src/cli/main.ts", ...args, "--stack", cluster.name];
  const env = { ...environmentOfCopy(), ...variables };
  const { status, stdout, stderr } = spawnSync(command!, rest, { cwd: directory, env, encoding: "utf8" });
  return { status, printed: `${stdout}${stderr}` };
}

test("every command refuses another Engine, and changes nothing there or here", async () => {
  await using engine = await MockEngine.start({
    "GET /info": { ID: "ANOTHER", Name: "laptop" },
    "GET /volumes": { Volumes: [] },
  });
  vi.stubEnv("DOCKER_HOST", engine.host);
  for (const [verb, ...options] of [
    ["status"],
    ["verify"],
    ["preview"],
    ["env"],
    ["up", "--yes"],
    ["destroy", "--yes"],
  ]) {
    const { exitCode, stdout, stderr } = await cluster.try(verb!, ...options);
    expect([verb, exitCode]).toEqual([verb, verb === "status" ? 2 : 1]);
    expect(`${stdout}${stderr}`).toMatch(/on another Docker Engine[\s\S]*ANOTHER \(laptop\), chosen by DOCKER_HOST/);
  }
  expect(engine.asked.filter((asked) => !asked.startsWith("GET "))).toEqual([]);
  vi.unstubAllEnvs();
  expect((await cluster.run("preview")).stdout).toMatch(unchanged);
});

test("another checkout with the same state sees no change, and its connection string works", () => {
  const other = `${cluster.directory}-other`;
  cpSync(cluster.directory, other, { recursive: true, filter: (path) => !/(node_modules|\/\.[^/]+)$/.test(path) });
  symlinkSync(join(projectDir, "node_modules"), join(other, "node_modules"));
  try {
    const shared = {
      PULUMI_BACKEND_URL: `file://${cluster.directory}/.pulumi-state?metadata=skip`,
      PULUMI_CONFIG_PASSPHRASE_FILE: join(cluster.directory, ".postgres-cluster/passphrase"),
    };
    expect(from(other, [], ["preview"], shared).printed).toMatch(unchanged);
    expect(from(other, [], ["load", "--rows", "10"], shared).status).toBe(0);
  } finally {
    rmSync(other, { recursive: true });
  }
});

test("the connection string names an existing CA file by its absolute path", async () => {
  const address = await cluster.pulumi("stack", "output", "connectionString", "--show-secrets");
  const [, file] = /sslrootcert=(\/.+)$/.exec(address.trim())!;
  expect(readFileSync(decodeURIComponent(file!), "utf8")).toContain("BEGIN CERTIFICATE");
});

const withLoopback = ["sh", "-c", 'ip link set lo up; exec "$@"', "sh"];
test("status explains why it cannot connect from a separate network namespace", () => {
  requireRoot();
  const { status, printed } = from(cluster.directory, ["unshare", "--net", ...withLoopback], ["status"]);
  expect(status).toBe(2);
  expect(printed).toMatch(
    /runs in a separate network namespace, and cannot reach the Docker host's 127.0.0.1\n.*What to do: run it on the host/,
  );
});

test("a container does not release the lock of a run that it can't see", () => {
  requireRoot();
  const locks = join(cluster.directory, ".pulumi-state/.pulumi/locks/organization/postgres-cluster", cluster.name);
  const lock = { pid: 4_194_303, username: "ann", hostname: hostname(), timestamp: new Date().toISOString() };
  mkdirSync(locks, { recursive: true });
  writeFileSync(join(locks, "test.json"), JSON.stringify(lock));
  const inside = ["unshare", "--pid", "--fork", "--mount-proc"];
  expect(from(cluster.directory, inside, ["up", "--yes"]).printed).toMatch(
    /is being changed by process 4194303 of ann@/,
  );
  expect(from(cluster.directory, [], ["up", "--yes"]).printed).toMatch(
    /was killed \(process 4194303\): releasing its lock/,
  );
});

test("a truncated state file is named, and the printed command recovers the state with the same passwords", async () => {
  const login = await cluster.connectionString();
  truncateSync(join(cluster.directory, `.pulumi-state/.pulumi/stacks/postgres-cluster/${cluster.name}.json`), 1000);
  const { exitCode, stderr } = await cluster.try("up", "--yes");
  expect({ exitCode, stderr }).toEqual({ exitCode: 1, stderr: expect.stringContaining(".json is not valid JSON.") });
  await cluster.paste(/cp '.*/.exec(stderr)![0]);
  await cluster.up();
  expect(await cluster.connectionString()).toBe(login);
  expect((await cluster.run("preview")).stdout).toMatch(unchanged);
});

/** Runs a shell command with the environment for plain Pulumi. */
const withPulumi = (line: string) =>
  cluster.paste(`eval "$(node src/cli/main.ts env --stack ${cluster.name})" && ${line}`);

test("plain Pulumi stops if the program cannot read the state", async () => {
  const up = `"$cli" up --yes --skip-preview --stack ${cluster.name}`;
  const withoutCli = `cli=$(command -v pulumi) && PATH='${dirname(process.execPath)}':/usr/bin:/bin ${up}`;
  await expect(withPulumi(withoutCli)).rejects.toThrow(/Pulumi's state cannot be read: .*With `pulumi` in PATH/s);
});

test("an inline program stops if only `envVars` has its backend, and works after the printed remedy", async () => {
  const program = `import { LocalWorkspace } from "@pulumi/pulumi/automation/index.js";
import { PostgresCluster } from "./components/postgresCluster.ts";
const args = { mode: "async", port: ${await freePorts()}, nodes: [{ name: "pg-1" }] };
const program = async () => ({ verification: new PostgresCluster("db", args).verification });
const envVars = { PULUMI_BACKEND_URL: "file://${cluster.directory}/inline", PULUMI_CONFIG_PASSPHRASE: "inline" };
const stack = await LocalWorkspace.createOrSelectStack({ projectName: "shop", stackName: "${cluster.name}", program }, { envVars });
await stack.preview({ onOutput: (text) => process.stdout.write(text) });`;
  mkdirSync(join(cluster.directory, "inline"));
  writeFileSync(join(cluster.directory, "inline.mjs"), program);
  const remedy = "set PULUMI_BACKEND_URL and the backend's credentials in your own process";
  await expect(withPulumi("node inline.mjs")).rejects.toThrow(remedy);
  expect(await withPulumi('PULUMI_BACKEND_URL="file://$PWD/inline" node inline.mjs')).toMatch(/\d+ to create/);
});

test("plain Pulumi refuses a harmful edit although the cluster has lost its record", async () => {
  await cluster.shell("arbiter", "mv /var/lib/etcd/cluster.json /var/lib/etcd/away.json");
  cluster.configure({ parameters: { shared_buffers: "3GB" } });
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("shared_buffers of 3GB need at least");
  cluster.configure({ parameters: undefined });
  await cluster.shell("arbiter", "mv /var/lib/etcd/away.json /var/lib/etcd/cluster.json");
});

test("after a refresh by Pulumi, commands read its state", async () => {
  await cluster.pulumi("refresh", "--yes");
  expect((await cluster.run("verify")).stdout).toContain("no fault");
});

test("after a Pulumi refresh on another Engine drops all Docker resources, up recreates them with the same passwords", async () => {
  const login = await cluster.connectionString();
  using other = await Hosts.start(1);
  const script = `eval "$("$0" src/cli/main.ts env --stack "$1")"; DOCKER_HOST="$2" pulumi refresh --yes --stack "$1"`;
  const options = { cwd: cluster.directory, env: environmentOfCopy() };
  await promisify(execFile)("bash", ["-ec", script, process.execPath, cluster.name, other.docker(1)], options);
  expect((await cluster.up()).stderr).toMatch(/Removing the container \S+-pg-1, which is not in Pulumi's state/);
  expect(await cluster.connectionString()).toBe(login);
  expect((await cluster.run("preview")).stdout).toMatch(unchanged);
});

test("a proxy that is missing from Pulumi's state is recreated", async () => {
  const state = JSON.parse(await cluster.pulumi("stack", "export"));
  const { urn } = state.deployment.resources.find((each: { urn: string }) => each.urn.endsWith("::proxy"));
  await cluster.pulumi("state", "delete", urn, "--target-dependents", "--yes");
  expect((await cluster.up()).stderr).toMatch(/Removing the container \S+-proxy, which is not in Pulumi's state/);
  expect((await cluster.run("preview")).stdout).toMatch(unchanged);
});

test("an edit is applied, however long the last report was", async () => {
  const state = JSON.parse(await cluster.pulumi("stack", "export"));
  const hook = state.deployment.resources.find(({ urn }: { urn: string }) => urn.endsWith("::convergence"));
  hook.outputs.stderr = "all rows are equal\n".repeat(20_000); // Linux allows 128 KiB in a variable
  const file = join(cluster.directory, "state.json");
  writeFileSync(file, JSON.stringify(state));
  await cluster.pulumi("stack", "import", "--file", file);
  cluster.configure({ parameters: { work_mem: "8MB" } });
  await cluster.up();
  expect(await cluster.sql("pg-1", "show work_mem")).toEqual([{ work_mem: "8MB" }]);
});

test("a preview reports the impact of a changed image, and does not show Pulumi's placeholder for unknown values", async () => {
  appendFileSync(join(cluster.directory, "src/image/proxy/sessions.lua"), "-- a comment\n");
  const { stdout } = await cluster.run("preview");
  expect(stdout).toMatch(/: clients are disconnected once; rolling update of 2 nodes/);
  expect(stdout).not.toContain("04da6b54");
});
