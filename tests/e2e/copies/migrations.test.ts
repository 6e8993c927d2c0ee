import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parse } from "yaml";
import type { Trial } from "../../../src/operations/copy/tryMigration.ts";
import { shellQuote } from "../../../src/util/commandLine.ts";
import { projectDir } from "../../../src/util/project.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { patternOf, scriptOf, stepsOf } from "../../support/documented.ts";
import { query } from "../../support/query.ts";

/** One cluster with shop.sql, whose base the first test builds. */
let cluster: TestCluster;
let image: string;

beforeAll(async () => {
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }],
    tuning: "auto",
    copies: { rules: "copies.yaml" },
  });
  image = (await cluster.container("backup").inspect())!.Config.Image;
  const url = await cluster.connectionString();
  await query(url, readFileSync(join(import.meta.dirname, "shop.sql"), "utf8"));
  await query(url, "select total from orders where id = 5 /* for alice */");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

async function tryCommand(command: string, ...options: readonly string[]) {
  const { exitCode, stdout, stderr } = await cluster.try("copy", "pr-1", "--json", "--try", command, ...options);
  expect(stdout, stderr).not.toBe("");
  const trial: Trial & { proven: boolean } = JSON.parse(stdout);
  const dangers = trial.findings.map(({ kind }) => kind).filter((kind) => !["no-rule", "not-checked"].includes(kind));
  return { exitCode, dangers, ...trial };
}

/** As one query string, which is one transaction. */
const trySql = (sql: string, ...options: readonly string[]) =>
  tryCommand(`psql -c ${shellQuote(sql)}`, "--image", image, ...options);

test("the commands of the guide work as written", async () => {
  const steps = stepsOf(
    readFileSync(join(projectDir, "docs/how-to/copies.md"), "utf8").replaceAll(
      "--stack quorum",
      `--stack ${cluster.name}`,
    ),
  );
  const variables = ["HOST", "PORT", "DATABASE", "USER", "PASSWORD", "SSLMODE", "SSLROOTCERT"].map(
    (name) => `-e PG${name}`,
  );
  const psql = `#!/bin/sh\nexec docker run --rm --network=host --user=root -v "$PGSSLROOTCERT:$PGSSLROOTCERT" ${variables.join(" ")} ${image} psql "$@"\n`;
  mkdirSync(join(cluster.directory, "bin"));
  writeFileSync(join(cluster.directory, "bin/psql"), psql, { mode: 0o755 });
  const outputs = (await cluster.paste(`PATH=$PWD/bin:$PATH\n${scriptOf(steps)}`)).split("\u001e");
  expect(steps).toHaveLength(3);
  for (const [index, { output }] of steps.entries()) expect(outputs[index]).toMatch(patternOf(output));
});

const [exclusive, writes] = [
  { table: "orders", blocks: "reads and writes" },
  { table: "orders", blocks: "writes" },
];
const withTimeout = "set lock_timeout = '2s';";

// With a limit far below what a million rows take on any machine.
test.for([
  ["create index on orders (customer_id)", ["blocks"], writes],
  ["alter table orders alter id type bigint", ["blocks", "rewrite"], exclusive],
  ["alter table orders add token uuid default gen_random_uuid()", ["blocks", "rewrite"], exclusive],
  ["alter table orders alter note set not null", ["blocks"], exclusive],
  ["alter table orders add foreign key (seller_id) references customers", ["blocks", "blocks"], writes],
  ["alter table orders add x int; update orders set x = 0", ["blocks"], exclusive],
] as const)("dangerous, because of its lock: %s", async ([sql, dangers, lock]) => {
  const trial = await trySql(`${withTimeout} ${sql}`, "--max-lock", "0.01");
  expect(trial).toMatchObject({ exitCode: 1, dangers });
  expect(trial.statements[1]!.locks).toContainEqual(expect.objectContaining(lock));
  if (sql.includes("update")) expect(trial.statements[2]!.growthBytes).toBeGreaterThan(30e6);
  expect(trial.statements[1]!.rewrites).toEqual(dangers.some((each) => each === "rewrite") ? ["orders"] : []);
});

test.for([
  ["create unique index concurrently on customers (lower(email))", "masked-constraint", "customers.email"],
  ["alter table orders add y text", "lock-timeout", "statement 1"],
  [
    `${withTimeout} alter table orders rename total to amount`,
    "broken-query",
    "\nselect total from orders where id = $1",
  ],
  ["delete from customers where id < 20", "repeated-scans", "orders is scanned 19 times"],
] as const)("dangerous, although it blocks nothing on the copy: %s", async ([sql, kind, text]) => {
  const { exitCode, dangers, findings } = await trySql(sql, "--max-lock", "600");
  expect([exitCode, dangers]).toEqual([0, [kind]]);
  expect(findings).toContainEqual(expect.objectContaining({ kind, text: expect.stringContaining(text) }));
  expect(JSON.stringify(findings)).not.toContain("alice");
});

test.for([
  "update orders set total = 0 where id % 4 = 0",
  "select count(*) from (select from customers for update) locked",
  "do $$ begin delete from countries; end $$",
])("row locks on a large part of a table count against the limit: %s", async (sql) => {
  const trial = await trySql(`${sql}; select pg_sleep(2)`);
  expect(trial).toMatchObject({ exitCode: 1, dangers: ["blocks"] });
  expect(trial.findings[0]!.text).toMatch(/blocks writes to many rows of \w+ for/);
});

test("row locks on a few rows, or of batches that commit, block nothing", async () => {
  const batches = `do $$ begin for batch in 0..19 loop
    update orders set total = 1 where id between batch * 5000 and batch * 5000 + 4999; perform pg_sleep(0.1); commit; end loop; end $$`;
  const few = "update orders set total = 0 where id < 1000; select pg_sleep(2)";
  const trial = await tryCommand(`psql -c ${shellQuote(batches)} -c ${shellQuote(few)}`, "--image", image);
  expect(trial).toMatchObject({ exitCode: 0, dangers: [], proven: true });
});

test.for([
  "alter table customers alter email type varchar(28)",
  "create table emails (email text primary key); insert into emails select lower(email) from customers",
])("a success that depends on masked values is not proven: %s", async (sql) => {
  const command = `psql -c ${shellQuote(withTimeout + sql)}`;
  const { stdout } = await cluster.run("copy", "pr-1", "--image", image, "--try", command, "--max-lock", "600");
  expect(stdout).toMatch(/reads customers.email, which is masked.*\nThe result is not proven[^\n]*\n$/s);
  expect(stdout).not.toContain("passes");
});

test("a failure on a masked column says that the mask may be the cause", async () => {
  const { exitCode, findings } = await trySql(`${withTimeout} alter table customers alter email type varchar(27)`);
  expect(exitCode).toBe(1);
  expect(findings.map(({ text }) => text).join()).toMatch(/customers.email.*the mask may be the cause/);
});

// topologies.test.ts has the fifth, which needs PostgreSQL 18.
test("harmless migrations that linters flag are not reported", async () => {
  const harmless = [
    "alter table orders alter note type varchar(200)",
    "alter table orders add placed_at timestamp default timezone('utc', now())",
    "alter table orders alter total set not null",
    "create index on countries (code)",
  ];
  const trial = await trySql(withTimeout + harmless.join(";"), "--max-lock", "600");
  expect(trial).toMatchObject({ exitCode: 0, dangers: [] });
  expect(trial.statements.slice(1).map(({ text, rewrites }) => [text, rewrites])).toEqual(
    harmless.map((text) => [text, []]),
  );
  expect(trial.findings).toContainEqual(
    expect.objectContaining({ kind: "no-rule", text: expect.stringContaining("orders.placed_at") }),
  );
});

test("the remedy for a missing lock_timeout works; a concurrent index build needs none, and is warned of a short one", async () => {
  const build = "create index concurrently on countries (code)";
  const commands = [
    "begin; set local lock_timeout = '2s'; alter table orders add y text; commit",
    build,
    withTimeout,
    build,
  ];
  const psql = `psql ${commands.map((each) => `-c ${shellQuote(each)}`).join(" ")}`;
  const { dangers, findings } = await tryCommand(psql, "--image", image, "--max-lock", "600");
  expect(dangers).toEqual(["concurrent-timeout"]);
  expect(findings[0]!.text).toMatch(/^statement 7 .* of 2 s/);
});

test("the statements of one query string are told apart, also around an extension's script, and up to an error", async () => {
  const sql = [
    "create extension pg_trgm",
    "prepare one as select 1",
    "do $$ begin alter table countries add x int; end $$",
    "select 1 / 0",
  ];
  const { exitCode, statements } = await trySql([...sql, "select 'never'"].join(";"));
  expect(exitCode).toBe(1);
  expect(statements.map(({ text, locks, error }) => [text, locks.length, error])).toEqual(
    sql.map((text, index) => [text, index === 2 ? 1 : 0, index === 3 ? "division by zero" : undefined]),
  );
});

test("Prisma Migrate, Knex and node-pg-migrate are observed as psql is", async () => {
  cpSync(join(import.meta.dirname, "tools"), join(cluster.directory, "app"), { recursive: true });
  const packages = "prisma@6.19.3 @prisma/adapter-pg@7.10.1 knex@3.3.0 node-pg-migrate@7.9.1 pg@8.23.1";
  await cluster.paste(`cd app && echo {} > package.json && npm install --ignore-scripts --no-audit ${packages}`);
  // With a driver adapter, Prisma runs its schema engine as WebAssembly. The variables keep it from downloading the native engines.
  const prisma = await tryCommand(
    `cd app; export CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY=/bin/true PRISMA_QUERY_ENGINE_LIBRARY=/bin/true
    npx prisma migrate resolve --applied 0_base && npx prisma migrate deploy`,
    "--max-lock=0.01",
  );
  expect(prisma.dangers, prisma.output.join("\n")).toEqual(["blocks", "lock-timeout"]);
  expect(prisma.statements.find(({ text }) => text.includes("CREATE INDEX"))!.locks).toMatchObject([writes]);
  const knex = await tryCommand("cd app; npx knex migrate:latest --knexfile knexfile.cjs", "--max-lock=0.01");
  expect(knex.dangers).toEqual(["blocks", "lock-timeout", "rewrite"]);
  const nodePgMigrate = await tryCommand("cd app; npx node-pg-migrate up --migrations-dir sql", "--max-lock=600");
  expect(nodePgMigrate, nodePgMigrate.output.join("\n")).toMatchObject({ exitCode: 0, dangers: ["lock-timeout"] });
});

test("a command that never connects, hangs or is interrupted does not pass", async () => {
  expect((await tryCommand("true")).findings[0]!.text).toContain("sent no statement");
  const hung = await trySql("select pg_sleep(600)", "--timeout", "3");
  expect(hung).toMatchObject({ exitCode: 1, statements: [{ text: "select pg_sleep(600)" }] });
  expect(hung.findings[0]!.text).toContain("stopped after 3 s");
  const interrupted = await cluster.interrupt("| started", "copy", "pr-1", "--try", "echo started; sleep 600");
  expect(interrupted).toMatchObject({ exitCode: 130, stdout: "" });
});

test("a daemon that keeps the command's output open does not hold the report back", async () => {
  const { output, seconds } = await tryCommand("setsid sleep 120 & echo $!");
  process.kill(Number(output[0]));
  expect(seconds).toBeLessThan(120);
});

const runOf = (file: string, job: string, word: string): string =>
  parse(readFileSync(join(projectDir, ".github/workflows", file), "utf8")).jobs[job].steps.find(({ run = "" }) =>
    run.includes(word),
  ).run;

test("the workflow gives a pull request's code only its copy, and its text stays text in the comment", async () => {
  // As `init` lays it out: the cluster is in a subfolder of the application.
  const folder = basename(cluster.directory);
  mkdirSync(join(cluster.directory, "request", folder, "configs"), { recursive: true });
  writeFileSync(join(cluster.directory, "request", folder, "configs/copies.yaml"), "orders: { described: keep }");
  writeFileSync(
    join(cluster.directory, "request/migrate"),
    `echo "interfaces: $(ls /sys/class/net | grep -c eth), token: \${GITHUB_TOKEN:-none}, $DATABASE_URL"
    for path in /run/docker.sock /var/lib/postgresql/data /run/postgresql/.s.PGSQL.5432; do [ ! -e $path ] || echo "sees $path"; done
    touch file 2> /dev/null && echo "writes files"
    psql -c 'alter table orders add described text, add undescribed text'
    psql -c 'select "\n\`\`\`\n</details>@team ![](x)"'`,
  );
  const setUp = `export RUNNER_TEMP=$PWD/temp FOLDER=${folder} STACK=${cluster.name} COPY=pr-7 IMAGE=${image} COMMAND='sh migrate' GITHUB_TOKEN=secret`;
  const report = await cluster.paste(`set -e; ${setUp}; mkdir -p temp/artifact
    (cd request; ${runOf("migration.yml", "pack", "tar")}); mv temp/migration.tar temp/artifact
    cd ..; ! { ${runOf("copies.yml", "try", "--try")} }; cat "$RUNNER_TEMP/migration.md"`);
  expect(report).toMatch(/interfaces: 0, token: none, postgresql:\/\/app:\*\*\*@127.0.0.1:5432/);
  expect(report).not.toMatch(/sees \/|writes files|orders\.described/);
  expect(report).toMatch(/The migration fails.*orders\.undescribed has no rule.*@team/s);
  expect(report.replaceAll(/^(`{3,})\n.*?\n\1$/gms, "")).not.toMatch(/@team|!\[/);
  expect(await cluster.paste(`${setUp}; cd ..; ${runOf("copies.yml", "delete", "--delete")}`)).toContain(
    "Deleted the copy pr-7",
  );
});

test("the daily job deletes the copies of closed pull requests, and only those", async () => {
  await using github = createServer(({ url }, response) =>
    response.end(JSON.stringify({ state: url === "/repos/acme/shop/pulls/8" ? "closed" : "open" })),
  ).listen(0, "127.0.0.1");
  await cluster.run("copy", "pr-8");
  const api = `GITHUB_API_URL=http://127.0.0.1:${(github.address() as AddressInfo).port} GITHUB_REPOSITORY=acme/shop`;
  await cluster.paste(`set -e; export FOLDER=. STACK=${cluster.name} GITHUB_TOKEN=secret ${api}
    ${runOf("copies.yml", "refresh", "closed")}`);
  const { stdout } = await cluster.run("copy");
  expect([stdout.includes("pr-1 "), stdout.includes("pr-8 ")]).toEqual([true, false]);
});

test("`--delete-all` also works once the key is removed", async () => {
  cluster.configure({ copies: undefined });
  expect((await cluster.try("copy")).stderr).toContain("has no copies");
  expect((await cluster.run("copy", "--delete-all")).stdout).toContain("Deleted all copies and their base");
  expect(
    await cluster.paste(`docker ps -aqf name=${cluster.name}-copy; docker volume ls -qf name=${cluster.name}-copies`),
  ).toBe("");
});
