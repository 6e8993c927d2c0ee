import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { withConnection } from "../../../src/postgres/connections.ts";
import { type CommandResult, startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";
import { type SourceServer, startSourceServer } from "../../support/sourceServer.ts";
import { until } from "../../support/until.ts";

/** However an online migration ends, it leaves the source server unchanged. */
let cluster: TestCluster;
let oldServer: SourceServer;
let client: pg.Client;
let before: unknown;
const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-only-read-"));

beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
  oldServer = await startSourceServer(cluster, "-c", "wal_level=logical", "-c", "max_prepared_transactions=5");
  // The cutover does not terminate sessions with this application name.
  client = new pg.Client({ connectionString: oldServer.address, application_name: "postgres-cluster import" });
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

/** The source's state, except for its rows: roles, settings, publications, triggers, slots, sessions, locks. */
async function state(): Promise<unknown> {
  const dump = await oldServer.container.run(["pg_dumpall", "-U", "shop", "--schema-only"]);
  const queries = {
    slots: "select slot_name, active from pg_replication_slots",
    sessions: `select backend_type, usename, application_name, left(query, 100) as query from pg_stat_activity
      where pid <> pg_backend_pid() and backend_type in ('client backend', 'walsender')`,
    streams: "select application_name, state from pg_stat_replication",
    locks: "select mode, relation::regclass::text from pg_locks where pid <> pg_backend_pid()",
    settings: "select name, setting from pg_settings where source not in ('client', 'session')",
  };
  const result: Record<string, unknown> = { dump: dump.replaceAll(/^\\(un)?restrict .*$/gm, "") };
  for (const [name, query] of Object.entries(queries)) result[name] = (await client.query(query)).rows;
  return result;
}

/** Allows a few seconds for the sessions of a killed import to end. */
async function expectAsBefore(): Promise<void> {
  let last: unknown;
  const same = async () => {
    last = await state();
    return JSON.stringify(last) === JSON.stringify(before) || undefined;
  };
  await until(same, { timeout: 10_000, interval: 200, onTimeout: () => new Error("the source server has changed") })
    // Shows the difference.
    .catch(() => expect(last).toEqual(before));
}

const follow = () => ["import", "--from", oldServer.address, "--follow"] as const;

/** Signals an import's process group once the SQL condition `moment` is true on the source. `args` default to `--from … --follow`. */
async function signalAt(moment: string, signal: NodeJS.Signals, ...args: readonly string[]): Promise<CommandResult> {
  const file = join(folder, "pid");
  rmSync(file, { force: true });
  cluster.before = ["sh", "-c", `echo $$ > ${file}; exec "$@"`, "sh"];
  const running = args.length > 0 ? cluster.try("import", ...args) : cluster.try(...follow());
  cluster.before = [];
  const isReached = async () => (await client.query(`select ${moment} as reached`)).rows[0].reached || undefined;
  const waiting = until(isReached, {
    timeout: 120_000,
    interval: 10,
    onTimeout: () => new Error(`timed out waiting for: ${moment}`),
  });
  const first = await Promise.race([waiting, running]);
  if (first !== true) throw new Error(`the import ended before the signal:\n${first.stdout}\n${first.stderr}`);
  if (!existsSync(file)) throw new Error("the import has no PID file");
  process.kill(-Number(readFileSync(file, "utf8")), signal);
  return running;
}

const slot = (name: string) => `exists (select from pg_replication_slots where slot_name like 'import%${name}')`;
const moments = {
  "the source's tables are published": "exists (select from pg_publication where pubname like 'import%')",
  "a transaction blocks the slot": slot("copy"),
  "rows are read": "exists (select from pg_stat_activity where query ilike 'copy %')",
  "the copy is replicating": slot("app"),
};

test("a source that cannot be replicated is refused, and its tables stay writable", async () => {
  await client.query(`create table log (payload json);
    alter table ranks replica identity default; update ranks set id = id`);
  const refused = await cluster.try(...follow());
  expect(refused.exitCode).toBe(1);
  expect(refused.stderr).toContain("alter table public.ranks replica identity full;");
  const advice = refused.stderr.match(/^ +alter table .*;$/gm)!;
  expect(advice).toHaveLength(2);
  await client.query("update ranks set id = id; update log set payload = payload");
  // The advice works as printed.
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

test.for(Object.entries(moments))(
  "if an import is interrupted or killed while %s, it leaves nothing there",
  async ([name, moment]) => {
    const isBlocked = name === "a transaction blocks the slot";
    if (isBlocked) await client.query("begin; insert into ranks values (9); prepare transaction 'atomikos-1'");
    const prepared = isBlocked ? "rollback prepared 'atomikos-1'" : "select";

    const interrupted = await signalAt(moment, "SIGINT");
    expect(interrupted).toMatchObject({
      exitCode: 130,
      stderr: expect.stringContaining("Run the same command to start over"),
    });
    await client.query(prepared);
    await expectAsBefore();
    if (isBlocked) await client.query("begin; insert into ranks values (9); prepare transaction 'atomikos-1'");

    await signalAt(moment, "SIGKILL");
    await client.query(prepared);
    await cluster.run("import", "--abandon");
    await expectAsBefore();
  },
);

test("a killed import starts over, and --abandon makes the source writable again after a killed cutover", async () => {
  await signalAt(moments["the copy is replicating"], "SIGKILL");
  const again = await cluster.run(...follow());
  expect(again.stderr).toContain("An earlier import was interrupted");
  expect(again.stdout).toContain("all are equal");
  const closed = "exists (select from pg_db_role_setting where setconfig::text like '%read_only=on%')";
  await signalAt(closed, "SIGKILL", "--finish");
  const { stdout } = await cluster.run("import", "--abandon");
  expect(stdout).toContain("no longer replicates from the source");
  await expectAsBefore();
});

test("an --abandon that is killed while the copy is still read-only can be repeated", async () => {
  await cluster.sql("pg-1", "drop owned by app cascade", "app");
  await cluster.run(...follow());
  await withConnection(cluster.container("pg-1"), async (blocker) => {
    await blocker.query("begin; lock pg_db_role_setting in exclusive mode"); // blocks `alter database … reset`
    const waiting = async () => (await blocker.query("select from pg_locks where not granted")).rowCount;
    const abandoning = cluster.try("import", "--abandon");
    await expect.poll(waiting, { timeout: 60_000 }).toBe(1);
    cluster.kill();
    await abandoning;
    await expect.poll(waiting, { timeout: 60_000 }).toBe(0);
  });
  await cluster.run("import", "--abandon");
  const inserted = await query(await cluster.connectionString(), "insert into ranks values (7) returning id");
  expect(inserted).toEqual([{ id: 7 }]);
  await expectAsBefore();
});
