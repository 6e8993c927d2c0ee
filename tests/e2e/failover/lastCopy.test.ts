import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { awaitPrimary, awaitStandby, fillWalSocket, soon } from "../../support/nodes.ts";

/** No command of an operator, and no damaged node, erases the last copy of an acknowledged commit. */

const nodes = ["pg-1", "pg-2", "pg-3"];
let cluster: TestCluster;
let primary: string;
let first: string;
let second: string;

beforeAll(async () => {
  cluster = await startCluster("quorum", { backups: { enabled: false } });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const members = (node: string) => cluster.shell(node, "patronictl list");
const handle = (node: string) => cluster.container(node).handle;
const signalReceiver = (node: string, signal: string) =>
  cluster.shell(node, `pkill -${signal} -f '^postgres: .*walreceiver'`);
const reinit = (node: string) => cluster.shell(node, `patronictl reinit --force --wait ${cluster.name} ${node}`);
const keptOn = async (node: string) =>
  (await cluster.shell(node, `ls ${paths.dataVolume}`)).match(/^diverged-.*/gm) ?? [];

beforeEach(async () => {
  primary = await awaitPrimary(cluster);
  [first, second] = nodes.filter((node) => node !== primary) as [string, string];
  const voters = async () => (await members(primary)).match(/Quorum Standby +\| streaming/g)?.length;
  await soon("both standbys are voters", async () => (await voters()) === 2);
  for (const node of nodes) await cluster.shell(node, `rm -rf ${paths.dataVolume}/diverged-*`);
});

/** Reads a table of the data that a node has set aside, with the command that `status` prints. */
async function readKept(node: string, table: string): Promise<string> {
  const { stdout, exitCode } = await cluster.try("status");
  const inspect = new RegExp(`\`(docker exec -it ${cluster.name}-${node} bash .*?)\``).exec(stdout)?.[1];
  expect({ exitCode, inspect }, stdout).toEqual({ exitCode: 1, inspect: expect.any(String) });
  return cluster.paste(`echo 'table public.${table}' | ${inspect!.replace("-it", "-i")}`);
}

/** Leaves the cluster paused, with `first` as a primary that lacks the table, and the other nodes down. */
async function promoteWithout(table: string): Promise<void> {
  await cluster.shell(primary, "patronictl pause --wait");
  // `--wait` gives up after two seconds.
  for (const node of nodes) {
    const settings = () => cluster.shell(node, `cat ${paths.data}/patroni.dynamic.json`);
    await expect.poll(settings, { timeout: 60_000 }).toContain('"pause": true');
  }
  await signalReceiver(first, "STOP");
  await cluster.sql(primary, `create table ${table} as select 'acknowledged' as state`, "app");
  for (const node of [second, primary]) await handle(node).kill();
  await signalReceiver(first, "KILL");
  await soon("the standby restarts", async () => {
    const { stdout } = await cluster.container(first).exec(["patronictl", "restart", "--force", cluster.name, first]);
    return stdout.includes("Success");
  });
  await cluster.shell(first, `pg_ctl promote -D ${paths.data}`);
  await expect.poll(() => members(first), { timeout: 60_000 }).toMatch(new RegExp(`${first} .* Leader`));
}

test("after `pg_ctl promote` of a lagging standby, rewinds keep the commits that it lacks, even after a switchover", async () => {
  await promoteWithout("lost");
  await cluster.shell(first, "patronictl resume --wait");
  await handle(primary).start();
  await awaitStandby(cluster, primary);
  expect(await keptOn(primary)).toHaveLength(1);
  await soon("the old primary is a voter", async () => /Quorum Standby +\| streaming/.test(await members(first)));
  await cluster.run("switchover", "--to", primary);
  await handle(second).start();
  await awaitStandby(cluster, second);
  for (const node of [primary, second]) {
    expect(await keptOn(node)).toHaveLength(1);
    expect(await readKept(node, "lost")).toContain("acknowledged");
  }
});

test("`patronictl reinit` keeps the commits that the primary lacks, and nothing else", async () => {
  await reinit(second);
  await awaitStandby(cluster, second);
  expect(await keptOn(second)).toEqual([]);

  await promoteWithout("reinitialized");
  await handle(primary).start();
  // In maintenance mode, the old primary's server stays down, and is not rewound.
  await expect.poll(() => members(first), { timeout: 60_000 }).toMatch(new RegExp(`${primary} .* stopped`));
  await reinit(primary);
  await handle(second).start();
  await cluster.shell(first, "patronictl resume --wait");
  for (const node of [primary, second]) await awaitStandby(cluster, node);
  expect(await readKept(primary, "reinitialized")).toContain("acknowledged");
});

test("two ordinary failovers in a row keep no copy of an unacknowledged commit", async () => {
  await cluster.shell(primary, "pkill -STOP -f '^postgres: .*walsender'");
  const unanswered = expect(cluster.sql(primary, "create table unacknowledged ()", "app")).rejects.toThrow();
  const waiting = "select from pg_stat_activity where wait_event = 'SyncRep'";
  await soon("the commit waits", async () => (await cluster.sql(primary, waiting)).length > 0);
  await handle(primary).kill();
  await unanswered;
  const next = await awaitPrimary(cluster);
  await cluster.sql(next, "create table acknowledged ()", "app");
  await cluster.run("switchover");
  const since = Date.now() / 1000;
  await handle(primary).start();
  await awaitStandby(cluster, primary);
  expect(await cluster.container(primary).logSince(since)).toContain("pg_rewind exit code=0");
  expect(await keptOn(primary)).toEqual([]);
});

test.for([
  ["that is idle", "select"],
  ["with a backlog of WAL", fillWalSocket],
] as const)(
  "a primary %s refuses a switchover to a standby that receives nothing, and keeps its sessions",
  async ([, load]) => {
    const started = () => cluster.sql(primary, "select pg_postmaster_start_time(), pg_is_in_recovery()");
    const before = await started();
    await signalReceiver(first, "STOP");
    await cluster.sql(primary, load);
    const answer = await cluster.shell(primary, `patronictl switchover --force --candidate ${first}`);
    await signalReceiver(first, "CONT");
    expect(answer).toContain("503, Switchover failed");
    expect(await cluster.container(primary).logTail(100)).toContain(`${first} has not received the primary's WAL`);
    expect(await started()).toEqual(before);
  },
);

/** Replaces a standby's data with a base backup on which no server has started, runs `script`, and kills the node. */
async function interruptClone(node: string, script: string): Promise<void> {
  const [{ primary_conninfo }] = (await cluster.sql(node, "show primary_conninfo")) as [{ primary_conninfo: string }];
  const replace = `cd ${paths.dataVolume}; pg_basebackup -d "$0" -c fast -D copy; ${script}
    pkill -STOP -P 1 -x node; pg_ctl stop -m immediate -D data; rm -r data; mv copy data`;
  await cluster.container(node).run(["bash", "-ec", replace, primary_conninfo]);
  await handle(node).kill();
}

const crashRecovery = "postgres --single -D copy -c archive_mode=on -c archive_command=false template1 < /dev/null";

test.for([
  ["was interrupted before its first start", "true", /healthiest node/],
  ["an earlier release has damaged", crashRecovery, /not starting on a damaged clone/],
] as const)("a clone that %s is not elected, and rejoins with every commit", async ([name, script, logged]) => {
  await interruptClone(first, script);
  await cluster.sql(primary, `create table "${name}" as select 1 as id`, "app");
  for (const node of [second, primary]) await handle(node).kill();
  const since = Date.now() / 1000;
  await handle(first).start();
  const log = () => cluster.container(first).logSince(since);
  await expect.poll(log, { timeout: 60_000 }).toMatch(logged);
  for (const node of [second, primary]) await handle(node).start();
  expect(await awaitPrimary(cluster)).not.toBe(first);
  await expect.poll(() => cluster.sql(first, `table "${name}"`, "app"), { timeout: 90_000 }).toEqual([{ id: 1 }]);
  expect(await keptOn(first)).toEqual([]);
});
