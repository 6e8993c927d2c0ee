import { subscriptionName } from "../../features/logical/subscriber.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { type Chart, colourAt, type Line, type Marker, type Point } from "./chart.ts";

/** One sample of the metrics that a node keeps for an hour. Times are in seconds since the epoch. */
export interface HistorySample {
  readonly at: number;
  /** 1 if the node was the primary. */
  readonly leads?: number;
  readonly transactions_total?: number;
  readonly sessions?: number;
  readonly disk_used_ratio?: number;
  /** The sum over all standbys. */
  readonly replication_lag_bytes?: number;
  /** Only a primary has these three, and not one of an earlier release. */
  readonly promoted_at?: number | null;
  readonly lag_by_standby?: Readonly<Record<string, number>>;
  readonly kept_by_slot?: Readonly<Record<string, number>>;
}

/** By node, oldest first. */
export type History = Readonly<Record<string, readonly HistorySample[]>>;

type ValueOf = (sample: HistorySample, before: HistorySample | undefined) => number | undefined;

/** A line is interrupted where two points are further apart than this. */
const maxGapSeconds = 75;

/** The charts of the time for which there are samples, with the promotions and `backups` of that time. */
export function historyCharts(plan: ClusterPlan, history: History, backups: readonly Marker[], now: number): Chart[] {
  const all = Object.values(history)
    .flat()
    .toSorted((one, other) => one.at - other.at);
  const to = Math.max(now, all.at(-1)?.at ?? now);
  // Until its server runs, a node knows only its disk.
  const first = all.find(({ sessions }) => sessions !== undefined) ?? all[0];
  const from = Math.min(to - 60, first?.at ?? to);
  const markers = [...promotionsIn(history), ...backups].filter(({ at }) => at >= from && at <= to);
  const chart = (title: string, unit: NonNullable<Chart["unit"]>, candidates: readonly Line[]): Chart => {
    const lines = candidates.filter(({ points }) => points.length > 0);
    return { title, unit, lines, markers, from, to, clock: "utc" };
  };
  const byNode = (points: (node: string) => Point[]): Line[] =>
    plan.nodes.map(({ name }, index) => ({ name, colour: colourAt(index), points: points(name) }));
  const own = (value: ValueOf): Line[] => byNode((node) => pointsOf(history[node] ?? [], value, to));

  const sessions = own((each) => each.sessions);
  const disk = own((each) => each.disk_used_ratio);
  // Primaries measure these for the other nodes.
  const lag = byNode((node) => pointsOf(all, (each) => each.lag_by_standby?.[node], to));
  const retained = byNode((node) => pointsOf(all, (each) => each.kept_by_slot?.[subscriptionName(node)], to));
  const summedLag = pointsOf(all, (each) => (each.lag_by_standby ? undefined : each.replication_lag_bytes), to);
  lag.push({ name: "all standbys", colour: colourAt(plan.nodes.length), points: summedLag });
  return [
    chart("Transactions per second", "rate", own(transactionRate)),
    ...(plan.scopes.some(({ nodes }) => nodes.length > 1) ? [chart("Replication lag", "bytes", lag)] : []),
    ...(plan.logical ? [chart("WAL retained for subscribers", "bytes", retained)] : []),
    chart("Client sessions", "count", sessions),
    chart("Disk in use", "share", disk),
  ];
}

/** Ends a line with null before each gap, also one that lasts until `end`: an old value is not the current one. */
function pointsOf(samples: readonly HistorySample[], read: ValueOf, end: number): Point[] {
  const known = samples.flatMap((sample, index): Point[] => {
    const value = read(sample, samples[index - 1]);
    return value === undefined ? [] : [[sample.at, value]];
  });
  return known.flatMap((point, index): Point[] => {
    const [at] = point;
    const next = known[index + 1]?.[0] ?? end;
    return next - at > maxGapSeconds ? [point, [at + 1, null]] : [point];
  });
}

/** Undefined after a gap, and after the server's counters were reset. */
const transactionRate: ValueOf = ({ at, transactions_total: total }, before) => {
  if (total === undefined || before?.transactions_total === undefined) return undefined;
  const [count, seconds] = [total - before.transactions_total, at - before.at];
  return count >= 0 && seconds > 0 && seconds <= maxGapSeconds ? count / seconds : undefined;
};

/** Failovers and switchovers, newest first. A node of an earlier release shows only that it has become the primary. */
function promotionsIn(history: History): Marker[] {
  const markers = Object.entries(history).flatMap(([node, samples]) => {
    const answered = samples.filter(({ sessions }) => sessions !== undefined);
    const times = answered.flatMap(({ at, leads, promoted_at }, index) => {
      if (promoted_at !== undefined) return promoted_at ?? [];
      return leads && index > 0 && !answered[index - 1]!.leads ? at : [];
    });
    return [...new Set(times)].map((at): Marker => ({ at, kind: "promotion", label: `${node} promoted` }));
  });
  return markers.toSorted((one, other) => other.at - one.at);
}
