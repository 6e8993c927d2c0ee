import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { etcdctl } from "../../../src/cluster/etcdMembers.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { fillWalSocket, soon } from "../../support/nodes.ts";

/** A process that hangs holds up neither a failover nor a switchover. */

let primary: string;
let first: string;
let second: string;
const handle = (name: string) => cluster.container(name).handle;

const has = async (node: string, rows: string) => (await cluster.sql(node, `select from ${rows}`)).length > 0;

const isPrimary = (node: string) => has(node, "pg_is_in_recovery() standby where not standby");

/** For a node that may still be starting. */
const hasBecomePrimary = (node: string) => isPrimary(node).catch(() => false);

const commit = (node: string) => cluster.sql(node, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");

/** Stops a standby's WAL receiver, and creates a table on the other nodes. Returns a function that resumes the receiver. */
async function commitWithout(standby: string, table: string): Promise<() => Promise<unknown>> {
  const [receiver] = await cluster.sql(standby, "select pid from pg_stat_wal_receiver");
  await cluster.shell(standby, `kill -STOP ${receiver!.pid}`);
  await cluster.sql(primary, fillWalSocket);
  await cluster.sql(primary, `create table ${table} ()`);
  return () => cluster.shell(standby, `kill -CONT ${receiver!.pid}`);
}

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum", { parameters: { max_slot_wal_keep_size: "128MB" } });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());
beforeEach(async () => {
  await cluster.up();
  primary = await cluster.primary();
  [first, second] = cluster.plan.nodes.map(({ name }) => name).filter((name) => name !== primary) as [string, string];
});

test("a standby that replays nothing is neither backed up nor promoted", async () => {
  const [startup] = await cluster.sql(first, "select pid from pg_stat_activity where backend_type = 'startup'");
  await cluster.shell(first, `kill -STOP ${startup!.pid}`);
  try {
    expect((await cluster.run("backup")).stderr).toContain("from the primary instead");
    const { stderr } = await cluster.try("switchover", "--to", first);
    expect([stderr, await cluster.primary()]).toEqual([expect.stringContaining("replay has not advanced"), primary]);
  } finally {
    await cluster.shell(first, `kill -CONT ${startup!.pid}`);
  }
});

test("a standby that lags is not elected when the other standby has failed a moment before the primary", async () => {
  const resume = await commitWithout(second, "acknowledged");
  await handle(first).kill();
  await delay(5_000); // nothing must change meanwhile; Patroni's loop runs every second
  await handle(primary).kill();
  await resume();
  await handle(first).start();
  await soon("a standby is promoted", async () => (await hasBecomePrimary(first)) || hasBecomePrimary(second));
  expect(await isPrimary(second)).toBe(false);
  expect(await has(first, "pg_class where relname = 'acknowledged'")).toBe(true);
});

test("a switchover's candidate that lacks commits is not promoted when the primary dies, and the other standby is", async () => {
  // The date keeps the request pending, as any request is while the primary drains its clients.
  const request = JSON.stringify({ leader: primary, member: second, scheduled_at: "2999-01-01T00:00:00Z" });
  await cluster.container("arbiter").run([...etcdctl, "put", `/service/${cluster.name}/failover`, request]);
  const resume = await commitWithout(second, "before_switchover");
  await handle(primary).kill();
  await resume();
  await soon("a standby is promoted", async () => (await isPrimary(first)) || isPrimary(second));
  const promoted = (await isPrimary(first)) ? first : second;
  expect([promoted, await has(promoted, "pg_class where relname = 'before_switchover'")]).toEqual([first, true]);
});

test("a switchover waits neither for a CDC client that confirms nothing nor for a frozen standby", async () => {
  const cdcClient = `import psycopg2, psycopg2.extras as extras
stream = psycopg2.connect("dbname=app", connection_factory=extras.LogicalReplicationConnection).cursor()
stream.execute("CREATE_REPLICATION_SLOT idle TEMPORARY LOGICAL test_decoding")
stream.start_replication("idle")
stream.send_feedback(flush_lsn=1, force=True)
stream.consume_stream(lambda _: None)`;
  const reads = cluster.container(primary).exec(["timeout", "120", "python3", "-c", cdcClient]);
  await soon("the CDC client streams", () =>
    has(primary, "pg_stat_replication where usename = 'postgres' and flush_lsn is not null"),
  );
  await commit(primary);
  await handle(first).pause();
  await cluster.sql(primary, fillWalSocket);
  const since = Date.now() / 1000;
  expect((await cluster.run("switchover", "--to", second)).stderr).toContain(`${first} accepts no WAL`);
  await commit(second);
  // The shutdown did not have to wait until wal_sender_timeout ended a connection.
  const log = await cluster.container(primary).logSince(since);
  expect(log).toContain("received fast shutdown request");
  expect(log).not.toContain("replication timeout");
  expect((await reads).exitCode).toBe(1);
});

test("another node takes over from a primary whose postmaster hangs", async () => {
  await cluster.shell(primary, "kill -STOP $(head -1 /var/lib/postgresql/data/postmaster.pid)");
  await soon("a standby is promoted", async () => (await isPrimary(first)) || isPrimary(second));
});

test("a process that outlives its postmaster keeps no server from starting", async () => {
  await cluster.shell(
    primary,
    "pkill -STOP -f '^postgres: .*: background writer'; kill -9 $(head -1 /var/lib/postgresql/data/postmaster.pid)",
  );
  await soon("the old primary runs as a standby", () => has(primary, "pg_stat_wal_receiver").catch(() => false));
});

test("maintenance mode keeps no server from starting: neither for an edit, nor after a power cut", async () => {
  await cluster.shell(primary, "patronictl pause --wait");
  // `--wait` gives up after two seconds.
  const saved = () => cluster.shell("pg-1", "cat /var/lib/postgresql/data/patroni.dynamic.json");
  await expect.poll(saved, { timeout: 60_000 }).toContain('"pause": true');
  cluster.configure({ resources: { shmSize: "128MB" } });
  expect((await cluster.up()).stderr).toContain("maintenance mode");
  await cluster.shell(primary, "patronictl pause --wait");
  // The primary since that edit is killed first: a commit that it alone had would be kept aside, which is a fault.
  for (const node of new Set([await cluster.primary(), primary, first, second])) {
    await cluster.shell(node, "cd /var/lib/postgresql/data; : > postmaster.pid; chmod 777 .");
    await handle(node).kill();
  }
  await cluster.up();
});
