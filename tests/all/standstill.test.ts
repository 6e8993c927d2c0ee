import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { askPatroni } from "../../src/nodes/patroni.ts";
import { ThrowAwayContainer } from "../../src/place/throwAway.ts";
import { until } from "../../src/place/until.ts";
import { startCluster, type TestCluster } from "../integration/support/cluster.ts";

/** Whoever gets no further must not hold up the others, and comes back without a person. */

let cluster: TestCluster;
let primary: string;
let first: string;
let second: string;
beforeAll(async () => {
  cluster = await startCluster("quorum", { parameters: { max_slot_wal_keep_size: "128MB" } });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());
beforeEach(async () => {
  await cluster.up();
  primary = await cluster.primary();
  [first, second] = cluster.plan.nodes.map(({ name }) => name).filter((name) => name !== primary) as [string, string];
});

const handle = (name: string) => cluster.container(name).handle;
const soon = (what: string, holds: () => Promise<unknown>) =>
  until(async () => (await holds()) || undefined, {
    timeout: 150_000,
    interval: 500,
    onTimeout: () => new Error(`waited in vain until ${what}`),
  });
const has = async (node: string, rows: string) => (await cluster.sql(node, `select from ${rows}`)).length > 0;
const slotOf = (node: string) => `pg_replication_slots where slot_name = '${node.replace("-", "_")}'`;
const commit = (node: string) => cluster.sql(node, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");

test("a standby that has missed too much is cloned, and its slot keeps WAL again", async () => {
  await handle(first).stop();
  await soon("its slot is lost", async () => {
    await commit(primary);
    await cluster.sql(primary, "checkpoint");
    return has(primary, `${slotOf(first)} and wal_status = 'lost'`);
  });
  await cluster.up();
  expect(await has(primary, `${slotOf(first)} and active and invalidation_reason is null`)).toBe(true);
});

test("a standby that has all WAL though its slot is lost gets a new one, without a clone", async () => {
  const wal = "/var/lib/postgresql/data/pg_wal";
  const clone = () => cluster.shell(first, "stat -c %Y /var/lib/postgresql/data/PG_VERSION");
  const before = await clone();
  await cluster.shell(primary, `mkdir ${wal}/kept`);
  await handle(first).stop();
  await soon("its slot is lost", async () => {
    const [last] = await cluster.sql(primary, "select pg_walfile_name(pg_current_wal_insert_lsn()) as name");
    await commit(primary);
    await cluster.shell(primary, `cp ${wal}/${last!.name} ${wal}/kept`);
    await cluster.sql(primary, "checkpoint");
    return has(primary, `${slotOf(first)} and wal_status = 'lost'`);
  });
  // As if it had been on its way already.
  await handle(first).putArchive(await handle(primary).getArchive({ path: `${wal}/kept/.` }), { path: wal });
  await cluster.shell(primary, `rm -r ${wal}/kept`);
  await handle(first).start();
  await soon("its slot is valid", () => has(primary, `${slotOf(first)} and active and invalidation_reason is null`));
  await cluster.up();
  expect(await clone()).toBe(before);
});

test("a primary that is back before anybody has missed it keeps the slots of those who are away", async () => {
  await Promise.all([first, second].map((node) => handle(node).stop()));
  await soon(
    "they are no members",
    async () => JSON.parse(await cluster.shell(primary, "patronictl list -f json")).length === 1,
  );
  await handle("arbiter").pause();
  await handle(primary).kill();
  await handle(primary).start();
  await cluster.shell(primary, `while flock -n /run/postgres-cluster/${primary} true; do sleep 0.1; done`);
  await handle("arbiter").unpause();
  await soon("it leads", () => cluster.primary().catch(() => undefined));
  // Patroni would drop it at its second look as the primary.
  const looks = new Set<number>();
  await soon("Patroni has looked several times", async () => {
    const answer = await askPatroni(cluster.container(primary), "GET", "/patroni");
    return answer && looks.add(JSON.parse(answer.body).dcs_last_seen).size > 6;
  });
  expect(await has(primary, slotOf(first))).toBe(true);
});

test("a standby that replays nothing is neither backed up nor promoted", async () => {
  const [startup] = await cluster.sql(first, "select pid from pg_stat_activity where backend_type = 'startup'");
  await cluster.shell(first, `kill -STOP ${startup!.pid}`);
  try {
    expect((await cluster.run("backup")).stderr).toContain("from the primary instead");
    const { stderr } = await cluster.try("switchover", "--to", first);
    expect([stderr, await cluster.primary()]).toEqual([expect.stringContaining("gets no further"), primary]);
  } finally {
    await cluster.shell(first, `kill -CONT ${startup!.pid}`);
  }
});

test("a standby that lags is not elected when the other one has gone a moment before the primary", async () => {
  const [receiver] = await cluster.sql(second, "select pid from pg_stat_wal_receiver");
  await cluster.shell(second, `kill -STOP ${receiver!.pid}`);
  // More than the network holds for it.
  await cluster.sql(primary, "select pg_logical_emit_message(true, '', repeat('x', 30000000))");
  await cluster.sql(primary, "create table acknowledged ()");
  await handle(first).kill();
  await delay(5_000); // nothing is to happen, and Patroni looks each second
  await handle(primary).kill();
  await cluster.shell(second, `kill -CONT ${receiver!.pid}`);
  const leads = (node: string) => has(node, "pg_is_in_recovery() standby where not standby").catch(() => false);
  await handle(first).start();
  await soon("one of them leads", async () => (await leads(first)) || leads(second));
  expect(await leads(second)).toBe(false);
  expect(await has(first, "pg_class where relname = 'acknowledged'")).toBe(true);
});

test("a switchover waits neither for a consumer that confirms nothing nor for a frozen standby", async () => {
  const consumer = `import psycopg2, psycopg2.extras as extras
stream = psycopg2.connect("dbname=app", connection_factory=extras.LogicalReplicationConnection).cursor()
stream.execute("CREATE_REPLICATION_SLOT idle TEMPORARY LOGICAL test_decoding")
stream.start_replication("idle")
stream.send_feedback(flush_lsn=1, force=True)
stream.consume_stream(lambda _: None)`;
  const reads = cluster.container(primary).exec(["timeout", "120", "python3", "-c", consumer]);
  await soon("it reads", () =>
    has(primary, "pg_stat_replication where usename = 'postgres' and flush_lsn is not null"),
  );
  await commit(primary);
  await handle(first).pause();
  const before = Date.now();
  await cluster.run("switchover", "--to", second);
  await commit(second);
  // Less than wal_sender_timeout. The command itself waits until Patroni has forgotten the frozen one.
  expect(Date.now() - before).toBeLessThan(45_000);
  expect((await reads).exitCode).toBe(1);
});

test("another node takes over from a primary whose postmaster hangs", async () => {
  await cluster.shell(primary, "kill -STOP $(head -1 /var/lib/postgresql/data/postmaster.pid)");
  const leads = (node: string) => has(node, "pg_is_in_recovery() standby where not standby");
  await soon("another one leads", async () => (await leads(first)) || leads(second));
});

test("a process that outlives its postmaster keeps no server from starting", async () => {
  await cluster.shell(
    primary,
    "pkill -STOP -f '^postgres: .*: background writer'; kill -9 $(head -1 /var/lib/postgresql/data/postmaster.pid)",
  );
  await soon("it runs again", () => has(primary, "pg_stat_wal_receiver").catch(() => false));
});

test("maintenance mode keeps no server from starting: neither for an edit, nor after a power cut", async () => {
  await cluster.shell(primary, "patronictl pause --wait");
  cluster.configure({ resources: { shmSize: "128MB" } });
  expect((await cluster.up()).stderr).toContain("maintenance mode");
  await cluster.shell(primary, "patronictl pause --wait");
  // Whoever leads since that edit goes first: a commit that it alone had would be kept aside, which is a fault.
  for (const node of new Set([await cluster.primary(), primary, first, second])) {
    await cluster.shell(node, "cd /var/lib/postgresql/data; : > postmaster.pid; chmod 777 .");
    await handle(node).kill();
  }
  await cluster.up();
});

test("a node whose volume belongs to root says so, and is back once it has it again", async () => {
  const image = (await handle(first).inspect()).Image;
  const volumes = { "/volume": `${cluster.name}-${first}-data` };
  await using root = await ThrowAwayContainer.start({
    stack: cluster.name,
    purpose: "test",
    image,
    volumes,
    chown: true,
  });
  await handle(first).kill();
  await root.run(["sh", "-c", ": > /volume/data/postmaster.pid; chown -R root: /volume"]);
  await handle(first).start();
  await soon("it says so", async () => (await cluster.container(first).logTail(50)).includes("belongs to uid 0"));
  await root.run(["chown", "-R", "postgres:", "/volume"]);
  await cluster.up();
});

test("a restore needs neither a half dropped database nor a history file from before the backup", async () => {
  await cluster.sql(primary, "create database half");
  await cluster.sql(primary, "update pg_database set datconnlimit = -2 where datname = 'half'");
  await cluster.run("switchover");
  await cluster.run("backup", "--full");
  await cluster.shell("backup", "rm /var/lib/pgbackrest/repository/archive/*/*/*.history");
  await handle("backup").stop();
  await cluster.run("restore", "--in-place", "--yes");
});
