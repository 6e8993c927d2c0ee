import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { examineLoss } from "../../../src/features/backups/losses.ts";
import type { ScopeBackups } from "../../../src/features/backups/readBackups.ts";
import { examine } from "../../../src/health/checks/examine.ts";
import { diagnose } from "../../../src/health/diagnose.ts";
import { describeImpact, reasonsDown } from "../../../src/health/impact.ts";
import { renderRemedies } from "../../../src/health/report.ts";
import { breaking, type Dependency, fail, needing } from "../../../src/model/finding.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import { evidenceOf, planOf } from "./evidence.ts";

const plan = planOf("{ number: 1 }");
const healthy = evidenceOf(plan);
const silent = { noAnswer: "no answer" };
const report = (evidence: Evidence) => renderRemedies(diagnose(plan, examine(evidence))).join("\n");

const withStopped = (evidence: Evidence, ...names: readonly string[]): Evidence => ({
  ...evidence,
  containers: { ...evidence.containers, ...Object.fromEntries(names.map((name) => [name, { state: "exited" }])) },
  servers: {
    ...evidence.servers,
    ...Object.fromEntries(names.filter((name) => name in evidence.servers).map((name) => [name, silent])),
  },
});

test("the cause of an outage comes first, with one remedy, and its consequences in one line", () => {
  const evidence = withStopped(evidenceOf(plan, { "pg-1": { standbys: [], superusers: ["boss"] } }), "pg-2", "pg-3");
  expect(report(evidence).split("\n").slice(0, 6)).toEqual([
    "FAIL container: pg-2: the container is stopped",
    "FAIL container: pg-3: the container is stopped",
    "     What to do: `npm run up -- --stack unit` repairs this",
    "     Consequences: durability: pg-1: commits are blocked; synchronous standbys connected: 0 of 1",
    "     Runbook: docs/runbooks/checks.md#container",
    "FAIL access: pg-1: superusers that can log in over the network: boss",
  ]);
});

test("vanished backups keep their own remedy while the backup container is down", () => {
  const lost = { periods: [{ from: 0, to: 60_000 }], intactAt: 60_000 };
  const state: ScopeBackups = { scope: "unit", failures: 0, backups: [], monthly: [], periods: [], damage: [], lost };
  const stopped = breaking(fail("container", "the container is stopped", "start it", "backup"), "container backup");
  const findings = diagnose(plan, [stopped, ...examineLoss(state, healthy, plan.backups!)]);
  expect(renderRemedies(findings).join("\n")).toMatch(/^FAIL backup: .* vanished .*\n.*--accept-loss/m);
});

test("a manual failover is still offered when the missing primary is only a consequence", () => {
  const evidence = { ...withStopped(healthy, "pg-1", "pg-2"), patroni: { unit: { members: [] } } };
  expect(report(evidence)).toMatch(
    /Consequences: leader: no node accepts writes\n.*permanently lost: npm run failover/,
  );
});

test("whatever the dependencies, no fault is dropped, and each consequence follows its root cause", () => {
  const dependencies = fc.subarray<Dependency>(["writes", "etcd", "locks", "container a"]);
  const property = fc.property(fc.array(fc.tuple(dependencies, dependencies)), (pairs) => {
    const faults = pairs.map(([needs, breaks], index) =>
      breaking(needing(fail(`${index}`, "", "act"), ...needs), ...breaks),
    );
    const ordered = diagnose(plan, faults);
    expect(ordered.map(({ check }) => check).sort()).toEqual(faults.map(({ check }) => check).sort());
    for (const [index, { causedBy }] of ordered.entries()) {
      const root = ordered.slice(0, index).findLast((each) => !each.causedBy);
      if (causedBy) expect(causedBy.check).toBe(root!.check);
    }
  });
  fc.assert(property, { seed: 1 });
});

describe("missing evidence", () => {
  const gaps: Readonly<Record<string, object>> = {
    "a standby": { servers: { ...healthy.servers, "pg-2": { ...silent, server: "unavailable" } } },
    "a standby without a free connection": { servers: { ...healthy.servers, "pg-2": { ...silent, server: "full" } } },
    Patroni: { patroni: { unit: silent } },
    "a running arbiter": { arbiter: silent },
    "fast failover": { fastFailover: { "pg-2": silent } },
    drift: { drift: { unit: silent } },
    backups: { backups: silent },
    databases: { databases: { unit: silent } },
    extensions: { extensions: [{ node: "pg-1", database: "app", rows: silent }] },
    "configuration files": { deployments: { arbiter: silent } },
    metrics: { metrics: {} },
    "a feature whose reading has thrown": { failures: [silent] },
    "a reading that no check looks at": { future: { "pg-1": [silent] } },
  };

  test.for(Object.entries(gaps))("about %s is not healthy", ([, gap]) => {
    expect(report({ ...healthy, ...gap })).toMatch(/^(UNKNOWN|FAIL) /);
  });

  test("never leads to advice that destroys data", () => {
    const property = fc.property(fc.subarray(Object.values(gaps)), (some) => {
      const remedies = examine(Object.assign({}, healthy, ...some)).map(({ remedy }) => remedy);
      expect(remedies.join()).not.toMatch(/reinit|allow-data-loss|delete-data|in-place|drop|forget|rm -/);
    });
    fc.assert(property, { seed: 1 });
  });
});

describe("a full disk under the primary", () => {
  const space = (free: number) => ({ path: "/var/lib/postgresql", size: 1.5e9, free });
  const inFolder = { ...plan, nodes: plan.nodes.map((node) => ({ ...node, dataFolder: "/mnt/it's/pg" })) };
  const withStandbyRoom = (free: number) => ({
    ...healthy,
    plan: inFolder,
    diskSpace: { "pg-1": space(4096), "pg-3": space(free) },
  });

  test("is an outage, which a switchover to a standby with room ends", () => {
    expect(reasonsDown(withStandbyRoom(1e9), true)).toEqual(["the disk of the primary, pg-1, is full"]);
    expect(report(withStandbyRoom(1e9))).toContain("What to do: `npm run switchover -- --stack unit --to pg-3`");
  });

  test("is searched from the mount point of the node's folder", () => {
    const printed = report(withStandbyRoom(1e8));
    expect(printed).not.toContain("switchover");
    expect(printed).toContain(`"$(df --output=target '/mnt/it'\\''s/pg' | tail -1)"`);
  });
});

test.for<[Partial<Evidence>, string]>([
  [
    {
      backups: [{ scope: "unit", failures: 0, backups: [], monthly: [], periods: [], damage: [], restorableSince: 0 }],
    },
    "Backups work",
  ],
  [{}, "not possible until a backup has finished"],
  [{ backups: silent }, "is unknown"],
  [withStopped(healthy, "backup"), "no backups are taken"],
  [{ containers: { ...healthy.containers, backup: { state: "unknown" } } }, "is down, no backups are taken"],
])("the summary of backups, case %#", ([change, words]) => {
  const evidence = { ...healthy, ...change };
  expect(describeImpact(evidence, examine(evidence), []).recovery).toContain(words);
});
