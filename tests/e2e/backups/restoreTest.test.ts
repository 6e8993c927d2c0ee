import { basename } from "node:path";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { paths } from "../../../src/model/paths.ts";
import { repository } from "../../support/backups.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** A backup counts once it has been restored: damage is found, and an intact backup passes. */

describe("one cluster", () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await startCluster("async", two);
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  test("ten random damages to a repository: the restore test finds each", async () => {
    await cluster.sql(
      await cluster.primary(),
      "create table t as select g, md5(g::text) from generate_series(1, 200000) g",
      "app",
    );
    await cluster.run("backup", "--full");
    // Leaves out the files that pgBackRest keeps twice, and the WAL that no recovery reads.
    const [info] = JSON.parse(await cluster.shell("backup", "pgbackrest info --output=json"));
    const wal = "-name '*[0-9A-F]-*.zst'";
    const list = `cd ${repository}; find backup archive -type f \\( -path '*/bundle/*' -o ${wal} \\)`;
    const all = (await cluster.shell("backup", list)).trim().split("\n").toSorted();
    const files = all.filter((file) => file.startsWith("backup") || basename(file) >= info.backup[0].archive.start);
    const missed: string[] = [];
    const choices = fc.sample(fc.noBias(fc.tuple(fc.nat(), fc.nat())), { seed: 1, numRuns: 10 });
    for (const [damage, [which, where]] of choices.entries()) {
      const file = files[which % files.length]!;
      const path = `${repository}/${file}`;
      const size = Number(await cluster.shell("backup", `cp -p ${path} /tmp/kept; stat -c %s ${path}`));
      const offset = where % size;
      const [kind, script] = [
        ["a byte changed", `printf '\\x5a\\xa5' | dd of=${path} bs=1 seek=${offset} conv=notrunc status=none`],
        ["truncated", `truncate -s ${offset} ${path}`],
        ["deleted", `rm ${path}`],
      ][damage % 3] as [string, string];
      await cluster.shell("backup", script);
      const { exitCode } = await cluster.try("backup", "--only-prove");
      if (exitCode !== 1) missed.push(`${file}: ${kind} at ${offset} of ${size}`);
      await cluster.shell("backup", `cp -p /tmp/kept ${path}`);
    }
    expect(missed).toEqual([]);
    await cluster.run("backup", "--only-prove");
  });

  test("a WAL file that is archived ahead of earlier ones during the restore test is not recorded as damage", async () => {
    const newest = (await cluster.shell("backup", `ls -d ${repository}/archive/*/*/*/*-*.zst | tail -1`)).trim();
    const ahead = newest.replace(/[0-9A-F]{2}(-[0-9a-f]+\.zst)$/, "F0$1");
    await cluster.shell("backup", `cp ${newest} ${ahead}`);
    const { exitCode, stderr } = await cluster.try("backup", "--only-prove");
    await cluster.shell("backup", `rm ${ahead}`);
    expect(exitCode, stderr).toBe(0);
    expect(await readBackups(cluster.plan)).toMatchObject([{ damage: [], restorableSince: expect.any(Number) }]);
  });

  test("a database with a restricted CONNECT privilege has its rows compared as well", async () => {
    const primary = await cluster.primary();
    await cluster.sql(primary, 'create database "Shop 1"');
    await cluster.sql(primary, 'revoke connect on database "Shop 1" from public');
    await cluster.sql(primary, "create table t as select g, md5(g::text) from generate_series(1, 300000) g", "Shop 1");
    await cluster.up();
    await cluster.run("backup");
    const [scope] = await readBackups(cluster.plan);
    expect(scope!.backups.at(-1)!.proof!.rows).toBe(300_000);
  });

  test("the restore test passes despite locks, settings that are meant for clients, and tablespaces", async () => {
    cluster.configure({ parameters: { max_prepared_transactions: 5 } });
    await cluster.up();
    const primary = await cluster.primary();
    for (const { name } of two.nodes) await cluster.shell(name, "mkdir /var/lib/postgresql/fast");
    await cluster.sql(primary, "create tablespace fast location '/var/lib/postgresql/fast'");
    await cluster.sql(primary, 'create database "a=b"');
    const statements = [
      "create table forgotten (id int); create table elsewhere (id int) tablespace fast",
      "begin; alter table forgotten add other int; prepare transaction 'it''s'",
      "create function refuse() returns event_trigger language plpgsql as $$ begin raise 'no'; end $$",
      "create event trigger refuse on ddl_command_start execute function refuse()",
      'alter database "a=b" set default_transaction_read_only = on',
      `alter database "a=b" set statement_timeout = '5ms'`,
    ];
    for (const statement of statements) await cluster.sql(primary, statement, "a=b");
    await cluster.run("backup");
    await cluster.run("restore", "--in-place", "--yes");
    expect(await cluster.sql("pg-1", "select from elsewhere", "a=b")).toEqual([]);
  });

  test("a backup that has passed its restore test no longer counts as tested once it is damaged", async () => {
    await cluster.shell(
      "backup",
      `for file in $(find ${repository}/backup -path '*/bundle/*'); do dd if=/dev/urandom of=$file bs=1 seek=100 count=8 conv=notrunc status=none; done`,
    );
    expect((await cluster.try("backup", "--only-prove")).exitCode).toBe(1);
    const { exitCode, stdout } = await cluster.try("backups");
    expect([exitCode, stdout]).toEqual([1, expect.stringContaining("The recovery window is uncertain")]);
    await cluster.run("backup", "--full");
    await cluster.run("backups");
  });

  test("WAL files are missing after the newest backup: a new backup starts automatically, and the recovery window begins with it", async () => {
    await cluster.run("backup");
    const primary = await cluster.primary();
    for (let file = 0; file < 4; file++)
      await cluster.sql(primary, "select pg_logical_emit_message(true, '', ''); select pg_switch_wal()");
    await cluster.shell("backup", `backup flush ${cluster.name}`);
    const [before] = await readBackups(cluster.plan);
    const files = `ls -d ${repository}/archive/*/*/*/*-*.zst | tail -4`;
    await cluster.shell("backup", `rm $(${files} | head -1); touch -d '2 minutes ago' $(${files})`);
    const readOnceTested = async () => {
      const [now] = await readBackups(cluster.plan);
      return now!.backups.length > before!.backups.length && now!.backups.at(-1)!.proof ? now : undefined;
    };
    const now = await until(readOnceTested, { timeout: 120_000, onTimeout: () => new Error("no new backup") });
    expect(now.restorableSince).toBe(now.backups.at(-1)!.endedAt);
  });
});

test("the timeouts for clients do not apply to a backup", async () => {
  const parameters = { idle_session_timeout: "1s", statement_timeout: "1s", transaction_timeout: "1s" };
  await using cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], parameters });
  await cluster.sql("pg-1", "create table orders as select generate_series(1, 100000) as id", "app");
  const { exitCode, stderr } = await cluster.try("backup", "--full");
  expect(exitCode, stderr).toBe(0);
  // Standbys keep a session open as this role, to synchronize slots.
  const limit = `psql -XAt 'dbname=postgres user=replicator host=pg-1.cluster.internal sslcert=${paths.certificate} sslkey=${paths.certificate}' -c 'show idle_session_timeout'`;
  expect((await cluster.shell("pg-1", limit)).trim()).toBe("0");
});
