import { expect, test } from "vitest";
import { type History, type Snapshot, type Transaction, violationsOf } from "../../e2e/nemesis/history.ts";
import { scheduleOf } from "../../e2e/nemesis/schedule.ts";

const by = (node: string, timeline: number, sent: number) =>
  ({ outcome: "acknowledged", commit: { node, timeline, sent, answered: sent + 5 } }) as const;

const transactions: readonly Transaction[] = [
  { id: 1, ...by("pg-1", 1, 0), read: { key: 0, items: [] } },
  // The old primary's answer arrives after the first one of its successor, which is no violation.
  { id: 2, ...by("pg-1", 1, 14) },
  { id: 3, outcome: "unknown" },
  { id: 4, outcome: "unknown" },
  { id: 5, ...by("pg-2", 2, 10), read: { key: 0, items: [1, 3] } },
  { id: 6, outcome: "refused" },
];
const balances = (...first: readonly number[]) => [...first, ...Array(6).fill(1000)];
const snapshot: Snapshot = {
  balances: balances(990, 1010),
  transfers: [{ id: 2, source: 0, target: 1, amount: 10 }],
  lists: { 0: [1, 3, 5] },
};
const replacing = (changed: Transaction) => ({
  transactions: transactions.map((each) => (each.id === changed.id ? changed : each)),
});

test.each<[Partial<History & Snapshot>, Record<string, number[]>]>([
  [{}, {}],
  [{ lists: { 0: [1, 3] } }, { "acknowledged, and lost": [5] }],
  [{ transfers: [], balances: balances(1000, 1000) }, { "acknowledged, and lost": [2] }],
  [{ lists: { 0: [1, 3, 5, 6] } }, { "refused, and present": [6] }],
  [{ lists: { 0: [1, 3, 5, 3] } }, { "applied twice": [3] }],
  [{ lists: { 0: [1, 5] } }, { "appended to another past than the list has": [5] }],
  [{ balances: balances(980, 1020) }, { "balances that their transfers do not explain": [0, 1] }],
  [{ totals: [8000, 7990] }, { "wrong totals": [7990] }],
  [replacing({ id: 2, ...by("pg-1", 1, 16) }), { "acknowledged by a primary that had been replaced": [2] }],
  [replacing({ id: 2, ...by("pg-3", 2, 16) }), { "acknowledged by a primary that had been replaced": [2] }],
])("the nemesis test's check, with %j", (change, expected) => {
  const all = { transactions, totals: [8000], ...snapshot, ...change };
  expect(violationsOf(all, all)).toEqual(expected);
});

test("a seed repeats its schedule, also as the beginning of a longer one, and 200 faults are of every kind", () => {
  const [short, long] = [scheduleOf(7, 20), scheduleOf(7, 200)];
  expect(long.slice(0, short.length)).toEqual(short);
  expect(scheduleOf(8, 20)).not.toEqual(short);
  const faults = long.flatMap((round) => round.faults);
  expect(faults.length).toBeGreaterThanOrEqual(200);
  expect(new Set(faults.map(({ kind }) => kind)).size).toBe(18);
});
