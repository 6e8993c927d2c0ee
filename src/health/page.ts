import type { Finding } from "../model/finding.ts";
import { formatBytes, formatSpan } from "../util/units.ts";
import { runbookPath } from "./runbook.ts";
import type { MemberStatus, Status } from "./status.ts";
import type { TopSection } from "./top/sections.ts";

/** One sample of the metrics that a node keeps for an hour. `at` is in seconds since the epoch. */
export interface HistorySample {
  readonly at: number;
  /** 1 if the node was the primary. */
  readonly leads?: number;
  readonly transactions_total?: number;
  readonly sessions?: number;
  readonly replication_lag_bytes?: number;
  readonly disk_used_ratio?: number;
}

const style = `
:root { color-scheme: light dark; --text: #1c2024; --quiet: #5b636c; --page: #f6f7f8; --card: #fff; --line: #d9dde1;
  --good: #1a7f37; --warn: #9a5b00; --bad: #c02020; --0: #2563c9; --1: #b4510c; --2: #7b3fb5; --3: #0a7c74; --4: #a3265f; }
@media (prefers-color-scheme: dark) {
  :root { --text: #e6e9ec; --quiet: #9aa4ae; --page: #14171a; --card: #1d2125; --line: #363c42;
    --good: #4cc26a; --warn: #e0a13a; --bad: #ff7b72; --0: #7aa7f7; --1: #f0985a; --2: #c095ec; --3: #4fc4ba; --4: #ec7fae; }
}
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 70rem; padding: 1rem; font: 1rem/1.45 system-ui, sans-serif; color: var(--text); background: var(--page); }
h1 { font-size: 1.5rem; margin: 0; } h2 { font-size: 1.1rem; margin: 1.6rem 0 .6rem; }
p, ul { margin: .3rem 0; } small, .quiet { color: var(--quiet); font-size: .875rem; }
.healthy { color: var(--good); } .degraded { color: var(--warn); } .down { color: var(--bad); }
.grid { display: grid; gap: .7rem; grid-template-columns: repeat(auto-fill, minmax(min(100%, 10rem), 1fr)); }
.charts { grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr)); }
.card { background: var(--card); border: 1px solid var(--line); border-radius: .5rem; padding: .7rem .9rem; overflow-wrap: anywhere; }
.fault { border-left: .3rem solid var(--bad); margin-bottom: .6rem; white-space: pre-line; } .note { border-left-color: var(--warn); }
code { font: .875em ui-monospace, monospace; background: var(--page); border-radius: .25rem; padding: .1em .3em; }
svg { display: block; width: 100%; height: 7rem; margin: .3rem 0; border-bottom: 1px solid var(--line); } .ends { display: flex; justify-content: space-between; }
table { border-collapse: collapse; width: 100%; font-size: .875rem; } .list { overflow-x: auto; } th { color: var(--quiet); font-weight: normal; }
th, td { padding: .2rem .9rem .2rem 0; text-align: left; vertical-align: top; white-space: nowrap; } td { border-top: 1px solid var(--line); }
td:last-child { white-space: normal; width: 100%; min-width: 16rem; font-family: ui-monospace, monospace; }
path { fill: none; stroke-width: 2; vector-effect: non-scaling-stroke; }`;

const headlines = {
  healthy: "healthy",
  degraded: "degraded: clients can write, but some checks have failed",
  down: "down: clients cannot write",
} as const;

/** `status` as an HTML page, with charts of the last hour. The page has no scripts and loads no resources. */
export function renderPage(
  status: Status,
  history: Readonly<Record<string, readonly HistorySample[]>>,
  now: number,
  top: readonly TopSection[] = [],
): string {
  const { stack, mode, health, down, faults, members, backups } = status;
  const cards = faults.length > 0 ? `<h2>What to do</h2>${faults.map(findingCard).join("")}` : "";
  const reasons = down.map((reason) => `<p class="down">${escapeHtml(reason)}</p>`).join("");
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<meta http-equiv="refresh" content="10"><link rel="icon" href="data:,"><title>${escapeHtml(stack)}: ${health}</title><style>${style}</style></head>
<body><header><h1>${escapeHtml(stack)}: <span class="${health}">${headlines[health]}</span></h1>
<small>mode ${mode}, ${new Date(now).toLocaleTimeString("en-GB")}; refreshes every 10 s</small></header>
${reasons}${cards}
<h2>Now</h2><div class="grid">${members.map((each) => memberCard(each, now)).join("")}</div>
${backups.map((line) => `<p class="quiet">${escapeHtml(line)}</p>`).join("")}
${renderHour(history, now)}${top.map(renderSection).join("")}</body></html>
`;
}

const findingCard = ({ check, node, ok, detail, remedy }: Finding) => `
<div class="card fault${ok ? " note" : ""}"><b>${escapeHtml(node ? `${check}, ${node}` : check)}</b>: ${escapeHtml(detail)}
<span class="quiet">What to do:</span> ${markCommands(escapeHtml(remedy ?? ""))}
<span class="quiet">Runbook:</span> <code>${escapeHtml(runbookPath(check))}</code></div>`;

const markCommands = (text: string) => text.replaceAll(/`([^`]+)`/g, "<code>$1</code>");

function renderSection({ title, head, rows, note }: TopSection): string {
  const row = (tag: string, cells: readonly string[]) =>
    `<tr>${cells.map((cell) => `<${tag}>${escapeHtml(cell)}</${tag}>`).join("")}</tr>`;
  const table =
    rows.length > 0 ? `<table>${row("th", head)}${rows.map((cells) => row("td", cells)).join("")}</table>` : "";
  const remark = note ? `<p class="quiet">${markCommands(escapeHtml(note))}</p>` : "";
  return `\n<h2>${escapeHtml(title)}</h2><div class="card list">${table + remark || "none"}</div>`;
}

function memberCard(
  { name, role, state, timeline, syncState, lagBytes, lagSeconds, since }: MemberStatus,
  now: number,
) {
  const isHealthy = ["running", "streaming"].includes(state);
  const details = [
    timeline === null ? "" : `timeline ${timeline}`,
    syncState ?? "",
    lagBytes ? `${formatBytes(lagBytes)}, ${(lagSeconds ?? 0).toFixed(1)} s behind` : "",
    since === null ? "" : `for ${formatSpan(now - Date.parse(since))}`,
  ].filter(Boolean);
  return `<div class="card"><b>${escapeHtml(name)}</b> ${role === name ? "" : escapeHtml(role ?? "?")}
<div class="${isHealthy ? "healthy" : "down"}">${escapeHtml(state)}</div><small>${escapeHtml(details.join(" · "))}</small></div>`;
}

function renderHour(history: Readonly<Record<string, readonly HistorySample[]>>, now: number): string {
  const lines = (
    value: (sample: HistorySample, before: HistorySample | undefined) => number | undefined,
  ): Chart["lines"] =>
    Object.entries(history).map(([name, samples]) => ({
      name,
      points: samples.flatMap((sample, index) => {
        const y = value(sample, samples[index - 1]);
        return y === undefined ? [] : [{ at: sample.at, value: y }];
      }),
    }));
  const count = (value: number) => value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });
  const charts: readonly Chart[] = [
    { title: "Transactions per second", lines: lines(transactionRate), format: count },
    { title: "Sessions", lines: lines(({ sessions }) => sessions), format: count },
    {
      title: "Replication lag",
      lines: lines(({ leads, replication_lag_bytes }) => (leads ? (replication_lag_bytes ?? 0) : undefined)),
      format: formatBytes,
    },
    {
      title: "Disk in use",
      lines: lines(({ disk_used_ratio }) => disk_used_ratio),
      format: (value) => `${Math.round(100 * value)} %`,
      top: 1,
    },
  ];
  return `<h2>The last hour</h2><div class="grid charts">${charts.map((each) => renderChart(each, now / 1000)).join("")}</div>`;
}

/** Transactions per second. Undefined after a gap, and after the server's counters were reset. */
function transactionRate(
  { at, transactions_total: now }: HistorySample,
  before: HistorySample | undefined,
): number | undefined {
  const then = before?.transactions_total;
  return now === undefined || then === undefined || now < then ? undefined : (now - then) / (at - before!.at);
}

/** A line chart of the last hour. */
interface Chart {
  readonly title: string;
  readonly lines: readonly { readonly name: string; readonly points: readonly Point[] }[];
  readonly format: (value: number) => string;
  /** The top of the y axis; by default the highest value. */
  readonly top?: number;
}

/** `at` in seconds since the epoch. */
interface Point {
  readonly at: number;
  readonly value: number;
}

const [width, height, hourSeconds] = [720, 100, 3600];
/** A line is broken where two points are this far apart. */
const maxGapSeconds = 100;

function renderChart({ title, lines, format, top }: Chart, now: number): string {
  const highest = top ?? Math.max(0, ...lines.flatMap(({ points }) => points.map(({ value }) => value)));
  const coordinates = ({ at, value }: Point) =>
    `${(width * (1 - (now - at) / hourSeconds)).toFixed(1)} ${(height * (1 - value / (highest || 1))).toFixed(1)}`;
  const drawn = lines.filter(({ points }) => points.length > 0);
  const paths = drawn.map(({ points }, index) => {
    const steps = points.map((point, each) => {
      const continues = each > 0 && point.at - points[each - 1]!.at < maxGapSeconds;
      return `${continues ? "L" : "M"}${coordinates(point)}`;
    });
    return `<path d="${steps.join("")}" stroke="var(--${index % 5})"/>`;
  });
  const names = drawn.map(
    ({ name, points }, index) =>
      `<span style="color:var(--${index % 5})">${escapeHtml(name)} ${escapeHtml(format(points.at(-1)!.value))}</span>`,
  );
  const label = `${title} over the last hour, at most ${format(highest)}`;
  return `<div class="card"><div class="ends"><b>${escapeHtml(title)}</b><small>${escapeHtml(format(highest))}</small></div>
<svg viewBox="0 -2 ${width} ${height + 4}" preserveAspectRatio="none" role="img" aria-label="${escapeHtml(label)}">${paths.join("")}</svg>
<small class="ends"><span>1 h ago</span><span>${names.join(" · ") || "no data yet"}</span><span>now</span></small></div>`;
}

const entities: Record<string, string> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#39;" };

/** Escapes text for HTML content and attribute values. */
export const escapeHtml = (text: string): string => text.replaceAll(/[&<>"']/g, (character) => entities[character]!);
