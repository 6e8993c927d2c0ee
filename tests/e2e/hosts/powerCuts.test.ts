import { afterAll, beforeAll, expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { other, two } from "../../support/nodes.ts";

/** The whole cluster is on one host, so no other disk has what a power cut discards. The commands die with the host. */
let host: ClusterOnHosts;
let cluster: TestCluster;
let acknowledged = 0;

beforeAll(async () => {
  host = await ClusterOnHosts.startSingle({ ...two, baseBackup: { maxRate: "8MB" } });
  cluster = host.cluster;
});
afterAll(() => host?.[Symbol.asyncDispose]());

const onPrimary = async (sql: string) => cluster.sql(await cluster.primary(), sql, "app");

async function write(): Promise<void> {
  await onPrimary(`create table if not exists rows (id int); insert into rows values (${acknowledged + 1})`);
  acknowledged++;
}

function cut(): void {
  host.hosts.kill(1);
  cluster.kill();
}

/** Without any command, all nodes replicate again, and a client finds every row. */
async function expectRecovery(): Promise<void> {
  await host.hosts.boot(1);
  await host.awaitReplication();
  const count = async () => (await cluster.try("psql", "--", "-Atc", "select count(*) from rows")).stdout.trim();
  await onPrimary("grant select on rows to public");
  await expect.poll(count, { timeout: 60_000 }).toBe(`${acknowledged}`);
}

async function cutAndExpectHealth(): Promise<void> {
  await write();
  cut();
  await expectRecovery();
  await expect.poll(async () => (await cluster.try("status")).stdout, { timeout: 180_000 }).toContain(": healthy");
}

test("a power cut right after the first `up` loses a file that was not synced, and nothing of the cluster", async () => {
  await write();
  await cluster.shell("pg-1", `cd ${paths.dataVolume}; echo kept > a; sync a .; echo lost > b`);
  cut();
  await expectRecovery();
  expect(await cluster.shell("pg-1", `cd ${paths.dataVolume}; touch b; cat a b`)).toBe("kept\n");
});

test("the files that Patroni and PostgreSQL rewrite without a sync may be empty afterwards", async () => {
  await write();
  const files = "postgresql.conf pg_hba.conf pg_ident.conf postmaster.opts postmaster.pid *.backup";
  for (const node of ["pg-1", "pg-2"])
    await cluster.shell(node, `cd ${paths.data}; truncate -cs 0 ${files}; sync -f .`);
  cut();
  await expectRecovery();
});

/** Cuts the power as soon as a file in the config volume has changed. */
async function cutWhenWritten(file: string, verb: string, ...options: readonly string[]): Promise<void> {
  const path = `${paths.config}/${file}`;
  const changed = cluster.shell("proxy", `cp ${path} /tmp/old; while cmp -s ${path} /tmp/old; do sleep 0.02; done`);
  await Promise.all([changed.then(cut), cluster.try(verb, ...options)]);
}

test("the cluster returns with every row after a power cut during and right after `up`", async () => {
  cluster.configure({ maxLag: "1min", resources: { shmSize: "200MB" } });
  await cutWhenWritten("patroni.yml", "up", "--yes");
  await expectRecovery();
  await cluster.disturb("pg-1: replica, streaming", cut, "up", "--yes");
  await expectRecovery();
  await cluster.up();
  await cutAndExpectHealth();
});

test("the same for `rotate`", async () => {
  await cutWhenWritten("tls/node.pem", "rotate", "--certificates");
  await expectRecovery();
  await cluster.run("rotate", "--certificates");
  await cutAndExpectHealth();
});

test("the same for a clone", async () => {
  for (const file of ["data.new/base", "data/PG_VERSION"]) {
    await write();
    const standby = other(await cluster.primary());
    await cluster.shell(standby, `patronictl reinit --force ${cluster.name} ${standby}`);
    await cluster.shell(
      standby,
      `cd ${paths.dataVolume}; for each in data.new ${file}; do until [ -e $each ]; do sleep 0.02; done; done`,
    );
    cut();
    await expectRecovery();
  }
});

test("the same for a backup, which can then be restored", async () => {
  // A small backup may end before it prints any progress, so pgBackRest is frozen when the backup's folder appears.
  const newest = `ls -d ${paths.repositoryFolder}/backup/*/*F | tail -1`;
  const frozen = cluster.shell(
    "backup",
    `old=$(${newest}); while [ "$(${newest})" = "$old" ]; do sleep 0.02; done
    pkill -STOP -x pgbackrest && ls -a "$(${newest})"`,
  );
  const [files] = await Promise.all([frozen.finally(cut), cluster.try("backup", "--full")]);
  expect(files.split("\n")).not.toContain("backup.manifest"); // written when a backup is complete
  await expectRecovery();
  await cluster.run("backup", "--full");
  await cutAndExpectHealth();
  await cluster.run("backup", "--only-prove");
});

test("the same for a restore", async () => {
  await onPrimary("select pg_create_restore_point('before')");
  await write();
  const restore = ["restore", "--in-place", "--yes", "--to", "before"] as const;
  await cluster.disturb("restoring the files", cut, ...restore);
  await expectRecovery();
  await cluster.run(...restore);
  acknowledged--;
  await cutAndExpectHealth();
});
