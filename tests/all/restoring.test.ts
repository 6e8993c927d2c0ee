import { chownSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Container } from "../../src/place/container.ts";
import { withConnection } from "../../src/place/sql.ts";
import { projectDir } from "../../src/toolchain/project.ts";
import { TestCluster } from "../integration/support/cluster.ts";
import { LogicalStack } from "../integration/support/logical.ts";
import { query } from "../integration/support/query.ts";

/** Back to moments that are hard to find, onto machines that are new, with databases whose owners have ideas of their own. */
let cluster: TestCluster;
let folder: string;
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "postgres-cluster-backups-"));
  chownSync(folder, 999, 999);
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  cluster = await TestCluster.create({ mode: "async", nodes, backups: { folder } });
  await cluster.start();
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true, force: true });
});

const onPrimary = async (statement: string) => cluster.sql(await cluster.primary(), statement, "app");

const now = async () => {
  const [row] = await onPrimary("select clock_timestamp()::text as now, pg_sleep(1)");
  return (row as { now: string }).now;
};

const inCopy = (name: string, statement: string) =>
  withConnection(new Container(`${name}-pg-1`), async (client) => (await client.query(statement)).rows, "app");

test("nothing of a database's owner runs as a superuser, neither in a backup's proof nor in `verify`", async () => {
  await onPrimary(`create table counted as select generate_series(1, 10000) id;
    create schema mine authorization app; set role app;
    create function mine.step(bigint) returns bigint language plpgsql as
      $$ begin raise exception 'run by %, superuser: %', current_user, current_setting('is_superuser'); end $$;
    create aggregate mine.count(*) (sfunc = mine.step, stype = bigint, initcond = '0');
    create function mine.same(name, text) returns bool language plpgsql as
      $$ begin raise exception 'run by %, superuser: %', current_user, current_setting('is_superuser'); end $$;
    create operator mine.= (function = mine.same, leftarg = name, rightarg = text);
    reset role; alter database app set search_path = mine, pg_catalog, public`);
  await cluster.run("backup");
  expect((await cluster.verify()).ok).toBe(true);
  await onPrimary("alter database app reset search_path; drop schema mine cascade");
});

test("after several promotions, that moment comes back; and what a dropped table took with it, as documented", async () => {
  await onPrimary(`set role app;
    create table customers (id bigint primary key, name text);
    create table orders (id int primary key, customer bigint references customers);
    create view totals as select name, count(*) from customers join orders on customer = customers.id group by name;
    insert into customers select n, 'c' || n from generate_series(1, 10) n;
    insert into orders select n, n from generate_series(1, 10) n`);
  await cluster.run("backup");
  for (const id of [11, 12]) {
    await onPrimary(`insert into customers values (${id}, 'later')`);
    await cluster.run("switchover");
  }
  await onPrimary("insert into customers values (13, 'later')");
  const moment = await now();
  await onPrimary("drop table customers cascade");
  await cluster.run("switchover");
  const copy = `${cluster.name}-copy`;
  const { stderr } = await cluster.run("restore", "--as", copy, "--to", moment);
  expect(stderr).toMatch(/back to \d{4}-\d\d-\d\d \d\d:\d\d.* \(.+\)/);
  expect(await inCopy(copy, "select count(*)::int as rows from public.customers")).toEqual([{ rows: 13 }]);

  const text = readFileSync(join(projectDir, "docs/restoring.md"), "utf8");
  const [, section = ""] = /^## One table$(.*?)^## /ms.exec(text) ?? [];
  const commands = [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(([, command]) => command).join("");
  const script = commands.replace("recovered-pg-1", `${copy}-pg-1`).replaceAll("quorum", cluster.name);
  await cluster.paste(`set -euo pipefail; ${script}`);
  expect(await onPrimary("select from totals")).toHaveLength(10);
  await expect(onPrimary("insert into orders values (11, 999)")).rejects.toThrow(/foreign key/);
});

test("a database comes back whose drop was the next commit", async () => {
  await onPrimary("create database quiet");
  await cluster.sql(await cluster.primary(), "create table kept as select 1 as id", "quiet");
  await cluster.run("backup");
  await onPrimary("analyze"); // or autovacuum might commit in between
  const moment = await now();
  await onPrimary("drop database quiet");
  const copy = `${cluster.name}-quiet`;
  await cluster.run("restore", "--as", copy, "--to", moment);
  const read = withConnection(new Container(`${copy}-pg-1`), (client) => client.query("table public.kept"), "quiet");
  expect((await read).rows).toEqual([{ id: 1 }]);
});

describe("from a backup that is older than a tablespace", () => {
  const volume = "/var/lib/postgresql";
  const count = "select count(*)::int as rows from public.quick";
  const make = async (rows: number) => {
    await cluster.shell(await cluster.primary(), `mkdir ${volume}/fast`);
    await onPrimary(`create tablespace fast location '${volume}/fast'`);
    await onPrimary(`create table quick tablespace fast as select generate_series(1, ${rows}) id`);
  };
  /** Of all former data on a node, with a server beside its own. */
  const kept = async () => {
    const look = `for data in ${volume}/before-*; do
      pg_ctl start -w -D $data -l /tmp/log -o "-c port=6432 -c listen_addresses= -c primary_conninfo= -c archive_mode=off" > /tmp/said
      psql -XAtp 6432 app -c "${count}" || true; pg_ctl stop -D $data > /tmp/said; done`;
    return (await cluster.shell(await cluster.primary(), look)).trim().split("\n");
  };
  let before: string;
  let after: string;

  test("a copy has what was in it", async () => {
    await cluster.run("backup", "--full");
    before = await now();
    await make(1000);
    after = await now();
    await onPrimary("delete from quick where id > 10; checkpoint");
    const copy = `${cluster.name}-spaces`;
    await cluster.run("restore", "--as", copy, "--to", after);
    expect(await inCopy(copy, count)).toEqual([{ rows: 1000 }]);
    await cluster.run("destroy", "--stack", copy, "--yes", "--delete-data");
  });

  test("back in place, to after and to before it: former data keeps its own, and backups go on", async () => {
    await cluster.run("restore", "--in-place", "--yes", "--to", after);
    expect(await onPrimary(count)).toEqual([{ rows: 1000 }]);
    await cluster.run("restore", "--in-place", "--yes", "--to", before);
    await make(5);
    expect(await kept()).toEqual(["10", "1000"]);
    await cluster.run("backup");
  });
});

test("back to before a rotation: the present passwords hold from the start, and `up` has none to set", async () => {
  await cluster.run("backup");
  const [former, then] = [await cluster.connectionString(), await now()];
  await cluster.run("rotate", "--passwords");
  const verifier = "select rolpassword from pg_authid where rolname = 'app'";
  const present = await onPrimary(verifier);
  const { stdout, stderr } = await cluster.run("restore", "--in-place", "--yes", "--to", then);
  expect(stdout + stderr).not.toContain("password of");
  expect(await onPrimary(verifier)).toEqual(present);
  await expect(query(former, "select")).rejects.toThrow("password authentication failed");
});

test("an index that another version of a library has sorted is called a fault of the live database, with its remedy", async () => {
  const collation = (name: string) => `update pg_index set indcollation = (select oid::text::oidvector from pg_collation
    where collname = '${name}') where indexrelid = 'names_name'::regclass`;
  await onPrimary(`create table names (name text collate "de-DE-x-icu");
    insert into names select unnest(array['Äpfel','Zebra','apfel','Birne','birne','Öl','zebra','a b','ab','a-c']);
    create index names_name on names (name)`);
  await onPrimary(collation("C"));
  await onPrimary("reindex index names_name");
  await onPrimary(collation("de-DE-x-icu"));
  await onPrimary("update pg_collation set collversion = '1.0' where collname = 'de-DE-x-icu'");
  const { exitCode, stderr } = await cluster.try("backup");
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/the live database has a fault.*names_name/s)]);
  const [, remedy = ""] = /On the primary, in app: (.+)/.exec(stderr) ?? [];
  for (const statement of remedy.split("; then ")) await onPrimary(statement);
  await cluster.run("backup", "--only-prove");
});

test("onto a new machine: the state at closing time, though nobody wrote after it", async () => {
  await cluster.run("backup");
  await onPrimary("create table idle as select generate_series(1, 1000) id");
  await onPrimary("vacuum (analyze)");
  const closing = await now();
  await cluster.run("destroy", "--yes", "--delete-data");
  const { stderr } = await cluster.run("restore", "--in-place", "--yes", "--to", closing);
  expect(stderr).not.toMatch(/former data/); // there was none
  expect(await onPrimary("select from idle")).toHaveLength(1000);
});

test("a machine that does not know the cluster refuses to go on with its backups, unless that is gone", async () => {
  await cluster.run("backup");
  await cluster.run("destroy", "--yes", "--delete-data");
  rmSync(join(cluster.directory, ".pulumi-state"), { recursive: true });
  for (const _attempt of [1, 2]) {
    const { exitCode, stderr } = await cluster.try("restore", "--in-place", "--yes");
    expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/--as NEW.*--in-place --take-over/s)]);
  }
  await cluster.run("restore", "--in-place", "--yes", "--take-over");
  expect(await onPrimary("select from idle")).toHaveLength(1000);
});

test("in mode logical, what a schema file sets off has its owner's rights, and finds his names", async () => {
  await using stack = await LogicalStack.start();
  await stack.onPublisher("alter database app set search_path = shop, public");
  stack.declare(
    "guests.sql",
    `create schema shop; create table guests (id int primary key); create table seen (who text);
     create function note() returns trigger language plpgsql as $$ begin
       begin execute 'reset role'; exception when others then null; end;
       insert into shop.seen values (current_user); return null; end $$;
     create constraint trigger late after insert on guests deferrable initially deferred for each row execute function note();
     create trigger early before update on guests for each statement execute function note()`,
    { name: "guests", tables: ["shop.guests"] },
  );
  stack.declare("rows.sql", "insert into guests values (1)");
  await stack.cluster.up();
  expect(await stack.onPublisher("select who from shop.seen")).toEqual([{ who: "app" }]);
  expect(await stack.onSubscriber("select id from shop.guests")).toEqual([{ id: 1 }]);
  expect(await stack.faults()).toEqual([]);
});
