import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { recloneAdvice } from "../../../src/cluster/nodes/reclone.ts";
import { examine } from "../../../src/health/checks/examine.ts";
import type { Server } from "../../../src/observe/server.ts";
import { withoutDamaged } from "../../../src/operations/failover.ts";
import { isServing } from "../../../src/postgres/patroni.ts";
import { evidenceOf, planOf, standby } from "../health/evidence.ts";

const plan = planOf("{ number: 1 }");
/** pg-2 does not stream from a primary that left timeline 1 at 1000, and has reached 5000 on timeline 3. */
const withStandby = (server: Partial<Server>) =>
  evidenceOf(plan, {
    "pg-1": { timeline: 3, flushed: 5000, timelineEnds: { 1: 1000 }, standbys: [standby("pg-3")] },
    "pg-2": { timeline: null, checksumFailures: 1, ...server },
    "pg-3": { timeline: 3 },
  });

test.for([
  [1, 3000, ", and has 2.0 kB of WAL on timeline 1 that pg-1 lacks"],
  [3, 7000, ", and has 2.0 kB of WAL on timeline 3 that pg-1 lacks"],
  [2, 900, ", and has WAL of timeline 2, which is not in the history of pg-1"],
  [1, 1000, ""],
] as const)("no clone is advised for a standby whose WAL ends on timeline %d at %d", ([timeline, position, extra]) => {
  const faults = examine(withStandby({ walEnd: { timeline, position } })).filter(({ ok }) => !ok);
  expect(faults).toMatchObject([{ detail: `does not stream from pg-1${extra}` }, { check: "checksums" }]);
  expect(JSON.stringify(faults)).not.toContain("reinit");
});

test("a diverged standby is recognized while it is connected, and a following one may be read after the primary", () => {
  const evidence = evidenceOf(plan, {
    "pg-1": { timeline: 2, flushed: 5000, timelineEnds: { 1: 1000 } },
    "pg-2": { walEnd: { timeline: 1, position: 3000 } },
    "pg-3": { timeline: 2, walEnd: { timeline: 2, position: 6000 } },
  });
  const faults = examine(evidence).filter(({ ok }) => !ok);
  expect(faults).toMatchObject([{ node: "pg-2", detail: expect.stringContaining("that pg-1 lacks") }]);
  expect(recloneAdvice(evidence, "pg-2")).not.toContain("reinit");
});

test("no clone is advised for a second primary, or without a primary", () => {
  expect(recloneAdvice(withStandby({ standby: false }), "pg-2")).not.toContain("reinit");
  expect(recloneAdvice(evidenceOf(plan, { "pg-1": { standby: true } }), "pg-2")).not.toContain("reinit");
});

test("a standby that does not stream, or does not respond, is saved before it is cloned", () => {
  const behind = withStandby({ walEnd: { timeline: 3, position: 4000 } });
  const silent = { ...behind, servers: { ...behind.servers, "pg-2": { noAnswer: "no server" } } };
  for (const evidence of [behind, silent])
    expect(recloneAdvice(evidence, "pg-2")).toMatch(/: docker cp .* && .* reinit /);
});

test("a streaming standby is cloned at once, and the primary after a switchover", () => {
  expect(recloneAdvice(evidenceOf(plan), "pg-2", "next")).toBe(
    "re-clone pg-2: docker exec unit-pg-2 patronictl reinit --force --wait unit pg-2 && next",
  );
  expect(recloneAdvice(evidenceOf(plan), "pg-1")).toMatch(/: npm run switchover .* && .* reinit /);
});

test("no other remedy prints the command", () => {
  const users = globSync("src/**/*.ts").filter((file) => /recloneCommand|ctl reinit/.test(readFileSync(file, "utf8")));
  expect(users.sort()).toEqual(["src/cluster/nodes/reclone.ts", "src/postgres/patroni.ts"]);
});

test("a damaged standby has not joined, and is no candidate for a forced failover", () => {
  const damaged = { name: "pg-2", lsn: 9, timeline: 1, tags: { outdated: "damaged" } };
  const intact = { name: "pg-3", lsn: 5, timeline: 1 };
  expect(isServing({ ...damaged, role: "replica", state: "streaming" })).toBe(false);
  expect(withoutDamaged(plan, [damaged, intact])).toEqual([intact]);
  expect(() => withoutDamaged(plan, [damaged, intact], "pg-2")).toThrow("pg-2 cannot be promoted");
  expect(() => withoutDamaged(plan, [damaged])).toThrow("--in-place");
});
