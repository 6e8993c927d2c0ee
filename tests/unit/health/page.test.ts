import { expect, test } from "vitest";
import type { ScopeBackups } from "../../../src/features/backups/readBackups.ts";
import { type History, historyCharts } from "../../../src/health/page/history.ts";
import { type LogicalSlots, linksOf } from "../../../src/health/page/links.ts";
import type { Snapshot } from "../../../src/health/page/snapshot.ts";
import { renderStatusPage } from "../../../src/health/page/statusPage.ts";
import { fail } from "../../../src/model/finding.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import { exampleSnapshot } from "../../support/pageExamples.ts";

const healthy = exampleSnapshot("quorum");
const contentOf = (changes: Partial<Snapshot>) => renderStatusPage({ ...healthy, ...changes }).text.split("<main>")[1]!;
const chartsOf = (history: History) => historyCharts(healthy.plan, history, [], 400);

test("user-controlled text is escaped", () => {
  const text = `<img src="x" alt='y'>&`;
  const faults = [fail("slot", text, `run \`${text}\``)];
  const page = contentOf({ status: { ...healthy.status, clients: text, faults, backups: [text] } });
  expect(page).not.toContain("<img");
  expect(page.match(/&#60;img src=&#34;x&#34; alt=&#39;y&#39;&#62;&#38;/g)).toHaveLength(4);
  expect(page).toContain("<code>&#60;img");
});

test("a line is broken where samples are missing, and no rate is computed across a gap or a counter reset", () => {
  const totals = Object.entries({ 10: 0, 40: 30, 70: 60, 200: 900, 230: 5, 260: 65 });
  const [rates] = chartsOf({ "pg-1": totals.map(([at, total]) => ({ at: Number(at), transactions_total: total })) });
  expect(rates).toMatchObject({ from: 10, to: 400 });
  expect(Object.fromEntries(rates!.lines[0]!.points)).toEqual({ 40: 1, 70: 1, 71: null, 260: 2, 261: null });
});

test.each([
  [{ promoted_at: 350, lag_by_standby: { "pg-3": 7 } }, 350, "pg-3"],
  [{}, 360, "all standbys"], // a node of an earlier release
])("a promotion is marked, and lag is named after the standby: %j", (fields, at, name) => {
  const promoted = { at: 360, sessions: 1, leads: 1, replication_lag_bytes: 7, ...fields };
  const [, lag] = chartsOf({ "pg-2": [{ at: 330, sessions: 0 }, promoted] });
  expect(lag).toMatchObject({ markers: [{ at, label: "pg-2 promoted" }], lines: [{ name, points: [[360, 7]] }] });
});

const silent = { noAnswer: "timeout" };
const sending = { standbys: [{ name: "pg-2", state: "streaming", syncState: "quorum", replayLag: 2500 }] };
const idle = { standbys: [] };

test.each([
  [{ result: "good", lag: "lag 2.5 kB" }, sending, idle],
  [{ result: "bad" }, idle, idle],
  [{ result: "unknown" }, silent, idle],
  [{ result: "unknown" }, sending, silent],
])("an arrow to a standby is good only if both ends show that: %j", (expected, primary, standby) => {
  const evidence = { plan: healthy.plan, servers: { "pg-1": primary, "pg-2": standby } } as unknown as Evidence;
  expect(linksOf(evidence, healthy.status.members, {})[0]).toMatchObject({ from: "pg-1", to: "pg-2", ...expected });
});

test("an arrow to a subscriber needs an active slot and a stable worker", () => {
  const { plan, status } = exampleSnapshot("logical");
  const subscribers = ["pg-2", "pg-3"].map((node) => ({ node, isApplying: node === "pg-2" }));
  const evidence = { plan, servers: {}, subscriptions: { subscribers } } as unknown as Evidence;
  const labels = (slots: LogicalSlots) => linksOf(evidence, status.members, slots).map(({ label }) => label);
  const slots = [2, 3, 4].map((node) => ({ name: `subscriber_pg_${node}`, active: node < 4, lagBytes: 0 }));
  expect(labels({ "pg-1": slots })).toEqual(["logical", "not applying", "not streaming"]);
  expect(labels({})).toEqual(["unknown", "unknown", "unknown"]);
});

test("the recovery window ends at the last archived WAL, and needs working backups", () => {
  expect(contentOf({})).toContain("Restorable</b> from 2026-12-14 09:55 UTC to 2026-12-20 09:59 UTC");
  const failing = (healthy.backups as ScopeBackups[]).map((each) => ({ ...each, fault: "no space left" }));
  for (const backups of [failing, silent]) expect(contentOf({ backups })).not.toContain("Restorable");
});
