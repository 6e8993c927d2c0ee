import Docker from "dockerode";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { soon } from "../../support/nodes.ts";

/** The kernel refuses memory to one node's Patroni, as on an exhausted host with `vm.overcommit_memory=2`. */

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }], backups: { enabled: false } });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

/** Patroni is the first child of the container's init process. The limit ends with that process. */
const refuseMemory = (node: string) => cluster.shell(node, "prlimit --data=1: --pid $(pgrep --oldest --parent 1)");

const acceptsWrites = (node: string) =>
  cluster.shell(node, "psql -c 'create temporary table written ()'").then(
    () => true,
    () => false,
  );

test("a partitioned primary that cannot start a thread stops accepting writes, and rejoins", async () => {
  const primary = await cluster.primary();
  const standby = primary === "pg-1" ? "pg-2" : "pg-1";
  const since = Date.now() / 1000;
  await new Docker().getNetwork(cluster.name).disconnect({ Container: cluster.container(primary).name });
  await refuseMemory(primary);
  await soon("the standby is promoted", () => acceptsWrites(standby));
  await soon("the old primary stops", async () => !(await acceptsWrites(primary)));
  expect(await cluster.container(primary).logSince(since)).toContain("lost a thread for lack of memory");
  await cluster.up();
});
