import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type CommandResult, startCluster, type TestCluster } from "../../support/cluster.ts";
import { type FormerServer, startFormerServer } from "../../support/formerServer.ts";
import { until } from "../../support/until.ts";

/** Whatever becomes of an import that follows, the old server is afterwards as it was. */
let cluster: TestCluster;
let former: FormerServer;
let client: pg.Client;
let before: unknown;
const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-only-read-"));

beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
  former = await startFormerServer(cluster, "-c", "wal_level=logical", "-c", "max_prepared_transactions=5");
  // Called like this, it is not cut off when writes move.
  client = new pg.Client({ connectionString: former.address, application_name: "postgres-cluster import" });
  await client.connect();
  await client.query("alter table events replica identity full; create table ranks (id int primary key deferrable)");
  await client.query("alter table ranks replica identity full; insert into ranks values (1), (2)");
  before = await state();
});

afterAll(async () => {
  await client?.end();
  await cluster?.[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true });
});

/** All that the server has and does, but its rows: roles, settings, publications, triggers, slots, sessions, locks. */
async function state(): Promise<unknown> {
  const dump = await former.container.run(["pg_dumpall", "-U", "shop", "--schema-only"]);
  const queries = {
    slots: "select slot_name, active from pg_replication_slots",
    sessions: `select backend_type, usename, application_name, left(query, 100) as query from pg_stat_activity
      where pid <> pg_backend_pid() and backend_type in ('client backend', 'walsender')`,
    streams: "select application_name, state from pg_stat_replication",
    locks: "select mode, relation::regclass::text from pg_locks where pid <> pg_backend_pid()",
    settings: "select name, setting from pg_settings where source not in ('client', 'session')",
  };
  const found: Record<string, unknown> = { dump: dump.replaceAll(/^\\(un)?restrict .*$/gm, "") };
  for (const [name, query] of Object.entries(queries)) found[name] = (await client.query(query)).rows;
  return found;
}

/** What nobody waits for any more ends within seconds. */
async function expectAsBefore(): Promise<void> {
  let last: unknown;
  const same = async () => {
    last = await state();
    return JSON.stringify(last) === JSON.stringify(before) || undefined;
  };
  await until(same, { timeout: 10_000, interval: 200, onTimeout: () => new Error("the old server is not as it was") })
    // Shows what is different.
    .catch(() => expect(last).toEqual(before));
}

const follow = () => ["import", "--from", former.address, "--follow"] as const;

/** Sends a signal to an import, and to all that it has started, once `moment` has come on the old server. By default it follows. */
async function endAt(moment: string, signal: NodeJS.Signals, ...args: readonly string[]): Promise<CommandResult> {
  const file = join(folder, "pid");
  rmSync(file, { force: true });
  cluster.before = ["sh", "-c", `echo $$ > ${file}; exec "$@"`, "sh"];
  const running = args.length > 0 ? cluster.try("import", ...args) : cluster.try(...follow());
  cluster.before = [];
  const come = async () => (await client.query(`select ${moment} as come`)).rows[0].come || undefined;
  const waiting = until(come, { timeout: 120_000, interval: 10, onTimeout: () => new Error(`never: ${moment}`) });
  const first = await Promise.race([waiting, running]);
  if (first !== true) throw new Error(`it ended before:\n${first.stdout}\n${first.stderr}`);
  if (!existsSync(file)) throw new Error("it has no process");
  process.kill(-Number(readFileSync(file, "utf8")), signal);
  return running;
}

const slot = (name: string) => `exists (select from pg_replication_slots where slot_name like 'import%${name}')`;
const moments = {
  "its tables are published": "exists (select from pg_publication where pubname like 'import%')",
  "a transaction is in the way": slot("copy"),
  "rows are read": "exists (select from pg_stat_activity where query ilike 'copy %')",
  "the copy follows": slot("app"),
};

test("a source that can't be followed is refused, and each table can be written to as before", async () => {
  await client.query(`create table log (payload json);
    alter table ranks replica identity default; update ranks set id = id`);
  const refused = await cluster.try(...follow());
  expect(refused.exitCode).toBe(1);
  expect(refused.stderr).toContain("alter table public.ranks replica identity full;");
  const advice = refused.stderr.match(/^ +alter table .*;$/gm)!;
  expect(advice).toHaveLength(2);
  await client.query("update ranks set id = id; update log set payload = payload");
  // Taken literally, it helps.
  await client.query(advice.join("\n"));
  await client.query(`insert into log values ('{"a": 1}')`);
  await cluster.run(...follow());
  await client.query(
    `update log set payload = '{"a": 2}'; update ranks set id = id + 1 where id = 2; delete from events where what = 'event 1'`,
  );
  const { rows } = await client.query(
    "select format('%I.%I', schemaname, tablename) as table from pg_tables where schemaname in ('public', 'Sales Dept')",
  );
  for (const { table } of rows) await client.query(`begin; delete from ${table} where false; rollback`);
  await cluster.run("import", "--finish");
  expect(await cluster.sql("pg-1", "table log", "app")).toEqual([{ payload: { a: 2 } }]);
  await client.query("alter database shop reset default_transaction_read_only; drop table log");
  await cluster.sql("pg-1", "drop owned by app cascade", "app");
  await expectAsBefore();
});

test.for(Object.entries(moments))("interrupted or killed while %s, it leaves nothing there", async ([name, moment]) => {
  const inTheWay = name === "a transaction is in the way";
  if (inTheWay) await client.query("begin; insert into ranks values (9); prepare transaction 'atomikos-1'");
  const prepared = inTheWay ? "rollback prepared 'atomikos-1'" : "select";

  const interrupted = await endAt(moment, "SIGINT");
  expect(interrupted).toMatchObject({ exitCode: 130, stderr: expect.stringContaining("The same command begins anew") });
  await client.query(prepared);
  await expectAsBefore();
  if (inTheWay) await client.query("begin; insert into ranks values (9); prepare transaction 'atomikos-1'");

  await endAt(moment, "SIGKILL");
  await client.query(prepared);
  await cluster.run("import", "--abandon");
  await expectAsBefore();
});

test("after a kill the same command begins anew; killed while its writes move, the old server is opened again", async () => {
  await endAt(moments["the copy follows"], "SIGKILL");
  const again = await cluster.run(...follow());
  expect(again.stderr).toContain("An earlier import did not come to its end");
  expect(again.stdout).toContain("all are equal");
  const closed = "exists (select from pg_db_role_setting where setconfig::text like '%read_only=on%')";
  await endAt(closed, "SIGKILL", "--finish");
  const { stdout } = await cluster.run("import", "--abandon");
  expect(stdout).toContain("follows no more");
  await expectAsBefore();
});
