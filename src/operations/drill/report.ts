import { formatCount, pluralize } from "../../util/units.ts";
import type { DrillResult } from "./drill.ts";

/** `0.68 s`, `41 ms`. */
export function formatElapsed(milliseconds: number): string {
  return milliseconds < 100 ? `${milliseconds.toFixed(milliseconds < 10 ? 1 : 0)} ms` : seconds(milliseconds);
}

const seconds = (milliseconds: number) => `${(milliseconds / 1000).toFixed(2)} s`;

/** The label and value of each result. */
export function figures({ account }: DrillResult): [string, string][] {
  const { indeterminate, leaders, lost, unexpected, secondPrimary, longestGap, latency } = account;
  const splitBrain = secondPrimary.map(
    ({ node, timeline, rows }) => `${pluralize(rows, "row")} by ${node} (timeline ${timeline})`,
  );
  return [
    ["acknowledged rows lost (RPO)", formatCount(lost.length)],
    ["longest gap in writes (RTO)", formatElapsed(longestGap.milliseconds)],
    ["primary", leaders.map(({ node, since }) => `${node} since ${seconds(since)}`).join(", ")],
    ["acknowledged", `${pluralize(account.acknowledged, "row")} in ${seconds(account.milliseconds)}`],
    ["refused", formatCount(account.refused)],
    ["client errors", formatCount(Object.values(account.errors).reduce((sum, each) => sum + each, 0))],
    ["outcome unknown", `${formatCount(indeterminate.present)} present, ${formatCount(indeterminate.absent)} absent`],
    ["unexpected rows", formatCount(unexpected.length)],
    ["acknowledged by a second primary", splitBrain.join(", ") || "0"],
    [
      "latency p50, p95, p99, longest",
      latency ? [latency.p50, latency.p95, latency.p99, latency.max].map(formatElapsed).join(", ") : "none",
    ],
  ];
}

export function verdict({ ok, account, wholeAt }: DrillResult): string {
  if (ok) return "No acknowledged row was lost, there was one primary at a time, and the cluster is healthy again.";
  const faults = [
    ...(account.lost.length > 0 ? [`${pluralize(account.lost.length, "acknowledged row")} LOST`] : []),
    ...(account.unexpected.length > 0 ? ["the table has unexpected rows (duplicated, refused or never sent)"] : []),
    ...(account.secondPrimary.length > 0 ? ["there were TWO PRIMARIES at once (split brain)"] : []),
    ...(wholeAt === null ? ["the cluster has NOT RECOVERED"] : []),
  ];
  return `${faults.join("; ")}.`;
}

/** The summary for a terminal. The events have been printed already. */
export function renderDrill(result: DrillResult): string {
  const lines = figures(result).map(([name, value]) => `${name.padEnd(34)}${value}`);
  return ["", ...lines, "", verdict(result)].join("\n");
}
