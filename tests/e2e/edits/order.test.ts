import { afterAll, beforeAll, expect, test } from "vitest";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import type { Mapping } from "../../support/edits/paths.ts";
import { EditedCluster } from "./chains/editedCluster.ts";
import { listRunning } from "./chains/processes.ts";

// Edits in which the order of the steps matters. `edit` judges each one as in a random chain.

let cluster: TestCluster;
let edited: EditedCluster;
const named = (...names: readonly string[]) => names.map((name) => ({ name }));
const apply = async (keys: Mapping) =>
  expect(await edited.edit({ file: { ...edited.file, ...keys }, by: "pulumi" }), edited.output).toEqual([]);

beforeAll(async () => {
  const file = {
    mode: "async",
    port: await freePorts(),
    readOnlyPort: await freePorts(),
    pooling: { port: await freePorts() },
    nodes: named("c", "b"),
    backups: { enabled: false },
  };
  cluster = await startCluster("async", file);
  edited = await EditedCluster.of(cluster, file);
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("a rolling update waits for each node although `nodes` is reordered, and the proxy and the pooler swap their ports", async () => {
  await cluster.run("switchover", "--to", "c");
  const { port, pooling } = cluster.spec;
  await apply({ nodes: named("b", "c"), resources: { shmSize: "128MB" }, port: pooling!.port, pooling: { port } });
  expect(edited.outcomes).toEqual(["applied"]);
  expect(edited.output).toMatch(/b: replica, streaming.* c deleting original/s);
  expect(edited.output).toMatch(
    /some clients lose access.*pool: stopping its container now, because proxy needs its port/s,
  );
});

test("a parameter that PostgreSQL rejects is found before the cluster is stopped for a new subnet", async () => {
  const before = await listRunning(cluster.plan);
  const nodes = [{ name: "b", parameters: { timezone: "Nowhere" } }, { name: "c" }];
  cluster.replaceConfig({ ...edited.file, nodes, subnet: `10.215.${cluster.spec.port % 256}.0/24` });
  const { stdout } = await cluster.tryBy("pulumi", ["up", "--yes", "--skip-preview"]);
  cluster.replaceConfig(edited.file);
  expect(stdout).toContain("PostgreSQL refuses these parameters");
  expect(await listRunning(cluster.plan)).toEqual(before);
});

test("a new subnet loses no commit, and the proxy takes the port of a removed pooler", async () => {
  await cluster.run("switchover", "--to", "c");
  await apply({
    subnet: `10.215.${cluster.spec.port % 256}.0/24`,
    port: cluster.spec.pooling!.port,
    pooling: undefined,
  });
  expect(edited.outcomes).toEqual(["applied"]);
  expect(await cluster.primary()).toBe("c");
});

test("a primary is replaced only once its new standby streams, and a removed node is neither promoted nor restarted", async () => {
  await cluster.run("switchover", "--to", "c");
  await apply({ nodes: named("c", "d"), resources: { shmSize: "64MB" }, parameters: { max_connections: 150 } });
  expect(edited.output).toMatch(/ d created.*d is now the primary.* c deleting original/s);
  expect(edited.output).not.toMatch(/ b: (running as primary|restarting)/);
  expect(await cluster.sql("c", "show max_connections")).toEqual([{ max_connections: "150" }]);
});

test("after an interrupted `up`, the preview of the revert says what is replaced and what is kept", async () => {
  const file = { ...edited.file, port: await freePorts(), roles: named("etl"), slots: named("s2") };
  const faults = await edited.edit(
    { file, by: "pulumi", interrupt: { words: "create role etl", signal: "SIGKILL" } },
    { file: edited.file, by: "npm" },
  );
  expect([faults, edited.outcomes], edited.output).toEqual([[], ["interrupted", "applied"]]);
  const revert = edited.output.slice(edited.output.indexOf("$ npm preview"), edited.output.indexOf("$ npm up"));
  expect(revert).toMatch(
    /the proxy is replaced.*no longer declares etl: it is kept.*no longer declares s2: it is kept/s,
  );
});
