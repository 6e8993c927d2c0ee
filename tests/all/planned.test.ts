import { spawnSync } from "node:child_process";
import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import pg from "pg";
import { expect, test } from "vitest";
import { addressOf, paths } from "../../src/core/paths.ts";
import { Container } from "../../src/place/container.ts";
import { connect } from "../../src/place/sql.ts";
import { until } from "../../src/place/until.ts";
import { startCluster, type TestCluster } from "../integration/support/cluster.ts";
import { edit } from "../integration/support/edit.ts";

/** Planned changes keep everything, or say before what they would not keep; and what is printed as advice works. */

const other = (node: string) => (node === "pg-1" ? "pg-2" : "pg-1");

/** Runs what follows these words in a report, as a user would paste it. */
function follow(cluster: TestCluster, report: string, words: string): Promise<string> {
  const [, command] = new RegExp(`${words}((?:docker exec|npm run psql) .*?)(?:; |$)`, "m").exec(report) ?? [];
  expect(command, report).toBeDefined();
  return cluster.paste(command!);
}

/** SQLSTATE too_many_connections. */
const tooManyConnections = "53300";

/** Also those that others, such as a backup, give back meanwhile. */
async function takeAllConnections(cluster: TestCluster): Promise<AsyncDisposable> {
  const connectionString = await cluster.connectionString();
  const clients: pg.Client[] = [];
  const ended = new AbortController();
  const full = Promise.withResolvers<void>();
  const take = async () => {
    while (!ended.signal.aborted) {
      const client = new pg.Client({ connectionString });
      client.on("error", () => {});
      try {
        await client.connect();
        clients.push(client);
      } catch (error) {
        if ((error as pg.DatabaseError).code !== tooManyConnections) continue; // a busy server may refuse for another reason
        full.resolve();
        await delay(50);
      }
    }
  };
  const taking = take();
  await full.promise;
  return {
    [Symbol.asyncDispose]: async () => {
      ended.abort();
      await taking;
      await Promise.all(clients.map((client) => client.end()));
    },
  };
}

test("another node leads, and nothing is lost without a word", async () => {
  // Below, a standby stands still for a while, and must not count as one that lags: a backup would begin a new WAL file.
  const parameters = { wal_sender_timeout: "5min" };
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  await using cluster = await startCluster("async", { nodes, parameters, backups: { enabled: false } });
  const first = await cluster.primary();
  await cluster.sql(first, "create unlogged table import as select generate_series(1, 1000) as id", "app");
  await cluster.sql(first, "select pg_create_logical_replication_slot('cdc', 'test_decoding')", "app");
  const refused = await cluster.try("switchover");
  expect(refused.exitCode).toBe(1);
  expect(refused.stderr).toContain("public.import");
  await follow(cluster, refused.stderr, "emptied .*\n.*To keep them: ");
  await follow(cluster, refused.stderr, "miss changes.*\n.*while nobody reads from them, ");
  await cluster.sql(first, "create table orders as select 1 as id", "app");
  // Its reader goes on, and PostgreSQL copies the slot.
  const read = "select data from pg_logical_slot_get_changes('cdc', null, null)";
  expect(JSON.stringify(await cluster.sql(first, read, "app"))).toContain("orders");
  const copied = async () => {
    await cluster.sql(first, "checkpoint");
    await cluster.sql(first, read, "app");
    const copy = "select from pg_replication_slots where slot_name = 'cdc' and synced and not temporary";
    return (await cluster.sql(other(first), copy)).length > 0 || undefined;
  };
  await until(copied, { timeout: 120_000, interval: 2_000, onTimeout: () => new Error("the slot is not copied") });
  await cluster.sql(first, "insert into orders values (2)", "app");

  // The former leader can't stop before all its processes have, which takes longer than Patroni waits.
  const [slow] = await cluster.sql<{ pid: number }>(
    first,
    "select pid from pg_stat_activity where backend_type = 'autovacuum launcher'",
  );
  await cluster.shell(first, `kill -STOP ${slow!.pid}`);
  const switched = cluster.try("switchover");
  const demoted = async () => /demoting myself/.test(await cluster.container(first).logTail(20)) || undefined;
  const ended = switched.then(({ stdout, stderr }) => {
    throw new Error(`it ended before: ${stdout}${stderr}`);
  });
  const onTimeout = async () => new Error(`it does not hand over:\n${await cluster.container(first).logTail(60)}`);
  await Promise.race([until(demoted, { timeout: 150_000, onTimeout }), ended]);
  ended.catch(() => {});
  await cluster.shell(first, `sleep 30; kill -CONT ${slow!.pid}`);
  expect((await switched).stderr).toContain(`${first} has not stopped yet`);
  expect((await switched).exitCode, (await switched).stderr).toBe(0);
  expect(await cluster.primary()).toBe(other(first));
  expect(await cluster.sql(other(first), "select count(*)::int as rows from import", "app")).toEqual([{ rows: 1000 }]);
  expect(JSON.stringify(await cluster.sql(other(first), read, "app"))).toContain("id[integer]:2");
});

test("another node takes the lead while `up` makes a role", async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  await using cluster = await startCluster("async", { nodes, backups: { enabled: false } });
  const first = await cluster.primary();
  const holder = await connect(cluster.container(first));
  await holder.query("begin; lock pg_authid in share mode");
  cluster.configure({ roles: [{ name: "analyst" }] });
  const applied = cluster.up();
  const waits = async () => (await cluster.sql(first, "select from pg_locks where not granted"))[0];
  await until(waits, { timeout: 120_000, interval: 500, onTimeout: () => new Error("nobody makes the role") });
  await cluster.shell(first, "patronictl switchover --force");
  await applied;
  await holder.end();
  expect(await cluster.primary()).toBe(other(first));
  expect(await cluster.sql(other(first), "select from pg_roles where rolname = 'analyst'")).toHaveLength(1);
});

test("a leader leaves while the other node is replaced: clients do not wait for a new one's copy", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  const connectionString = await cluster.connectionString();
  const nodes = [{ name: other(await cluster.primary()) }, { name: "pg-3" }];
  cluster.configure({ nodes, resources: { shmSize: "300MB" }, baseBackup: { maxRate: "500kB" } });
  const up = cluster.up();
  const added = new Container(`${cluster.name}-pg-3`);
  const writes = async () => {
    if (!(await added.inspect())?.State.Running) return undefined;
    const client = new pg.Client({ connectionString, connectionTimeoutMillis: 2_000 }).on("error", () => {});
    return client.connect().then(
      () => client.end().then(() => true),
      () => undefined,
    );
  };
  await until(writes, { timeout: 300_000, interval: 500, onTimeout: () => new Error("no client gets in") });
  const { exitCode } = await added.exec(["test", "-e", `${paths.dataVolume}/clone.json`]);
  await up;
  expect(exitCode, "its copy had ended").toBe(1);
  await added.run(["test", "-e", `${paths.dataVolume}/clone.json`]);
});

test("an index whose build an edit cuts off is named before, and afterwards", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
  const connectionString = await cluster.connectionString();
  const [writer, migration] = [new pg.Client({ connectionString }), new pg.Client({ connectionString })];
  for (const client of [writer, migration]) await client.on("error", () => {}).connect();
  await writer.query("create table users (mail text)");
  await writer.query("begin; insert into users values ('a')");
  const cutOff = expect(migration.query("create unique index concurrently mails on users (mail)")).rejects.toThrow();
  const begun = async () => (await cluster.sql("pg-1", "select from pg_class where relname = 'mails'", "app"))[0];
  await until(begun, { timeout: 30_000, onTimeout: () => new Error("the build does not begin") });
  expect((await cluster.run("status")).stdout).not.toContain("invalid");

  await cluster.sql("pg-1", "alter system set shared_preload_libraries = 'pg_stat_statements,auto_explain'");
  await follow(cluster, (await cluster.try("preview")).stdout, "Take it back.*\n *");
  // What is in force already holds nothing up: the proof names it.
  await cluster.sql("pg-1", "alter system set work_mem = '16MB'");
  cluster.configure({ parameters: { max_connections: 120, work_mem: "32MB" } });
  expect((await cluster.run("preview")).stdout).toContain("On pg-1, this edit cuts off the build of an index");
  const { stdout, stderr } = await cluster.try("up", "--yes");
  await cutOff;
  await follow(cluster, `${stdout}${stderr}`, "set by ALTER SYSTEM: work_mem = 16MB\n.*then ");
  await follow(cluster, (await cluster.run("status")).stdout, "are invalid.*: public.mails\n.*What to do: ");
  expect((await cluster.run("status")).stdout).not.toContain("invalid");
});

test("a backup takes longer than clients may", async () => {
  const parameters = { idle_session_timeout: "1s", statement_timeout: "1s", transaction_timeout: "1s" };
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], parameters });
  await cluster.sql("pg-1", "create table orders as select generate_series(1, 100000) as id", "app");
  const { exitCode, stderr } = await cluster.try("backup", "--full");
  expect(exitCode, stderr).toBe(0);
  // As this role, standbys keep a session for their copies of slots.
  const limit = `psql -XAt 'dbname=postgres user=replicator host=pg-1.cluster.internal sslcert=${paths.certificate} sslkey=${paths.certificate}' -c 'show idle_session_timeout'`;
  expect((await cluster.shell("pg-1", limit)).trim()).toBe("0");
});

test("nobody gets an empty database in place of his data", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }] });
  await cluster.sql("pg-1", "create table orders as select 1 as id", "app");
  const rows = (database: string) => cluster.sql("pg-1", "select id from orders", database);

  cluster.configure({ database: "shop" });
  const said = await cluster.try("preview");
  expect(said.stdout, said.stderr).toMatch(/`up` refuses this edit\n\n.*cut off from their data/);
  const renamed = await cluster.try("up", "--yes");
  expect(renamed.exitCode).toBe(1);
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("cut off from their data");
  await follow(cluster, renamed.stderr, "need the new connection string:\n +");
  await cluster.up();
  expect(await rows("shop")).toEqual([{ id: 1 }]);
  cluster.configure({ database: "store", databases: [{ name: "shop" }] });
  await cluster.up();
  expect(await rows("shop")).toEqual([{ id: 1 }]);

  // Somebody has pruned the volumes after a `destroy`, which has kept them.
  await cluster.run("destroy", "--yes");
  await Promise.all(["pg-1-data", "backups"].map((name) => cluster.removeVolume(name)));
  expect((await cluster.try("preview")).stdout).toMatch(/its data volumes are gone\n\nThe data of pg-1 is gone/);
  expect((await cluster.try("up", "--yes")).stderr).toContain("The data of pg-1 is gone");
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("The data of pg-1 is gone");
  await cluster.run("destroy", "--delete-data", "--yes");
  await cluster.up();
});

test("what is wrong has its cause in the report, and advice that works", async () => {
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  // A standby must never run with less than its primary, though one of these limits goes up and the other one down.
  const limits = { max_connections: 60, max_worker_processes: 16 };
  cluster.configure({ parameters: limits });
  expect((await cluster.run("preview")).stdout).toContain("two restarts of 2 nodes");
  expect(await edit(cluster, {})).toMatchObject({ lost: [], unexpected: [] });
  for (const { name } of cluster.plan.nodes) {
    expect(await cluster.container(name).logTail(10_000)).not.toContain("insufficient parameter settings");
    for (const [limit, value] of Object.entries(limits)) {
      expect(await cluster.sql(name, `show ${limit}`)).toEqual([{ [limit]: `${value}` }]);
    }
  }

  const first = await cluster.primary();
  {
    await using _all = await takeAllConnections(cluster);
    const { stdout } = await cluster.try("status");
    expect(stdout).toMatch(/all connections are taken \(max_connections = 60\): \d+ of app in app/);
    expect(stdout).toMatch(/primary +running/);
  }

  // An index that a library of another version has sorted.
  const collation = "(select oid::text::oidvector from pg_collation where collname = '%')";
  for (const statement of [
    `create table names as select unnest(array['Äpfel', 'Zebra', 'apfel', 'zebra', 'Öl']) collate "de-DE-x-icu" as name`,
    "create index names_name on names (name)",
    `update pg_index set indcollation = ${collation.replace("%", "C")} where indexrelid = 'names_name'::regclass`,
    "reindex index names_name",
    `update pg_index set indcollation = ${collation.replace("%", "de-DE-x-icu")} where indexrelid = 'names_name'::regclass`,
    "update pg_collation set collversion = '1.0' where collname = 'de-DE-x-icu'",
  ]) {
    await cluster.sql(first, statement, "app");
  }
  const { stdout } = await cluster.try("status");
  expect(stdout).toContain("public.names_name");
  await follow(cluster, stdout, "FAIL collation: .*\n.*What to do: ");
  expect((await cluster.try("status")).stdout).not.toContain("collation");

  // Rows that only a dead primary had.
  const network = new Docker().getNetwork(cluster.name);
  const behind = cluster.container(other(first)).name;
  await network.disconnect({ Container: behind });
  await cluster.sql(first, "create table aside as select generate_series(1, 500) as id", "app");
  await cluster.container(first).handle.kill();
  await network.connect({ Container: behind, EndpointConfig: { Aliases: [addressOf(other(first))] } });
  const leads = async () => (await cluster.primary().catch(() => first)) !== first || undefined;
  await until(leads, { timeout: 90_000, interval: 250, onTimeout: () => new Error("nobody leads") });
  await cluster.container(first).handle.start();
  const advice = async () => /to look at them: `(docker exec [^`]*)`/.exec((await cluster.try("status")).stdout)?.[1];
  const look = await until(advice, { timeout: 120_000, onTimeout: () => new Error("no rows were kept") });
  const shown = spawnSync("bash", ["-c", look.replace("-it", "-i")], {
    encoding: "utf8",
    input: "select count(*) from aside",
  });
  expect(shown.stdout).toMatch(/^ +500$/m);
});
