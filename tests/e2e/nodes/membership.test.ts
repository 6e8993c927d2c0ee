import Docker from "dockerode";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { edit, untouched } from "../../support/edit.ts";

/** Nodes join, leave and come back while clients write. No acknowledged row is lost. */

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("a node is added, and the primary is removed", async () => {
  const names = (...nodes: string[]) => nodes.map((name) => ({ name }));
  expect(await edit(cluster, { nodes: names("pg-1", "pg-2", "pg-3", "pg-4") })).toMatchObject(untouched);
  const primary = await cluster.primary();
  const others = ["pg-1", "pg-2", "pg-3", "pg-4"].filter((name) => name !== primary);
  expect(await edit(cluster, { nodes: names(...others) })).toMatchObject({ lost: [] });
  expect(others).toContain(await cluster.primary());
  expect((await cluster.verify()).findings.filter(({ ok }) => !ok)).toEqual([]);
  const { stdout } = await cluster.up("--expect-no-changes");
  expect(stdout).toMatch(/Resources:\s+\d+ unchanged/);
});

test("a standby is removed, though it is the one that acknowledges the verification's commit", async () => {
  const primary = await cluster.primary();
  const [slow, leaving] = cluster.plan.nodes.map(({ name }) => name).filter((name) => name !== primary);
  const receiver = "$(pgrep -f [w]alreceiver)";
  const stalling = `touch /tmp/stall; while [ -e /tmp/stall ]; do kill -STOP ${receiver}; sleep 1; kill -CONT ${receiver}; done`;
  const stalls = cluster.shell(slow!, stalling);
  const all = cluster.plan.nodes.map(({ name }) => ({ name }));
  cluster.configure({ nodes: all.filter(({ name }) => name !== leaving) });
  const { stdout } = await cluster.up().finally(() => cluster.shell(slow!, "rm /tmp/stall"));
  await stalls;
  expect(stdout).toMatch(new RegExp(`ok +commit .* flushed by .*${leaving}`));
  cluster.configure({ nodes: all });
  await cluster.up();
});

test("after rotating passwords, certificates and the CA, clients connect with the new connection string", async () => {
  const before = await cluster.connectionString();
  await cluster.run("rotate", "--passwords", "--certificates", "--ca");
  expect(await cluster.connectionString()).not.toBe(before);
  await cluster.run("rotate", "--ca", "--finish");
  expect((await cluster.verify()).ok).toBe(true);
});

test("`up` on kept volumes has the same data, and the stalest node is never promoted, though it starts first", async () => {
  const [first] = cluster.plan.nodes;
  const primary = await cluster.primary();
  const stale = first!.name === primary ? cluster.plan.nodes[1]! : first!;
  await cluster.sql(primary, "create table kept as select 1 as row", "app");
  await cluster.container(stale.name).handle.stop();
  await cluster.sql(primary, "insert into kept select generate_series(2, 1000)", "app");
  await cluster.run("destroy", "--yes");
  expect(await new Docker().getVolume(stale.volumeMount.volume).inspect()).toMatchObject({
    Name: stale.volumeMount.volume,
  });
  await cluster.up();
  for (const { name } of cluster.plan.nodes) {
    expect(await cluster.sql(name, "select count(*)::int as rows from kept", "app")).toEqual([{ rows: 1000 }]);
  }
});
