import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import type { Report } from "../../../src/health/report.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";
import { installStandIns } from "../../support/standIns.ts";
import { until } from "../../support/until.ts";
import * as faults from "./faultTable.ts";

/** A remedy must not depend on what is broken: an operator who runs the commands that `status` or `verify` prints gets a healthy cluster. */

let cluster: TestCluster;
beforeAll(async () => {
  const nodes = ["pg-1", "pg-2"].map((name) => ({ name }));
  cluster = await startCluster("quorum", { nodes, synchronous: { number: 1, dataDurability: "preferred" } });
  await cluster.sql(await cluster.primary(), "create table kept as select generate_series(1, 1000) as id", "app");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

describe("one host: the first remedy of `status` ends the fault", () => {
  const { byScript, bySql, disconnected, killed, paused, removed, renamed, stopped } = faults;
  const table = faults.scenarios([
    stopped("standby"),
    killed("primary"),
    stopped("arbiter"),
    stopped("backup"),
    paused("proxy"),
    removed("proxy"),
    renamed("standby"),
    disconnected("standby"),
    faults.hungProxy("proxy"),
    faults.hungEtcd("arbiter"),
    faults.hungStandby,
    byScript(
      "a WAL receiver hangs",
      "standby",
      "pkill -STOP -f [w]alreceiver",
      /^FAIL replication: standby: does not stream/,
    ),
    faults.etcdAlarm,
    faults.maintenanceMode,
    faults.alterSystem,
    faults.superuser,
    faults.readOnlyDatabase,
    faults.damagedFile,
    bySql(
      "a role skips synchronous commit",
      "alter role app set synchronous_commit = off",
      /^FAIL durability: primary: role app/,
    ),
    bySql("the application's role cannot log in", "alter role app nologin", /^FAIL declared: /),
    byScript(
      "Patroni's settings were edited",
      "primary",
      "patronictl edit-config --force --quiet -p work_mem=7MB",
      /^FAIL settings: .*work_mem/,
    ),
    [stopped("pg-1"), stopped("pg-2")].map((fault) => ({
      ...fault,
      cause: /^FAIL container: (primary|standby): the container is stopped/,
    })),
    [stopped("arbiter"), killed("primary")],
    [faults.hungProxy("proxy"), stopped("backup")],
    [stopped("proxy"), faults.superuser],
    [faults.alterSystem, faults.damagedFile],
    [renamed("backup"), stopped("standby")],
    [faults.maintenanceMode, faults.readOnlyDatabase],
  ]);
  test.for(table)("%s", ([, row]) => faults.expectFirstRemedyToWork(cluster, row));
});

/** The first command of each remedy in a report. */
const commandsIn = (printed: string): string[] =>
  [...printed.matchAll(/What to do: .*?((?:npm run|docker) [^`\n]*)/g)].map(([, command]) => command!);

/** Runs the first remedy and checks again, until no check fails. Expects no row to be missing, and returns the commands that it ran. */
async function applyRemedies(verb: "status" | "verify"): Promise<readonly string[]> {
  const commands: string[] = [];
  for (;;) {
    const { exitCode, stdout } = await cluster.try(verb);
    if (exitCode === 0) break;
    const [command] = commandsIn(stdout);
    expect(command, `no remedy with a command in:\n${stdout}`).toBeDefined();
    expect(commands, `the remedy did not repair the fault:\n${stdout}`).not.toContain(command);
    commands.push(command!);
    // The command may fail for another fault, whose remedy comes next.
    await cluster.paste(command!).catch(({ message }) => process.stdout.write(`${message}\n`));
  }
  const rows = await cluster.sql(await cluster.primary(), "select count(*)::int as rows from kept", "app");
  expect(rows).toEqual([{ rows: 1000 }]);
  return commands;
}

/** For a hung process, which is detected only after a while: the first remedy is `command`, and the cluster is healthy soon after it. */
async function expectRepairedBy(command: string): Promise<void> {
  const fault = async () => {
    const { exitCode, stdout } = await cluster.try("status");
    return exitCode === 0 ? undefined : stdout;
  };
  const wait = { timeout: 90_000, interval: 4_000 };
  const report = await until(fault, { ...wait, onTimeout: () => new Error("`status` reports no fault") });
  expect(commandsIn(report)[0], report).toBe(command);
  await cluster.paste(command);
  const isHealthy = async () => (await fault()) === undefined || undefined;
  await until(isHealthy, {
    ...wait,
    onTimeout: async () => new Error(`the remedy did not repair the fault:\n${await fault()}`),
  });
}

/**
 * Runs a command with a shifted clock in the process that creates certificates. The containers' clock stays correct. Only the stand-ins
 * for Pulumi's plugins allow that, so the command uses those even where the official plugins are installed.
 */
async function withClockMovedBy(seconds: number, verb: string, ...options: readonly string[]) {
  const home = await installStandIns(join(cluster.directory, ".pulumi-stand-ins"));
  const preload = join(import.meta.dirname, "../../support/clockOfPlugins.mjs");
  cluster.before = ["env", `PULUMI_HOME=${home}`, `CLOCK_OF_PLUGINS=${seconds}`, `NODE_OPTIONS=--import=${preload}`];
  try {
    return await cluster.try(verb, ...options);
  } finally {
    cluster.before = [];
  }
}

const lifetime = 3650 * 86_400;

test("a certificate that is not valid yet, because of clock skew, does not replace a valid one", async () => {
  const { exitCode, stdout, stderr } = await withClockMovedBy(600, "rotate", "--certificates");
  expect(exitCode).not.toBe(0);
  const output = stdout + stderr;
  expect(output).toContain("This machine's clock is 10 min ahead of the cluster's");
  expect((await cluster.verify()).ok).toBe(true);
  const [, advice] = /Correct the clock, then: (.*)/.exec(output)!;
  expect(await cluster.paste(advice!)).toContain("replication works");
});

test("the remedy for an expired certificate renews it", async () => {
  const left = 180; // enough to roll it out
  await withClockMovedBy(left - lifetime, "rotate", "--certificates");
  const isDown = async () => (await cluster.try("status")).stdout.includes("the certificate has expired") || undefined;
  await until(isDown, {
    timeout: 2 * left * 1_000,
    interval: 15_000,
    onTimeout: () => new Error("`status` reports no expired certificate"),
  });
  expect((await cluster.try("status")).stdout).toContain(": down");
  expect(await applyRemedies("status")).toEqual([`npm run up -- --stack ${cluster.name}`]);
});

test("the remedies repair a damaged proxy configuration, an arbiter without its data, and a password that was changed by hand", async () => {
  await cluster.sql(await cluster.primary(), "alter role app password 'another'");
  const { plan } = cluster;
  const jobContainer = `docker run --rm --user root -v ${plan.configVolume}:/config --entrypoint sh`;
  const { Image } = (await cluster.container("proxy").inspect())!;
  await cluster.paste(`${jobContainer} ${Image} -c ': > /config/haproxy.cfg'`);
  await cluster.container("proxy").handle.restart();
  await cluster.container("arbiter").handle.remove({ force: true });
  await cluster.removeVolume("arbiter");
  expect(await applyRemedies("verify")).not.toEqual([]);
});

test("a CA rotation names an application that trusts only the previous CA, instead of locking it out", async () => {
  const name = `${cluster.name}-application`;
  const { Image } = (await cluster.container("proxy").inspect())!;
  const file = `${cluster.directory}/.postgres-cluster/${cluster.name}/ca.crt`;
  const mount = `-v ${file}:/etc/postgres-cluster/ca.crt:ro --entrypoint sleep`;
  await cluster.paste(`docker run -d --name ${name} --network ${cluster.name} ${mount} ${Image} infinity`);
  // As earlier versions wrote it: the container keeps the old file.
  await cluster.paste(`cp ${file} ${file}.new && mv ${file}.new ${file}`);
  await cluster.run("rotate", "--ca");
  const { exitCode, stdout, stderr } = await cluster.try("rotate", "--ca", "--finish");
  expect(exitCode).not.toBe(0);
  const [, restart, up] = /First:\n +(.*)\n +Then: (.*)/.exec(stdout + stderr)!;
  expect(restart).toBe(`docker restart ${name}`);
  await cluster.paste(restart!);
  expect(await cluster.paste(up!)).toContain("replication works");
  const string = await cluster.pulumi("stack", "output", "containerConnectionString", "--show-secrets");
  expect(await cluster.paste(`docker exec ${name} psql '${string.trim()}' -XAtc 'select current_user'`)).toBe("app\n");
});

test("passwords are not rotated while a fault would keep the new ones out of the outputs", async () => {
  await cluster.shell("pg-1", `psql -c "alter system set work_mem = '9MB'" -c 'select pg_reload_conf()'`);
  const { exitCode, stderr } = await cluster.try("rotate", "--passwords");
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("has to stay 1")]);
  await cluster.pulumi("config", "set", "--path", "rotation.passwords", "2");
  await expect(cluster.pulumi("preview")).rejects.toThrow("has to stay 1");
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("has to stay 1");
  const logIn = async () => {
    const string = await cluster.pulumi("stack", "output", "connectionString", "--show-secrets");
    return query(string.trim(), "select current_user");
  };
  expect(await logIn()).toEqual([{ current_user: "app" }]);
  await cluster.paste(commandsIn(stderr)[0]!);
  await cluster.run("rotate", "--passwords");
  expect(await logIn()).toEqual([{ current_user: "app" }]);
});

test("after an `up` whose verification has failed, `verify` checks what that `up` added", async () => {
  const { nodes } = cluster.plan;
  await cluster.shell("pg-1", `psql -c "alter system set work_mem = '9MB'" -c 'select pg_reload_conf()'`);
  cluster.configure({ nodes: [...nodes.map(({ name }) => ({ name })), { name: "pg-3" }], roles: [{ name: "late" }] });
  expect((await cluster.try("up", "--yes")).exitCode).not.toBe(0);
  const { findings }: Report = JSON.parse((await cluster.try("verify", "--json")).stdout);
  expect(findings).toContainEqual(expect.objectContaining({ node: "pg-3", ok: true }));
  expect((await applyRemedies("verify")).at(-1)).toContain("npm run up");
});

test("a node's removal has failed, and that node is then elected: the advised `up` removes it", async () => {
  const primary = await cluster.primary();
  const setting = (statement: string) =>
    cluster.shell(primary, `psql -c "alter system ${statement}" -c 'select pg_reload_conf()'`);
  await setting("set work_mem = '9MB'");
  cluster.configure({ nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  expect((await cluster.try("up", "--yes")).exitCode).not.toBe(0);
  await setting("reset work_mem");
  await cluster.shell(primary, "patronictl switchover --candidate pg-3 --force");
  expect((await cluster.try("status")).stdout).toContain("pg-3 is the primary, but no longer in the stack file");
  expect(await applyRemedies("status")).toEqual([`npm run up -- --stack ${cluster.name}`]);
  expect(await new Container(`${cluster.name}-pg-3`).inspect()).toBeUndefined();
});

test("the remedies repair a hung Patroni on a standby, and a hung PostgreSQL on the primary", async () => {
  const primary = await cluster.primary();
  const standby = cluster.plan.nodes.find(({ name }) => name !== primary)!.name;
  const restart = (node: string) => `docker restart -t 10 ${cluster.container(node).name}`;
  await cluster.shell(standby, "pkill -STOP -f [u]sr/local/bin/node");
  await expectRepairedBy(restart(standby));
  await cluster.shell(primary, "pkill -STOP postgres");
  await expectRepairedBy(restart(primary));
  expect(await applyRemedies("verify")).toEqual([]);
});
