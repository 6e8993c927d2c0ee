import { afterAll, beforeAll, expect, test } from "vitest";
import { engineAt } from "../../../src/docker/engine.ts";
import { paths } from "../../../src/model/paths.ts";
import { requestPatroni } from "../../../src/postgres/patroni.ts";
import { setBreakpoint } from "../../support/breakpoint.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { awaitPrimary, soon } from "../../support/nodes.ts";
import { crashPoints, type Operation } from "./crashPoints.ts";

type Crash = "kill" | "power cut";

let spread: ClusterOnHosts;
/** The rows that must be on every node. */
const acknowledged: number[] = [];

const nodeOn = (host: number) => spread.cluster.container(`pg-${host}`);
const hostsExcept = (...hosts: readonly number[]) => spread.numbers.filter((each) => !hosts.includes(each));
const sql = (host: number, statement: string) => spread.cluster.sql(`pg-${host}`, statement, "app");

/** Crashes a node of a cluster on three hosts at each of the crash points. */
export function testCrashes(crash: Crash): void {
  beforeAll(async () => {
    // By default, a server opens every file after a crash, which would reach the breakpoints too early.
    spread = await ClusterOnHosts.start(3, 3, { parameters: { recovery_init_sync_method: "syncfs" } });
    await sql(await spread.awaitReplication(), "create table rows (id serial)");
  });
  afterAll(() => spread?.[Symbol.asyncDispose]());

  test.for(crashPoints)("%s: %s", async ([operation, , opens]) => {
    const primary = await spread.awaitReplication();
    await commit(primary);
    const victim = operation === "rewind" || operation === "restore" ? primary : hostsExcept(primary).at(-1)!;
    const begin = await prepare(operation, primary, victim);
    await crashAt(crash, victim, opens, begin);
    if (operation === "restore") await resumeRestore(crash, victim);
    else await returnAlone(crash, victim);

    await spread.awaitReplication();
    for (const host of spread.numbers) {
      const rows = async () => (await sql(host, "select id from rows order by id")).map(({ id }) => id);
      await expect.poll(rows, { timeout: 60_000 }).toEqual(acknowledged);
      const leftovers = await spread.cluster.shell(`pg-${host}`, `ls ${paths.dataVolume}`);
      expect(leftovers).not.toMatch(/^(diverged-|data\.(new|rewinding|replaced))/m);
    }
  });
}

/** Commits a row, and returns a point in the WAL that a node without this row cannot have reached. */
async function commit(primary: number): Promise<{ timeline: number; position: number }> {
  const lsn = "pg_current_wal_insert_lsn()";
  const returning = `id, pg_walfile_name(${lsn}) as file, (${lsn} - '0/0')::float8 as position`;
  const [row] = await sql(primary, `insert into rows default values returning ${returning}`);
  acknowledged.push(row!.id);
  return { timeline: Number.parseInt(row!.file.slice(0, 8), 16), position: row!.position };
}

/** Returns the function that begins the operation. The crash may make it fail, so its result does not matter. */
async function prepare(operation: Operation, primary: number, victim: number): Promise<() => Promise<unknown>> {
  const { cluster } = spread;
  const patronictl = (command: string) => () => nodeOn(primary).exec(["patronictl", ...command.split(" "), "--force"]);
  const members = () => cluster.shell(`pg-${primary}`, "patronictl list");
  await soon("both standbys are voters", async () => (await members()).match(/Quorum Standby/g)?.length === 2);
  if (operation === "promotion") return patronictl(`switchover --candidate pg-${victim}`);
  if (operation === "rewind") {
    await nodeOn(victim).handle.kill();
    await awaitPrimary(cluster);
    return () => nodeOn(victim).handle.start();
  }
  if (operation === "restore") {
    const target = `after_${acknowledged.length}`;
    await sql(primary, `select pg_create_restore_point('${target}')`);
    await commit(primary);
    return () => cluster.try("restore", "--in-place", "--yes", "--to", target);
  }
  if (operation === "clone from a backup") {
    // A backup is used only if it is much larger than the WAL since.
    for (const host of spread.numbers) await cluster.shell(`pg-${host}`, `truncate -s 500M ${paths.data}/base/padding`);
    await cluster.run("backup");
  }
  return patronictl(`reinit ${cluster.name} pg-${victim}`);
}

async function crashAt(crash: Crash, host: number, opens: readonly RegExp[], begin: () => Promise<unknown>) {
  using breakpoint = await setBreakpoint(spread.hosts, host, opens);
  const begun = begin();
  const container = await breakpoint.reached(300_000);
  spread.cluster.kill();
  if (container === undefined) throw new Error(`the step was not reached: ${JSON.stringify(await begun)}`);
  if (crash === "power cut") spread.hosts.kill(host);
  else await engineAt(spread.hosts.docker(host)).getContainer(container).kill();
  await begun;
}

/** The worst moment for the node to return: it lacks a commit, and the two nodes that have that commit are down. */
async function returnAlone(crash: Crash, victim: number): Promise<void> {
  const primary = Number((await awaitPrimary(spread.cluster)).at(-1));
  const missed = await commit(primary);
  const others = [...hostsExcept(victim, primary), primary];
  for (const host of others) await nodeOn(host).handle.kill();

  const since = Date.now();
  if (crash === "power cut") await spread.hosts.boot(victim);
  else await nodeOn(victim).handle.start();
  const log = () => readLog(victim, since);
  const hasSettled =
    /waiting for leader to bootstrap|waiting for WAL to become available|healthiest node|promoted self/;
  await expect.poll(log, { timeout: 90_000 }).toMatch(hasSettled);
  // In an election, the node would claim this position, and the others would yield to a higher one.
  const { timeline, xlog } = JSON.parse((await requestPatroni(nodeOn(victim), "GET", "/patroni"))!.body);
  const claimed = xlog && !(timeline < missed.timeline) ? xlog.replayed_location : 0;
  expect(claimed, "the node claims WAL that it has not received").toBeLessThan(missed.position);

  for (const host of others) await nodeOn(host).handle.start();
  await spread.awaitReplication();
  expect(await log()).not.toContain("promoted self");
}

async function readLog(host: number, since: number): Promise<string> {
  const lines = (await spread.hosts.readLog(host, nodeOn(host))).split("\n");
  return lines.filter((line) => Date.parse(/"time":"([^"]+)"\}$/.exec(line)?.[1] ?? "") >= since).join("\n");
}

/** A restore stops the containers, so it takes an `up`. The cluster then has either its old data or the restored data. */
async function resumeRestore(crash: Crash, victim: number): Promise<void> {
  if (crash === "power cut") await spread.hosts.boot(victim);
  await spread.cluster.up();
  const removeKept = `find ${paths.dataVolume} -maxdepth 1 -name 'before-*' -print -exec rm -r {} +`;
  const isRestored = (await spread.cluster.shell(`pg-${victim}`, removeKept)) !== "";
  if (isRestored) acknowledged.pop();
}
