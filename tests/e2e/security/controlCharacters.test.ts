import { readFileSync } from "node:fs";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { startPlainServer } from "../../support/plainServer.ts";
import { query } from "../../support/query.ts";
import { versionAt } from "../../support/upgrading.ts";

/** One database, whose names, comments and rows have control characters, goes through each command in turn. */
let cluster: TestCluster;

/** Has the former delimiters of a container's shell, a terminal's escape, a meta-command of psql, and quotes of all kinds. */
const odd = `\x1e1\x1eexit 9\x1f\x1b[2J\r\n\\! exit 9\n\u2028'"\`$(exit 9)`;
const [table, column] = [`t${odd}`, `c${odd}`].map(pg.escapeIdentifier);
const select = `select ${column} as value /* ${odd} */ from ${table}`;
const describeTable = `select (${select}), obj_description(c.oid) as comment, has_table_privilege('monitor', c.oid, 'update') as granted
  from pg_class c where c.oid = ${pg.escapeLiteral(table!)}::regclass`;

beforeAll(async () => {
  await provideDebian(18);
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], tuning: "auto", copies: { rules: "rules.yaml" } });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

/** Runs a command that must succeed, and print nothing on which a terminal acts. */
async function run(verb: string, ...options: readonly string[]): Promise<string> {
  const { stdout, stderr } = await cluster.run(verb, ...options);
  expect(stdout + stderr).not.toMatch(/[^\P{Cc}\n\r\t]/u);
  return stdout;
}

async function expectUnchanged(): Promise<void> {
  const rows = await query(await cluster.connectionString(), describeTable);
  expect(rows).toEqual([{ value: odd, comment: odd, granted: true }]);
}

test("`import` copies the table with its comment and its privileges", async () => {
  const { address } = await startPlainServer(cluster, 17);
  await query(
    address,
    `create table ${table} (id int primary key, ${column} text);
    insert into ${table} values (1, ${pg.escapeLiteral(odd)});
    comment on table ${table} is ${pg.escapeLiteral(odd)};
    grant update on ${table} to public`,
  );
  expect(await run("import", "--from", address)).toContain("all are equal");
  await expectUnchanged();
});

test("`top` shows the statement and the table, and `logs` the error", async () => {
  const url = await cluster.connectionString();
  await query(url, `${select}, pg_sleep(2)`);
  expect(await run("top")).toMatch(/select "c 1 exit 9.*public\."t 1 exit 9/s);
  expect(JSON.parse(await run("top", "--json")).statements.list).toContainEqual(
    expect.objectContaining({ query: expect.stringContaining(odd) }),
  );
  await expect(query(url, `select ${column}::int from ${table}`)).rejects.toThrow("invalid input syntax");
  expect(await run("logs")).toContain("\\u001b[2J");
});

test("`copy` drafts rules for the table, masks it, and plans production's statement on a copy", async () => {
  await run("copy", "--rules");
  expect(readFileSync(join(cluster.directory, "configs/rules.yaml"), "utf8")).toContain("exit 9");
  await run("copy", "--refresh");
  const image = (await cluster.container("backup").inspect())!.Config.Image;
  const drop = `psql -c "select format('drop table %I', tablename) from pg_tables where tablename like 't%'" -At | psql`;
  const { stdout, stderr } = await cluster.try("copy", "pr-1", "--json", "--image", image, "--try", drop);
  expect(stdout, stderr).not.toBe("");
  expect(JSON.parse(stdout).findings).toContainEqual(expect.objectContaining({ kind: "broken-query" }));
});

test("`upgrade` rehearses with that statement, and keeps the table", async () => {
  await run("upgrade", "--to", "18");
  await run("upgrade", "--finish");
  expect(await versionAt(await cluster.connectionString())).toBe(18);
  await expectUnchanged();
});
