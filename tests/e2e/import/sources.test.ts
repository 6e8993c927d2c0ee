import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Status } from "../../../src/health/status.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { runCommand } from "../../../src/util/subprocess.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";
import { type SourceServer, sourcePassword, startSourceServer } from "../../support/sourceServer.ts";
import { until } from "../../support/until.ts";

let cluster: TestCluster;
let oldServer: SourceServer;
const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-import-"));

beforeAll(async () => {
  cluster = await startCluster("quorum", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    synchronous: { number: 1, dataDurability: "preferred" },
  });
  oldServer = await startSourceServer(cluster, "-c", "wal_level=logical");
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true });
});

/** Runs `sql` as the application, in a database that `--into` has named. */
const queryIn = async (database: string, sql: string): Promise<unknown[]> =>
  query((await cluster.connectionString()).replace("/app?", `/${database}?`), sql);

/** Enables TLS on the source, and returns a URL that verifies the source's certificate and host name. */
async function enableTls({ container, address }: SourceServer): Promise<string> {
  const createCertificate = `cd "$PGDATA" && openssl req -new -x509 -nodes -days 2 -subj /CN=former -addext subjectAltName=IP:127.0.0.1 -out server.crt -keyout server.key 2> /dev/null
    chown 999:999 server.*; chmod 600 server.key; cat server.crt`;
  const ca = join(folder, "former ca.crt");
  writeFileSync(ca, await container.run(["sh", "-c", createCertificate]));
  await container.run(["psql", "-qU", "shop", "-c", "alter system set ssl = on", "-c", "select pg_reload_conf()"]);
  return `${address}?sslmode=verify-full&sslrootcert=${encodeURIComponent(ca)}`;
}

const everything = { tables: 8, rows: 71_512, differences: [] };

test("the objects of a realistic database are imported, and owned by the application", async () => {
  const client = await oldServer.connect();
  await client.query("select lo_from_bytea(0, convert_to(repeat('x', 3000000), 'UTF8'))");
  const { stdout, stderr } = await cluster.run("import", "--from", oldServer.address, "--into", "once", "--json");
  expect(JSON.parse(stdout)).toMatchObject({ ...everything, largeObjects: 1 });
  expect(stderr).toContain("event trigger note_ddl, publication old_one");
  expect(stderr).not.toContain("p@ss");
  const analyzed = "select count(*)::int n from pg_stats where tablename = 'measures'";
  expect(await queryIn("once", analyzed)).toEqual([{ n: 2 }]);
  // As the application: identity and generated columns, sequences, triggers, policies, views.
  expect(await queryIn("once", "insert into customers (name) values ('new') returning id, upper_name")).toEqual([
    { id: 20_001, upper_name: "NEW" },
  ]);
  expect(await queryIn("once", "select nextval('invoice_number')::int n")).toEqual([{ n: 1002 }]);
  expect(await queryIn("once", "select count(*)::int n from totals")).toEqual([{ n: 20_000 }]);
  expect(await queryIn("once", "select length(lo_get(oid)) n from pg_largeobject_metadata")).toEqual([
    { n: 3_000_000 },
  ]);
  expect(await queryIn("once", `drop table "Sales Dept"."Order Lines" cascade`)).toEqual([]);
  await client.query("select lo_unlink(oid) from pg_largeobject_metadata");

  const again = await cluster.try("import", "--from", oldServer.address, "--into", "once");
  expect(again).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/is not empty: it has [\s\S]*--into NAME/),
  });
  await client.query("create extension adminpack");
  const lacking = await cluster.try("import", "--from", oldServer.address, "--into", "lacking");
  expect(lacking).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/adminpack[\s\S]*extensions: \[adminpack\]/),
  });
  await client.query("drop extension adminpack");
  const unreplicable = await cluster.try("import", "--from", oldServer.address, "--into", "followed", "--follow");
  expect(unreplicable).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining("alter table public.events replica identity full;"),
  });
  await client.end();
});

test("settings, privileges and other objects are imported, or reported as differences", async () => {
  const everything = readFileSync(join(import.meta.dirname, "../../support/sourcePostgres/everything.sql"));
  await oldServer.container.run(["psql", "-XqU", "shop", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null"], `${everything}`);
  const from = ["--from", oldServer.address.replace(/shop$/, "estate"), "--into", "estate"];
  const refused = await cluster.try("import", ...from);
  const [allow] = /npm run psql .*grant usage on foreign data wrapper .*/.exec(refused.stderr) ?? [refused.stderr];
  await cluster.paste(allow);
  const { stdout, stderr } = await cluster.run("import", ...from, "--json");
  expect(stderr).toContain("ROW-LEVEL SECURITY DOES NOT APPLY TO app: the policies of public.invoices");
  const { differences, others } = JSON.parse(stdout);
  expect(differences).toEqual([]);
  expect(others).toEqual([
    expect.stringContaining("ROW-LEVEL SECURITY DOES NOT APPLY TO app"),
    expect.stringContaining("the target has the locale C.UTF-8, the source has en_US.utf8"),
    "These SECURITY DEFINER functions now run as app, not as their owner on the source: erp.powers() (shop).",
    "Not copied, because they would become active on the target: publication everybody, event trigger note_ddl.",
  ]);
  // Session defaults are kept, so names and times mean the same.
  const [session] = await queryIn(
    "estate",
    "select count(*)::int articles, current_setting('timezone') zone from articles",
  );
  expect(session).toEqual({ articles: 500, zone: "Europe/Berlin" });
  // The source's roles keep their privileges, and gain none.
  const as = (role: string, sql: string) =>
    withConnection(
      cluster.container("pg-1"),
      async (session) => {
        await session.query(`set role ${role}; set search_path = erp, public; set app.account = 1`);
        return (await session.query(sql)).rows;
      },
      "estate",
    );
  expect(await as("estate_web", "select count(distinct account)::int n from invoices")).toEqual([{ n: 1 }]);
  expect(await as("estate_clerk", "select id from public.invoices limit 0")).toEqual([]);
  await expect(as("estate_clerk", "select account from public.invoices")).rejects.toThrow(/permission denied/);
  await expect(as("estate_clerk", "select public.total_of(1)")).rejects.toThrow(/permission denied/);
});

test("an interrupted import leaves no partial copy, and can start over", async () => {
  const { exitCode, stderr } = await cluster.interrupt("Writing", "import", "--from", oldServer.address);
  expect([exitCode, stderr]).toEqual([130, expect.stringContaining("Run the same command to start over")]);
  expect(await queryIn("app", "select relname from pg_class where relnamespace = 'public'::regnamespace")).toEqual([]);
});

test("a database under write load is replicated until the cutover, and loses no row", async () => {
  const client = await oldServer.connect();
  await client.query(
    "alter table events replica identity full; create table ledger (id serial primary key, at timestamptz default now())",
  );
  const acknowledged: number[] = [];
  let refused = "";
  const write = async () => {
    const writer = await oldServer.connect();
    while (refused === "") {
      await writer.query("insert into ledger default values returning id").then(
        ({ rows }) => acknowledged.push(rows[0].id),
        (error) => {
          refused = error.message;
        },
      );
      await delay(5); // leaves processor time to the import
    }
    await writer.end().catch(() => {});
  };
  const writing = write();
  const copied = await cluster.run("import", "--from", await enableTls(oldServer), "--follow");
  expect(copied.stdout).toContain("all are equal");
  for (const node of ["pg-1", "pg-2"]) expect(await cluster.container(node).logs({})).not.toContain("p@ss");
  expect((await cluster.verify()).findings.filter(({ ok }) => !ok)).toEqual([]); // replication may run for weeks
  await expect(queryIn("app", "insert into ledger default values")).rejects.toThrow(/read-only/); // until the cutover
  await client.query(`update events set note = 'changed' where what like '%7'; delete from "Sales Dept"."Order Lines" where "Id" % 10 = 0;
    insert into customers (name) values ('late')`);
  await client.query("select lo_from_bytea(4711, 'never sent')");
  const unsent = await cluster.try("import", "--finish");
  expect(unsent).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("the source has 1, the target has 0") });
  await client.query("select lo_unlink(4711)"); // the refused cutover has terminated no session
  const finished = await cluster.run("import", "--finish", "--json");
  await writing;
  const result = JSON.parse(finished.stdout);
  expect(result).toMatchObject({ tables: 9, differences: [], late: 0, paused: expect.any(Number) });
  expect(refused).toMatch(/terminating connection|connection error|read-only/);
  const [{ ids }] = (await queryIn("app", "select array_agg(id) ids from ledger")) as [{ ids: number[] }];
  const imported = new Set(ids);
  expect(acknowledged.filter((id) => !imported.has(id))).toEqual([]);
  const [{ id }] = (await queryIn("app", "insert into ledger default values returning id")) as [{ id: number }];
  expect(id).toBeGreaterThan(Math.max(...acknowledged));

  // Rollback: the source has no slot left, and the printed command makes it writable again.
  const insert = async () => {
    const old = await oldServer.connect();
    try {
      await old.query("insert into ledger default values");
      return (await old.query("select slot_name from pg_replication_slots")).rows;
    } finally {
      await old.end();
    }
  };
  await expect(insert()).rejects.toThrow(/read-only/);
  const reopen = result.next.split("if you roll back: ")[1];
  const dockerArgs = ["run", "--rm", "--network", "host", "--env", "PGPASSWORD", oldServer.image, "sh", "-c", reopen];
  await runCommand("docker", dockerArgs, { env: { ...process.env, PGPASSWORD: sourcePassword } });
  expect(await insert()).toEqual([]);
});

test("an online migration whose replication has stalled is a fault, and --abandon clears the fault", async () => {
  const client = await oldServer.connect();
  await client.query("create database small");
  await client.end();
  const from = oldServer.address.replace(/shop$/, "small");
  const small = new pg.Client({ connectionString: from });
  await small.connect();
  await small.query("create table notes (id int primary key)");
  await cluster.run("import", "--from", from, "--into", "small", "--follow");
  await small.query("alter table notes add note text; insert into notes values (1, 'new')").finally(() => small.end());
  const fault = async () => {
    const { faults }: Status = JSON.parse((await cluster.try("status", "--json")).stdout);
    return faults.find(({ check }) => check === "import");
  };
  const finding = await until(fault, {
    timeout: 180_000,
    interval: 5000,
    onTimeout: () => new Error("`status` reports no import fault"),
  });
  expect(finding.remedy).toContain("--into small --abandon");
  await cluster.run("import", "--into", "small", "--abandon");
  expect(await fault()).toBeUndefined();
});

test("an online migration keeps its TLS files when the migration into another database ends", async () => {
  const client = await oldServer.connect();
  await client.query("create database twins");
  await client.end();
  await oldServer.container.run([
    "psql",
    "-qU",
    "shop",
    "-d",
    "twins",
    "-c",
    "create table notes (id int primary key)",
  ]);
  const from = (await enableTls(oldServer)).replace("/shop?", "/twins?");
  for (const database of ["one", "two"]) await cluster.run("import", "--from", from, "--into", database, "--follow");
  await cluster.run("import", "--into", "one", "--abandon");
  await oldServer.container.run(["psql", "-qU", "shop", "-d", "twins", "-c", "insert into notes values (1)"]);
  await cluster.run("import", "--into", "two", "--finish");
  expect(await queryIn("two", "select id from notes")).toEqual([{ id: 1 }]);
  for (const node of ["pg-1", "pg-2"])
    expect(await cluster.shell(node, "find /var/lib/postgresql -maxdepth 1 -name 'import.*'")).toBe("");
});

test("a plain dump and the volume of a stopped server are imported, and unusable ones are refused", async () => {
  const dump = async (options: string) => oldServer.container.run(["sh", "-c", `pg_dump -U shop ${options} shop`]);
  writeFileSync(join(folder, "plain.sql"), await dump("--clean"), { mode: 0o600 });
  const plain = await cluster.run("import", "--from", join(folder, "plain.sql"), "--into", "plain");
  expect(plain.stdout).toContain("all are equal");
  writeFileSync(join(folder, "cut.sql"), (await dump("")).split("\n").slice(0, 10_000).join("\n"));
  const cut = await cluster.try("import", "--from", join(folder, "cut.sql"), "--into", "cut");
  expect(cut).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("The dump is not complete") });
  const tables = Array.from({ length: 3500 }, (_, index) => `create table t${index} ();`);
  writeFileSync(join(folder, "many.sql"), tables.join("\n"));
  const many = await cluster.try("import", "--from", join(folder, "many.sql"), "--into", "many");
  expect(many).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("max_locks_per_transaction: 140 }") });
  const missing = await cluster.try("import", "--from", join(folder, "none"), "--into", "none");
  expect(missing).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("There is no dump") });

  const inUse = await cluster.try("import", "--from", `volume:${oldServer.volume}`, "--into", "volume");
  expect(inUse).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining(`docker stop ${oldServer.container.name}`),
  });
  await oldServer.container.run(["createdb", "-U", "shop", "another"]);
  await oldServer.container.run(["psql", "-qU", "shop", "-c", "create table notes ()", "another"]);
  await oldServer.container.handle.stop();
  const several = await cluster.try("import", "--from", `volume:${oldServer.volume}`, "--into", "volume");
  expect(several).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(/several databases: another.*Name one/) });
  const inVolume = (script: string) =>
    runCommand("docker", [
      "run",
      "--rm",
      `--volume=${oldServer.volume}:/data`,
      "--entrypoint=sh",
      oldServer.image,
      "-c",
      script,
    ]);
  // The layout of Bitnami's image: another owner, and no postgresql.conf.
  await inVolume("chown -R 1001:0 /data; mv /data/postgresql.conf /data/aside");
  const volume = await cluster.run("import", "--from", `volume:${oldServer.volume}/shop`, "--into", "volume");
  expect(volume.stdout).toContain("all are equal");
  await inVolume("chown -R 999:999 /data; mv /data/aside /data/postgresql.conf");
  await oldServer.container.handle.start();
});
