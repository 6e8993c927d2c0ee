import { afterAll, beforeAll, expect, test } from "vitest";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** A node or a backup repository that is down must not harm the rest of the cluster. */

const nodes = ["pg-1", "pg-2", "pg-3"].map((name) => ({ name }));

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum", { nodes });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("a stopped node keeps its slot, and a node that was removed from the stack file does not", async () => {
  const primary = await cluster.primary();
  const [stopped, removed] = nodes.map(({ name }) => name).filter((name) => name !== primary) as [string, string];
  const query = "select slot_name as name from pg_replication_slots where slot_name like 'pg%'";
  const slotNames = async () => (await cluster.sql<{ name: string }>(primary, query)).map(({ name }) => name);
  cluster.configure({ nodes: nodes.filter(({ name }) => name !== removed) });
  await cluster.up();
  await cluster.container(stopped).handle.stop();
  // Patroni forgets a member that stays down, and then checks which nodes are declared.
  const forgotten = async () => !(await cluster.shell(primary, "patronictl list")).includes(stopped) || undefined;
  await until(forgotten, {
    timeout: 60_000,
    interval: 2_000,
    onTimeout: () => new Error(`${stopped} is still a member`),
  });
  await until(async () => (await slotNames()).length < 2 || undefined, {
    timeout: 60_000,
    onTimeout: () => new Error(`the slot of ${removed} still exists`),
  });
  expect(await slotNames()).toEqual([stopped.replace("-", "_")]);
  await cluster.up();
});

test("a switchover does not wait for a repository that is down, or for the archiver that hangs on it", async () => {
  const connectionString = await cluster.connectionString();
  await using witness = await Witness.start({ connectionString, clients: 2, rate: 50 });
  const oldPrimary = await cluster.primary();
  await cluster.container("backup").handle.stop();
  await cluster.sql(oldPrimary, "select pg_switch_wal()");
  // PostgreSQL does not shut down before its archiver has exited.
  await cluster.shell(oldPrimary, "pkill -STOP -f '^postgres: .*archiver'");
  const since = Date.now() / 1000;

  const { stdout } = await cluster.run("switchover");
  const newPrimary = await cluster.primary();
  expect(stdout).toBe(`${newPrimary} is now the primary, and all standbys replicate from it.\n`);
  expect((await witness.stop()).lost).toEqual([]);
  const loggedAt = async (node: string, message: string) => {
    const lines = (await cluster.container(node).logSince(since)).split("\n");
    return Date.parse(lines.find((line) => line.includes(message))?.split(" ")[0] ?? "");
  };
  const promotedAt = await loggedAt(newPrimary, "database system is ready to accept connections");
  expect(promotedAt).toBeLessThan(await loggedAt(oldPrimary, "database system is shut down"));
});
