import { expect, test } from "vitest";
import { parse } from "yaml";
import { examine } from "../../../src/health/checks/examine.ts";
import { diagnose } from "../../../src/health/diagnose.ts";
import { type Evidence, membersOf, writableNodes } from "../../../src/observe/evidence.ts";
import type { PatroniView } from "../../../src/postgres/patroni.ts";
import { evidenceOf, planOf, standby } from "./evidence.ts";

/** The advice of `status` after an operator has used `patronictl` or `pg_ctl`. */

const plan = planOf("{ number: 1 }");
const settings = parse(plan.scopes[0]!.settings);
const problems = (evidence: Evidence) => diagnose(plan, examine(evidence)).filter(({ remedy }) => remedy);
const withView = (evidence: Evidence, view: Partial<PatroniView>): Evidence => ({
  ...evidence,
  patroni: { unit: { members: membersOf(evidence, "unit"), ...view } },
});
const ledBy = (leader?: string) =>
  plan.nodes.map(({ name }) => ({ name, role: name === leader ? "leader" : "replica", state: "running" }) as const);

test("in a split brain, standbys are compared with the holder of the leader key", () => {
  const evidence = evidenceOf(plan, {
    "pg-1": { standbys: [], timeline: 2 },
    "pg-2": { standby: false, standbys: [standby("pg-3")] },
  });
  expect(problems(withView(evidence, { members: ledBy("pg-2") }))).toMatchObject([{ check: "leader", node: "pg-1" }]);
  expect(writableNodes({ servers: evidence.servers }, plan.scopes[0]!)).toEqual(["pg-2", "pg-1"]);
  expect(writableNodes(evidence, plan.scopes[0]!)).toEqual(["pg-1", "pg-2"]);
});

test("without a primary in maintenance mode, the advice is to resume, and not to force a failover", () => {
  const healthy = evidenceOf(plan);
  const stopped = {
    ...healthy,
    containers: { ...healthy.containers, "pg-1": { state: "exited" } },
    servers: { ...healthy.servers, "pg-1": { noAnswer: "stopped" } },
  };
  const found = (pause: boolean) => problems(withView(stopped, { members: ledBy(), pause }));
  expect(found(true)[0]!.remedy).toBe("docker exec unit-pg-2 patronictl resume");
  expect(JSON.stringify(found(true))).not.toMatch(/is waiting for|run failover/);
  expect(JSON.stringify(found(false))).toContain("is waiting for pg-1");
});

test.for([
  [{ synchronous_mode: false }, "", "synchronous_mode is off"],
  [{ synchronous_mode: "off" }, "", "synchronous_mode is off"],
  [{ synchronous_node_count: 1 }, 'ANY 1 ("pg-2","pg-3")', "synchronous_node_count is 1"],
] as const)("the setting %j is not blamed on missing standbys", ([edit, names, detail]) => {
  const primary = {
    dynamicConfiguration: { ...settings, ...edit },
    settings: { synchronous_standby_names: names, data_checksums: "on" },
  };
  expect(problems(evidenceOf(planOf("{ number: 2 }"), { "pg-1": primary }))).toMatchObject([
    { check: "durability", detail: expect.stringContaining(detail), repairedByUp: true },
    { check: "settings" },
  ]);
});

test("a scheduled switchover is a note", () => {
  const scheduled_switchover = { at: "2030-01-01T00:00:00+00:00", from: "pg-1", to: "pg-2" };
  expect(problems(withView(evidenceOf(plan), { scheduled_switchover }))).toMatchObject([
    { ok: true, node: "pg-1", detail: "a switchover to pg-2 is scheduled for 2030-01-01T00:00:00+00:00" },
  ]);
});

test("a permanent logical slot counts as safe only if every node has it", () => {
  const server = {
    dynamicConfiguration: { ...settings, slots: { ...settings.slots, cdc: { database: "app", plugin: "pgoutput" } } },
    slots: [{ name: "cdc", copied: false, status: "reserved", active: false, kept: 0, left: null }],
  };
  const app = { name: "app", unlogged: [], slots: ["cdc"], outdated: false, collations: [], owner: "app", foreign: [] };
  const found = (third: object) =>
    problems({ ...evidenceOf(plan, { "pg-1": server, "pg-2": server, "pg-3": third }), databases: { unit: [app] } });
  expect(found(server)).toMatchObject([{ check: "settings", remedy: expect.stringContaining("standbys: cdc") }]);
  expect(found({}).map(({ check }) => check)).toContain("switchover");
  expect(JSON.stringify(found({}))).not.toContain("only on this standby");
});

test.for([
  [5, true, true, "5 transactions up to noon did not reach the new primary, which was promoted by a forced failover;"],
  [1, null, false, "1 transaction up to noon did not reach the new primary;"],
  [0, null, false, "its WAL could not be examined"],
] as const)("data was set aside with %d transactions, forced: %s", ([transactions, forced, ok, detail]) => {
  const diverged = [{ directory: "diverged-1", transactions, last: "noon", forced }];
  expect(problems(evidenceOf(plan, { "pg-2": { diverged } }))).toMatchObject([
    { ok, detail: expect.stringContaining(detail) },
  ]);
});
