import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import type { Hosts } from "../../support/hosts.ts";
import { fillWalSocket } from "../../support/nodes.ts";
import { commandsUnder } from "./guide.ts";

/** Planned changes of a cluster with two sites, 40 ms apart. */
let sites: ClusterOnHosts;
let cluster: TestCluster;
let setLink: Awaited<ReturnType<Hosts["distance"]>>;

const onPrimary = async (sql: string) => cluster.sql(await cluster.primary(), sql, "app");
const nodeOfOtherSite = async () => ((await sites.awaitReplication()) > 2 ? "pg-1" : "pg-3");

beforeAll(async () => {
  sites = await ClusterOnHosts.startSites({
    pooling: { port: 5444 },
    slots: [{ name: "cdc", plugin: "test_decoding" }],
  });
  cluster = sites.cluster;
  setLink = await sites.hosts.distance(2);
  setLink({ roundTripMs: 40 });
});
afterEach(() => setLink({ roundTripMs: 40 }));
afterAll(() => sites?.[Symbol.asyncDispose]());

test("both proxies route writes to the primary and reads to their own site, and only the primary's site acknowledges", async () => {
  const { password } = new URL((await cluster.connectionString()).replace(/@[^/]+/, "@host"));
  const reached = async (proxy: string, port: number) => {
    const script = `for _ in 1 2 3 4; do psql -XAtc 'show postgres_cluster.node' postgresql://app:${password}@localhost:${port}/app; done | sort -u | xargs`;
    return (await cluster.shell(proxy, script)).trim();
  };
  expect([await reached("proxy-h1", 5432), await reached("proxy-h2", 5432)]).toEqual(["pg-1", "pg-1"]);
  expect([await reached("proxy-h1", 5433), await reached("proxy-h2", 5433)]).toEqual(["pg-2", "pg-3 pg-4"]);
  expect(await onPrimary("select application_name from pg_stat_replication where sync_state <> 'async'")).toEqual([
    { application_name: "pg-2" },
  ]);
});

test("six switches in a row lose no row, no change of a CDC slot, and no pooled transaction", async () => {
  await onPrimary("set role app; create table events as select 1 as id");
  const [drill] = commandsUnder("Prepare", cluster);
  const output = await cluster.paste(`${drill} --rate 40 --json`);
  const { account } = JSON.parse(output.slice(output.indexOf("{")));
  expect(account.leaders.map(({ node }: { node: string }) => node)).toEqual(["pg-1", "pg-3", "pg-1", "pg-3", "pg-1"]);
  expect([account.ok, account.errors]).toEqual([true, {}]);
  await cluster.paste(commandsUnder("Switch sites", cluster)[0]!);
  await cluster.sql("pg-3", "insert into events values (2)", "app");
  await cluster.run("switchover", "--to", "pg-2"); // not the leader of its site
  const changes = await cluster.sql(
    "pg-2",
    "select right(data, 1) as id from pg_logical_slot_get_changes('cdc', null, null) where data ~ 'public.events'",
    "app",
  );
  expect(changes).toEqual([{ id: "1" }, { id: "2" }]);
});

test("a switchover over a lossy link is killed, and the same command completes it", async () => {
  await using clients = await sites.clientsOn(1);
  setLink({ roundTripMs: 40, loss: 0.002 });
  await cluster.disturb("stopping;", () => cluster.kill(), "switchover", "--to", "pg-4");
  await cluster.run("switchover", "--to", "pg-4");
  setLink({ roundTripMs: 40 });
  expect(await sites.awaitReplication()).toBe(4);
  expect(await clients.account()).toMatchObject({ ok: true });
});

test("after a switch, there is no diff, a backup passes its restore test, and `status` says where the backups are", async () => {
  await cluster.run("backup");
  await cluster.pulumi("preview", "--expect-no-changes");
  expect((await cluster.run("status")).stdout).toMatch(
    /west is primary; east is [\d.]+ s and .* behind.*the only backups are on the primary site/s,
  );
});

test("a link that is cut during a switchover cancels it, and the old site resumes", async () => {
  const to = await nodeOfOtherSite();
  await using clients = await sites.clientsOn(2);
  const cut = () => setLink({ roundTripMs: 40, loss: 1 });
  const result = await cluster.disturb("stopping;", cut, "switchover", "--to", to);
  expect(result).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("site west stays primary") });
  await expect.poll(() => cluster.primary(), { timeout: 60_000 }).toMatch(/pg-[34]/);
  setLink({ roundTripMs: 40 });
  expect(await sites.awaitReplication()).toBeGreaterThan(2);
  expect(await clients.account()).toMatchObject({ ok: true });
});

test("new passwords and a higher max_connections reach both sites, and leave the primary where it is", async () => {
  cluster.configure({ parameters: { max_connections: 120 }, rotation: { passwords: 2 } });
  await cluster.up();
  for (const { name } of cluster.plan.nodes)
    expect(await cluster.sql(name, "show max_connections")).toEqual([{ max_connections: "120" }]);
  expect(await sites.awaitReplication()).toBeGreaterThan(2);
});

test("point-in-time recovery replaces the data of both sites", async () => {
  const [{ at }] = (await onPrimary("select clock_timestamp()::text as at")) as [{ at: string }];
  await onPrimary("drop table events");
  await cluster.run("restore", "--in-place", "--yes", "--to", at);
  for (const { name } of cluster.plan.nodes) expect(await cluster.sql(name, "table events", "app")).toHaveLength(2);
});

test.each([
  ["the primary's site", true],
  ["the other site", false],
])("a switchover does not wait for a stalled standby of %s", async (_, isAcrossSites) => {
  const primary = await sites.awaitReplication();
  const [neighbour, remote] = [`pg-${primary % 2 ? primary + 1 : primary - 1}`, primary > 2 ? "pg-1" : "pg-3"];
  const [stalled, to] = isAcrossSites ? [neighbour, remote] : [remote, neighbour];
  const stalledAt = Date.now() / 1000;
  await cluster.shell(stalled, "pkill -STOP -f '^postgres: .*walreceiver'");
  await onPrimary(fillWalSocket);
  const resumeAfterPromotion = async () => {
    try {
      await expect.poll(() => cluster.primary([to]), { timeout: 90_000, interval: 500 }).toBe(to);
    } finally {
      await cluster.shell(stalled, "pkill -CONT postgres");
    }
  };
  const [{ stderr }] = await Promise.all([cluster.run("switchover", "--to", to), resumeAfterPromotion()]);
  // The standby must be disconnected before the shutdown: by the command, or by wal_sender_timeout, which is 10 s between sites.
  const log = await cluster.container(`pg-${primary}`).logSince(stalledAt);
  const reason = stderr.includes(`${stalled} accepts no WAL`) ? "due to administrator command" : "replication timeout";
  expect(log).toMatch(new RegExp(`/${stalled} (LOG|FATAL): .*${reason}[^]*received fast shutdown request`));
  if (isAcrossSites) expect(stderr).toContain(`${stalled} accepts no WAL`);
  expect(`pg-${await sites.awaitReplication()}`).toBe(to);
});
