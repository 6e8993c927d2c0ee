import { expect, test } from "vitest";
import { examineArbiter, examineFastFailover } from "../../../src/health/checks/arbiter.ts";
import { parseFastFailover } from "../../../src/observe/arbiter.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { parseStackFile } from "../../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const nodes = ["pg-1", "pg-2", "pg-3"];
const declared = nodes.map((name) => `{ name: ${name} }`).join(", ");
const text = `config: { postgres-cluster:mode: quorum, postgres-cluster:nodes: [${declared}] }`;
const plan = planCluster(validateSpec(parseStackFile("unit", text)));
const started = 1_000_000;

/** The findings for one response of pg-1. */
function judge(response: string, changedAt = 0, changes: Partial<Evidence> = {}) {
  const since = new Date(started * 1000).toISOString();
  const evidence: Evidence = {
    plan,
    at: 0,
    containers: Object.fromEntries(nodes.map((name) => [name, { state: "running", address: "10.0.0.1", since }])),
    servers: {},
    patroni: {},
    arbiter: { alive: nodes, watched: nodes },
    fastFailover: {
      "pg-1": parseFastFailover(response, [0, changedAt]),
    },
    backups: [],
    ...changes,
  };
  return examineFastFailover(evidence).map(({ ok, node, detail, remedy }) => (ok ? `${node}: ${detail}` : remedy));
}

test("a node reports whether it reaches etcd, and the remedy fits the cause", () => {
  expect(judge('{"etcd_fault": null}', started + 1)).toEqual(["pg-1: ready for a fast failover"]);
  expect(judge('{"etcd_fault": "arbiter: timed out"}')).toEqual(["docker restart unit-pg-1"]);
  expect(judge('{"etcd_fault": "arbiter: certificate has expired"}')).toEqual([
    expect.stringMatching(/up -- --stack unit|up --stack unit/),
  ]);
});

test("a node of an earlier release fails the check if its certificate was replaced after it started", () => {
  const state = '{"state": "running", "role": "replica"}';
  expect(judge(state, started - 1)).toEqual([]);
  expect(judge(state, started + 1)).toEqual([expect.stringContaining("up")]);
});

test("a node's etcd error is not reported if etcd or the node itself is down", () => {
  const fault = '{"etcd_fault": "arbiter: timed out"}';
  expect(judge(fault, 0, { arbiter: { alive: [], watched: [], etcdFault: "no leader" } })).toEqual([]);
  expect(judge(fault, 0, { containers: { "pg-1": { state: "paused" } } })).toEqual([]);
});

test.each([
  ["timed out", "npm run logs -- --stack unit arbiter-b"],
  ["certificate has expired", "npm run up -- --stack unit"],
])("one unhealthy etcd member is a fault, although the others have a quorum: %s", (fault, command) => {
  const hosts = ["a", "b", "c"].map((name, at) => `{ name: ${name}, address: 10.0.0.1${at}, docker: "ssh://${name}" }`);
  const keys = ["mode: async", `hosts: [${hosts}]`, "nodes: [{ name: pg-1, host: a }]"];
  const spread = `config: { ${keys.map((key) => `postgres-cluster:${key}`).join(", ")} }`;
  const findings = examineArbiter({
    plan: planCluster(validateSpec(parseStackFile("unit", spread))),
    at: 0,
    containers: {},
    servers: {},
    patroni: {},
    arbiter: { alive: [], watched: [], memberFaults: { "arbiter-b": fault } },
    backups: [],
  });
  const remedy = expect.stringContaining(command);
  expect(findings).toEqual([expect.objectContaining({ ok: false, node: "arbiter-b", remedy })]);
});
