import { chownSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";

/** Restores with other passwords or on a new machine, and what a database's owner can do to a backup. */

const onPrimary = async (statement: string) => cluster.sql(await cluster.primary(), statement, "app");

const now = async () => {
  const [row] = await onPrimary("select clock_timestamp()::text as now, pg_sleep(1)");
  return (row as { now: string }).now;
};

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

test("no code of a database's owner runs as a superuser, neither in a restore test nor in `verify`", async () => {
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

test("after a restore to before a rotation, the current passwords apply from the start, and `up` has none to set", async () => {
  await cluster.run("backup");
  const [oldUrl, then] = [await cluster.connectionString(), await now()];
  await cluster.run("rotate", "--passwords");
  const verifier = "select rolpassword from pg_authid where rolname = 'app'";
  const current = await onPrimary(verifier);
  const { stdout, stderr } = await cluster.run("restore", "--in-place", "--yes", "--to", then);
  expect(stdout + stderr).not.toContain("password of");
  expect(await onPrimary(verifier)).toEqual(current);
  await expect(query(oldUrl, "select")).rejects.toThrow("password authentication failed");
});

test("an index that another version of a library has sorted is reported as a fault of the live database, with its remedy", async () => {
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

test("on a new machine, `up` refuses an empty database, and a restore reaches a target time after the last commit", async () => {
  await cluster.run("backup");
  await onPrimary("create table idle as select generate_series(1, 1000) id");
  await onPrimary("vacuum (analyze)");
  const closing = await now();
  await cluster.run("destroy", "--yes", "--delete-data");
  const refused = await cluster.try("up", "--yes");
  expect([refused.exitCode, refused.stdout + refused.stderr]).toEqual([
    1,
    expect.stringMatching(/There is no data of .*, but the repository has backups.*--in-place/),
  ]);
  const { stderr } = await cluster.run("restore", "--in-place", "--yes", "--to", closing);
  expect(stderr).not.toMatch(/previous data/); // there was none
  expect(await onPrimary("select from idle")).toHaveLength(1000);
});

test("a machine without the stack's state takes over a recently used repository only with --take-over", async () => {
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
