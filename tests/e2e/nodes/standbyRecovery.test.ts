import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";
import { requestPatroni } from "../../../src/postgres/patroni.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { soon } from "../../support/nodes.ts";

/** Standbys that were down catch up, or are cloned, without an operator. */

let primary: string;
let first: string;
let second: string;
const handle = (name: string) => cluster.container(name).handle;

const has = async (node: string, rows: string) => (await cluster.sql(node, `select from ${rows}`)).length > 0;

const slotOf = (node: string) => `pg_replication_slots where slot_name = '${node.replace("-", "_")}'`;

const commit = (node: string) => cluster.sql(node, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");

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

test("a standby that has missed too much is cloned, and its slot keeps WAL again", async () => {
  await handle(first).stop();
  await soon("the standby's slot is invalidated", async () => {
    await commit(primary);
    await cluster.sql(primary, "checkpoint");
    return has(primary, `${slotOf(first)} and wal_status = 'lost'`);
  });
  await cluster.up();
  expect(await has(primary, `${slotOf(first)} and active and invalidation_reason is null`)).toBe(true);
});

test("a standby that has all WAL though its slot is invalidated gets a new slot, without a clone", async () => {
  const wal = "/var/lib/postgresql/data/pg_wal";
  const clone = () => cluster.shell(first, "stat -c %Y /var/lib/postgresql/data/PG_VERSION");
  const before = await clone();
  await cluster.shell(primary, `mkdir ${wal}/kept`);
  await handle(first).stop();
  await soon("the standby's slot is invalidated", async () => {
    const [last] = await cluster.sql(primary, "select pg_walfile_name(pg_current_wal_insert_lsn()) as name");
    await commit(primary);
    await cluster.shell(primary, `cp ${wal}/${last!.name} ${wal}/kept`);
    await cluster.sql(primary, "checkpoint");
    return has(primary, `${slotOf(first)} and wal_status = 'lost'`);
  });
  // As if the standby had already received that WAL.
  await handle(first).putArchive(await handle(primary).getArchive({ path: `${wal}/kept/.` }), { path: wal });
  await cluster.shell(primary, `rm -r ${wal}/kept`);
  await handle(first).start();
  await soon("the standby's slot is valid", () =>
    has(primary, `${slotOf(first)} and active and invalidation_reason is null`),
  );
  await cluster.up();
  expect(await clone()).toBe(before);
});

test("a primary that restarts before its failure is noticed keeps the slots of stopped standbys", async () => {
  await Promise.all([first, second].map((node) => handle(node).stop()));
  await soon(
    "the standbys are no longer members",
    async () => JSON.parse(await cluster.shell(primary, "patronictl list -f json")).length === 1,
  );
  await handle("arbiter").pause();
  await handle(primary).kill();
  await handle(primary).start();
  await cluster.shell(primary, `while flock -n /run/postgres-cluster/${primary} true; do sleep 0.1; done`);
  await handle("arbiter").unpause();
  await soon("the node is the primary again", () => cluster.primary().catch(() => undefined));
  // Patroni would drop the slot in its second cycle as the primary.
  const cycles = new Set<number>();
  await soon("Patroni has run several cycles", async () => {
    const response = await requestPatroni(cluster.container(primary), "GET", "/patroni");
    return response && cycles.add(JSON.parse(response.body).dcs_last_seen).size > 6;
  });
  expect(await has(primary, slotOf(first))).toBe(true);
});

test("a node whose volume belongs to root logs that, and `up` gives the volume back to postgres", async () => {
  const image = (await handle(first).inspect()).Image;
  const volumes = { "/volume": `${cluster.name}-${first}-data` };
  await using root = await JobContainer.start({
    stack: cluster.name,
    purpose: "test",
    image,
    volumes,
    chown: true,
  });
  await handle(first).kill();
  await root.run(["sh", "-c", ": > /volume/data/postmaster.pid; chown -R root: /volume"]);
  await handle(first).start();
  await soon("the node logs the wrong owner", async () =>
    (await cluster.container(first).logTail(50)).includes("belongs to uid 0"),
  );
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
