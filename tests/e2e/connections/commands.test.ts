import { spawn } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Shell } from "../../../src/docker/shell.ts";
import { stackConfigPath } from "../../../src/model/clusterSpec.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { environmentOfCopy } from "../../support/environment.ts";
import { query } from "../../support/query.ts";
import { until } from "../../support/until.ts";

/** The commands psql, url and logs, on a cluster whose primary is not its first node. */

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    databases: [{ name: "shop" }],
    roles: [{ name: "analyst", databases: ["shop"] }],
    pooling: { port: await freePorts() },
    backups: { enabled: false },
  });
  await cluster.run("switchover", "--to", "pg-2");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const whoAmI = "select concat_ws(' ', session_user, current_database(), pg_is_in_recovery()) as me";

test.each([
  [[], "app app f"],
  [["--read-only"], "app app t"],
  [["--database", "shop"], "shop shop f"],
  [["--role", "analyst"], "analyst shop f"],
])("psql and url with %j log in as %s", async (options, expected) => {
  expect((await cluster.run("psql", ...options, "--", "-Atc", whoAmI)).stdout).toBe(`${expected}\n`);
  const { stdout, stderr } = await cluster.run("url", ...options);
  expect(stderr).toBe("");
  expect(await query(stdout.trim(), whoAmI)).toEqual([{ me: expected }]);
});

test("psql --superuser connects to the primary, or to the node that --node names", async () => {
  expect((await cluster.run("psql", "--superuser", "--", "-Atc", whoAmI)).stdout).toBe("postgres app f\n");
  const named = await cluster.run("psql", "--superuser", "--node", "pg-1", "--", "-d", "shop", "-Atc", whoAmI);
  expect(named.stdout).toBe("postgres shop t\n");
});

test.each([
  [["--pooled"], "f"],
  [["--read-only"], "t"],
  [[], "f"],
])("url --container with %j works in the cluster's network", async (options, isStandby) => {
  const { stdout } = await cluster.run("url", "--container", ...options);
  const url = stdout.trim().replace("/ca.crt", "/tls/ca.crt");
  expect(url.includes("-pool.")).toBe(options[0] === "--pooled");
  expect(await cluster.container("pg-1").run(["psql", url, "-Atc", whoAmI])).toBe(`app app ${isStandby}\n`);
});

test("a script comes from a file of this machine or a pipe, and psql's exit code is passed on", async () => {
  writeFileSync(join(cluster.directory, "it's.sql"), "select 'größe $HOME';\nselect missing;\n");
  const failed = await cluster.try("psql", "--", "-v", "ON_ERROR_STOP=1", "-Atf", "it's.sql");
  expect(failed).toMatchObject({ exitCode: 3, stdout: "größe $HOME\n", stderr: expect.stringContaining("missing") });
  const psql = `npm run --silent psql -- --stack ${cluster.name} -- -qAt`;
  // An open stdin, as in a CI job, must not keep the command from exiting.
  expect(await cluster.paste(`mkfifo open; ${psql} -c 'select 1' <> open`)).toBe("1\n");
  const copy = "-c 'create temp table t (n bigint)' -c 'copy t from stdin' -c 'copy t to stdout'";
  expect(await cluster.paste(`seq 300000 | ${psql} ${copy} | cmp - <(seq 300000) && echo equal`)).toBe("equal\n");
});

const psqlCommand = () => `npm run --silent psql -- --stack ${cluster.name} -- -qAt`;

test("psql leaves standard input to a loop or a piped script, and ends on an empty one", async () => {
  const psql = psqlCommand();
  expect(await cluster.paste(`seq 3 | while read n; do ${psql} -c "select $n"; done`)).toBe("1\n2\n3\n");
  expect(await cluster.paste(`printf '%s\\n' "${psql} -c 'select 1'" 'echo after' | bash`)).toBe("1\nafter\n");
  expect(await cluster.paste(`true | ${psql}; echo $?`)).toBe("0\n");
});

test("psql writes the files of -o and -L on this machine, and fails if it cannot", async () => {
  const report = `${psqlCommand()} -o 'a report' -L log -c 'select generate_series(1, 300000)'`;
  const script = `echo earlier > log; ${report} && cmp 'a report' <(seq 300000) && sed -n '1p;3p' log`;
  expect(await cluster.paste(script)).toBe("earlier\nselect generate_series(1, 300000)\n");
  expect(await cluster.try("psql", "--", "-L", "log", "-d", "absent", "-c", "")).toMatchObject({ exitCode: 2 });
  expect(await cluster.try("psql", "--", "-o", "/dev/full", "-c", "select 1")).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining("Cannot write /dev/full: ENOSPC"),
  });
});

test("psql takes the session's settings from the environment", async () => {
  const variables = "PGOPTIONS='-c default_transaction_read_only=on' PGTZ=Asia/Tokyo";
  const shown = await cluster.paste(`${variables} ${psqlCommand()} -c 'show transaction_read_only' -c 'show timezone'`);
  expect(shown).toBe("on\nAsia/Tokyo\n");
});

test("a command that hangs in a container is given up, and the next one runs", async () => {
  const container = cluster.container("pg-1");
  const impatient = container.withTimeLimit(1_000);
  await expect(impatient.run(["sleep", "100"])).rejects.toThrow("sleep did not finish within 1 s");
  await expect(Shell.in(impatient).run("sleep 100")).rejects.toThrow("did not finish within 1 s");
  expect((await Shell.in(container).run("sleep 2; echo done")).stdout).toBe("done");
});

test("the manual's dump for migrating away needs no superuser on the cluster", async () => {
  await query(await cluster.connectionString(), "create table moved as select 7 as id");
  const page = readFileSync("docs/how-to/migrate-away.md", "utf8");
  const command = /`(pg_dump "\$OLD" .*\| psql "\$NEW")`/.exec(page)![1];
  const variables = 'OLD="dbname=app options=--role=app" NEW=shop';
  await cluster.shell("pg-2", `set -o pipefail; ${variables}; ${command} -v ON_ERROR_STOP=1`);
  expect(await cluster.sql("pg-2", "table public.moved", "shop")).toEqual([{ id: 7 }]);
  await cluster.sql("pg-2", "drop table public.moved", "shop"); // `status` would report its owner
});

const sleepers = "select from pg_stat_activity where query like '%pg_sleep(600)%' and pid <> pg_backend_pid()";
const awaitSleepers = (count: number) =>
  until(async () => (await cluster.sql("pg-2", sleepers)).length === count || undefined, {
    timeout: 60_000,
    interval: 200,
    onTimeout: () => new Error(`the number of sessions in pg_sleep is not ${count}`),
  });

test("on a terminal, Ctrl-C cancels the statement; when the terminal is closed, no session, lock or password is left", async () => {
  const command = `stty rows 24 cols 80; exec ${process.execPath} src/cli/main.ts psql --stack ${cluster.name}`;
  const terminal = spawn("script", ["-qec", command, "/dev/null"], {
    cwd: cluster.directory,
    env: environmentOfCopy(),
  });
  let screen = "";
  terminal.stdout.setEncoding("utf8").on("data", (text) => {
    screen += text;
  });
  const shows = (text: string) =>
    until(async () => screen.includes(text) || undefined, { timeout: 60_000, onTimeout: () => new Error(screen) });
  try {
    await shows("app=> ");
    const password = decodeURIComponent(new URL(await cluster.connectionString()).password);
    const visible = await cluster.shell("pg-2", "cat /proc/$(pgrep -nxf psql)/{environ,cmdline}");
    expect(visible).toContain("PGUSER=app");
    expect(visible).not.toContain(password);
    // A result that is longer than the screen goes through the pager.
    terminal.stdin.write("select 'line ' || generate_series(1, 500);\r");
    await shows("line 1");
    screen = "";
    terminal.stdin.write("q");
    await shows("app=> ");
    terminal.stdin.write("select pg_sleep(600);\r");
    await awaitSleepers(1);
    terminal.stdin.write("\x03");
    await shows("canceling statement due to user request");
    terminal.stdin.write("begin; select 1; select 'again', pg_sleep(600);\r");
    await until(async () => (await cluster.sql("pg-2", `${sleepers} and query like '%again%'`))[0], {
      timeout: 60_000,
      onTimeout: () => new Error(screen),
    });
  } finally {
    terminal.kill("SIGKILL");
  }
  await awaitSleepers(0);
  await until(async () => !(await cluster.shell("pg-2", "ls /tmp")).includes("session-") || undefined, {
    timeout: 30_000,
    onTimeout: () => new Error("the password file was not removed"),
  });
});

test("logs shows the primary's log, and with --follow prints new lines", async () => {
  await cluster.sql("pg-2", "do $$ begin raise log 'before'; end $$");
  expect((await cluster.run("logs")).stdout).toContain("LOG:  before");
  expect((await cluster.run("logs", "pg-1", "--since", "10m")).stdout).not.toContain("LOG:  before");
  expect(await cluster.try("logs", "pg-9")).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining("pg-1, pg-2"),
  });
  const logs = `npm run --silent logs -- --stack ${cluster.name} --follow --tail 1`;
  let isSeen = false;
  const followed = cluster.paste(`${logs} | grep -m 1 'LOG:  after'`).finally(() => {
    isSeen = true;
  });
  const write = async () => (isSeen ? true : void (await cluster.sql("pg-2", "do $$ begin raise log 'after'; end $$")));
  await until(write, { timeout: 60_000, onTimeout: () => new Error("logs --follow prints no new line") });
  expect(await followed).toContain("LOG:  after");
});

test("a mistake in the stack file does not hide the running cluster", async () => {
  const file = join(cluster.directory, stackConfigPath(cluster.name));
  const text = readFileSync(file, "utf8");
  try {
    for (const mistake of ["  postgres-cluster:parameters: { logging_collector: on }\n", "  [\n"]) {
      writeFileSync(file, text);
      appendFileSync(file, mistake);
      const { stdout, stderr } = await cluster.run("status");
      expect(stdout).toContain("healthy");
      expect(stderr).toContain("`up` would refuse that stack file");
      expect((await cluster.run("psql", "--superuser", "--", "-Atc", "select 1")).stdout).toBe("1\n");
    }
  } finally {
    writeFileSync(file, text);
  }
});

test("the end of a log has only lines since the container's last start", async () => {
  const container = cluster.container("pg-1");
  await cluster.sql("pg-1", "do $$ begin raise log 'earlier run'; end $$");
  await container.handle.stop();
  expect(await container.logTail(1000)).toContain("LOG:  earlier run");
  await container.handle.start();
  await expect.poll(() => container.logTail(1000), { timeout: 60_000 }).toContain("ready to accept");
  expect(await container.logTail(1000)).not.toContain("LOG:  earlier run");
});
