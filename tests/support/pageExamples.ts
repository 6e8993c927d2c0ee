import { readFileSync } from "node:fs";
import type { HistorySample } from "../../src/health/page/history.ts";
import type { Link } from "../../src/health/page/links.ts";
import type { Snapshot } from "../../src/health/page/snapshot.ts";
import type { MemberStatus } from "../../src/health/status.ts";
import type { ClusterPlan } from "../../src/model/clusterPlan.ts";
import { fail } from "../../src/model/finding.ts";
import type { DrillResult } from "../../src/operations/drill/drill.ts";
import { planCluster } from "../../src/plan/planCluster.ts";
import { parseStackFile } from "../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../src/plan/stackFile/validate.ts";

export const now = Date.parse("2026-12-20T10:00:00Z");
const dayMs = 86_400_000;

/** A healthy cluster of one of the stacks in configs/, with 20 minutes of history and a week of backups. */
export function exampleSnapshot(stack: string): Snapshot {
  const plan = planCluster(validateSpec(parseStackFile(stack, readFileSync(`configs/Pulumi.${stack}.yaml`, "utf8"))));
  const label = plan.logical ? "logical" : "quorum";
  const links = plan.nodes
    .slice(1)
    .map(({ name }): Link => ({ from: "pg-1", to: name, result: "good", label, lag: "lag 1.2 kB" }));
  const backups = [6, 5, 4, 3, 2, 1, 0].map((days) => {
    const endedAt = now - days * dayMs - 300_000;
    const kind = days === 6 ? ("full" as const) : ("differential" as const);
    return { label: `${days}`, kind, startedAt: endedAt - 9_000, endedAt, bytes: 1e9, storedBytes: 1e8 };
  });
  const repository = {
    failures: 0,
    damage: [],
    monthly: [],
    periods: [],
    backups,
    restorableSince: backups[0]!.endedAt,
    newestWalAt: now - 60_000,
  };
  return {
    plan,
    at: now,
    links,
    history: Object.fromEntries(plan.nodes.map(({ name }) => [name, samplesOf(name)])),
    backups: plan.scopes.map(({ name }) => ({ scope: name, ...repository })),
    status: {
      stack,
      mode: plan.mode,
      version: "1.0.0",
      health: "healthy",
      clients: "Clients can read and write",
      recovery: "Backups work",
      down: [],
      faults: [],
      members: membersOf(plan),
      backups: [],
    },
  };
}

function membersOf({ containers, logical }: ClusterPlan): MemberStatus[] {
  const [first, others] = logical ? ["publisher", "subscriber"] : ["primary", "standby"];
  const roleOf = (node: string) => (node === "pg-1" ? first : others);
  return containers.map(({ name, role, host, container }) => ({
    name,
    container,
    ...(host && { host }),
    role: role === "node" ? roleOf(name) : role,
    state: role === "node" && roleOf(name) === "standby" ? "streaming" : "running",
    timeline: 2,
    syncState: null,
    lagBytes: null,
    lagSeconds: null,
    since: new Date(now - 3 * dayMs).toISOString(),
  }));
}

/** pg-1 is promoted halfway through. */
function samplesOf(node: string): HistorySample[] {
  return Array.from({ length: 41 }, (_, index) => {
    const at = now / 1000 - 30 * (40 - index);
    const standby = { at, transactions_total: 30 * index, sessions: 1, disk_used_ratio: 0.34 };
    if (node !== "pg-1" || index <= 20) return standby;
    const bytes = 1000 * (index % 4);
    return {
      ...standby,
      leads: 1,
      promoted_at: now / 1000 - 590,
      transactions_total: 9000 * (index - 20),
      sessions: 8,
      lag_by_standby: { "pg-2": bytes },
      kept_by_slot: { subscriber_pg_2: bytes },
    };
  });
}

/** The same cluster with pg-2 stopped. */
export function withStoppedStandby(snapshot: Snapshot): Snapshot {
  const { status, links } = snapshot;
  const cause = fail("container", "the container has exited", "`docker start pg-2`", "pg-2");
  const consequence = { ...fail("replication", "does not stream", "clone the node", "pg-2"), causedBy: cause };
  const stopped = { role: null, state: "exited", timeline: null };
  const members = status.members.map((each) => (each.name === "pg-2" ? { ...each, ...stopped } : each));
  return {
    ...snapshot,
    links: links.with(0, { from: "pg-1", to: "pg-2", result: "bad", label: "not streaming" }),
    status: { ...status, health: "degraded", members, faults: [cause, consequence] },
  };
}

export const exampleDrill: DrillResult = {
  stack: "quorum",
  mode: "quorum",
  scenario: "kill",
  startedAt: new Date(now).toISOString(),
  ok: true,
  events: [
    { at: 2000, what: "pg-1: killed" },
    { at: 5600, what: "pg-1: started again" },
  ],
  wholeAt: 10_000,
  keptAside: null,
  account: {
    ok: true,
    milliseconds: 11_000,
    acknowledged: 5200,
    refused: 0,
    indeterminate: { present: 1, absent: 0 },
    lost: [],
    unexpected: [],
    longestGap: { from: 2000, to: 2600, milliseconds: 600 },
    latency: null,
    leaders: [{ node: "pg-2", timeline: 2, since: 2600 }],
    secondPrimary: [],
    throughput: new Array(55).fill(100).fill(0, 10, 13),
    errors: {},
  },
};
