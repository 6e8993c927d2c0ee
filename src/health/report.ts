import { type Finding, headlineOf } from "../model/finding.ts";
import { textTable } from "../util/textTable.ts";
import { formatBytes } from "../util/units.ts";
import { groupByRootCause } from "./diagnose.ts";
import type { Impact } from "./impact.ts";
import { runbookPath } from "./runbook.ts";

/** The result of one verification: what `verify --json` prints. Holds no secret. */
export interface Report extends Impact {
  readonly stack: string;
  readonly mode: string;
  readonly ok: boolean;
  /** ISO 8601. */
  readonly at: string;
  readonly milliseconds: number;
  readonly findings: readonly Finding[];
}

/** The text report: a line for each passed check, each failure and note in full, and a summary line. */
export function renderReport(report: Report): string {
  const byCheck = Map.groupBy(report.findings, ({ check }) => check);
  const table = textTable(
    [],
    [...byCheck].flatMap(([check, ofCheck]) => {
      const passed = mergeByDetail(ofCheck.filter(({ ok }) => ok)).join("\n");
      return passed ? [["ok", check, passed]] : [];
    }),
  );
  const impact = report.ok ? [] : ["", report.clients, report.recovery];
  return [table, ...impact, ...renderRemedies(report.findings), summariseReport(report)].join("\n");
}

const labels = { good: "Note", bad: "FAIL", unknown: "UNKNOWN" } as const;

/** Each root cause with its remedy, its consequences and its runbook entry. Faults with the same remedy share a paragraph. */
export function renderRemedies(findings: readonly Finding[]): string[] {
  const byRemedy = Map.groupBy(groupByRootCause(findings), ({ finding }) => finding.remedy);
  return [...byRemedy].map(([remedy, causes]) => {
    const roots = causes.map(({ finding }) => finding);
    const consequences = causes.flatMap((each) => each.consequences);
    // A root cause that offers a failover itself knows better which one.
    const fallback = consequences.find((each) => each.fallback)?.fallback;
    const lines = [
      `What to do: ${remedy}`,
      ...(consequences.length > 0 ? [`Consequences: ${summariseConsequences(consequences)}`] : []),
      ...(fallback && !/failover .*--stack/.test(remedy!) ? [fallback] : []),
      `Runbook: ${[...new Set(roots.map(({ check }) => runbookPath(check)))].join(", ")}`,
    ];
    return [
      ...roots.map(
        ({ result, check, node, detail }) => `${labels[result]} ${check}: ${node ? `${node}: ` : ""}${detail}`,
      ),
      ...lines.map((line) => `     ${line}`),
    ].join("\n");
  });
}

/** The first finding of each check. `--json` has all. */
export function summariseConsequences(findings: readonly Finding[]): string {
  const summaries = [...Map.groupBy(findings, ({ check }) => check)].map(([check, [first, ...others]]) => {
    const more = others.length > 0 ? ` (and ${others.length} more)` : "";
    return `${check}: ${headlineOf(first!)}${more}`;
  });
  return summaries.join(" | ");
}

/** One line, such as the stack's output `verification`. */
export function summariseReport({ findings, ok, milliseconds }: Report): string {
  const failed = findings.filter((finding) => !finding.ok).length;
  const checks = new Set(findings.map(({ check }) => check)).size;
  if (!ok) return `verification FAILED: ${failed} of ${findings.length} findings failed`;
  return `replication works: ${findings.length} findings of ${checks} checks, no fault (${milliseconds} ms)`;
}

/** One line for each distinct detail, with the nodes that it applies to. */
function mergeByDetail(findings: readonly Finding[]): string[] {
  return [...Map.groupBy(findings, ({ detail }) => detail)].map(([detail, alike]) =>
    [alike.flatMap(({ node }) => node ?? []).join(", "), detail].filter(Boolean).join(": "),
  );
}

/** A standby's lag, such as `1.2 MB 0.3 s`; empty for other nodes. */
export const formatLag = (bytes: number | null, seconds: number | null): string =>
  bytes === null ? "" : `${formatBytes(bytes)} ${(seconds ?? 0).toFixed(1)} s`;
