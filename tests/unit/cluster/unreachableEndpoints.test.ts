import { expect, test } from "vitest";
import { explainFailure } from "../../../src/cluster/proxy/loginProbe.ts";
import { endpointRemedy, examineEndpoints } from "../../../src/cluster/proxy/unreachableEndpoints.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { parseStackFile } from "../../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const hosts = ["a", "b", "c"].map((name, at) => `{ name: ${name}, address: 10.0.0.1${at}, docker: "ssh://${name}" }`);
const keys = ["mode: async", "pooling: { port: 5444 }", `hosts: [${hosts}]`, "nodes: [{ name: pg-1, host: a }]"];
const text = `config: { ${keys.map((key) => `postgres-cluster:${key}`).join(", ")} }`;
const plan = planCluster(validateSpec(parseStackFile("unit", text)));

test.each([
  ["proxy", 5440],
  ["pool", 5444],
])("a host whose %s is running but accepts no client is a fault, although another host works", (role, port) => {
  const containers = {
    [`${role}-a`]: { state: "running" },
    [`${role}-b`]: { state: "running" },
    [`${role}-c`]: { state: "exited" },
  };
  const endpoints = [{ from: 0, to: 1 }, { noAnswer: "timeout expired" }, { noAnswer: "refused" }];
  expect(examineEndpoints({ plan, containers }, role, port, endpoints)).toMatchObject([
    { ok: false, node: `${role}-b`, detail: `clients cannot connect to 10.0.0.11:${port}: timeout expired` },
  ]);
});

test.for([
  [{ code: "53300", routine: "InitPostgres" }, /^make applications close connections/],
  [{ code: "3D000", routine: "InitPostgres" }, /^see the primary's log/],
  [{ message: "Connection terminated unexpectedly" }, /restart -t 10 unit-proxy-a/],
] as const)("the remedy for a login on the Docker host that fails with %j", async ([fields, remedy]) => {
  const failure = await explainFailure({ ...plan, allow: [] }, "127.0.0.1", Object.assign(new Error(), fields));
  expect(endpointRemedy(plan, "proxy-a", failure)).toMatch(remedy);
});
