import { isClientScope } from "../../model/clusterPlan.ts";
import type { Finding } from "../../model/finding.ts";
import { formatSpan } from "../../util/units.ts";
import { groupByRootCause, type RootCause } from "../diagnose.ts";
import { summariseConsequences } from "../report.ts";
import { runbookPath } from "../runbook.ts";
import type { Status } from "../status.ts";
import type { TopSection } from "../top/sections.ts";
import { renderChart } from "./chart.ts";
import { renderDiagram } from "./diagram.ts";
import { type Page, renderDocument } from "./document.ts";
import { historyCharts } from "./history.ts";
import { type Content, type Html, html, withCode } from "./html.ts";
import { backupMarkers, renderRecoveryWindows } from "./recoveryWindow.ts";
import type { Snapshot } from "./snapshot.ts";

const tones = { healthy: "good", degraded: "warn", down: "bad", unknown: "unknown" } as const;
const kinds = { bad: "Root cause", unknown: "Could not be checked", good: "Note" } as const;

/** `status` as a page that refreshes itself, with the cluster's topology, its last hour, and the lists of `top`. */
export function renderStatusPage(snapshot: Snapshot, top: readonly TopSection[] = []): Page {
  const { stack, mode, health, clients, recovery, faults, backups } = snapshot.status;
  const time = new Date(snapshot.at).toISOString().slice(11, 19);
  const causes = groupByRootCause(faults);
  const failures = causes.filter(({ finding }) => !finding.ok);
  const notes = causes.filter(({ finding }) => finding.ok);
  const backupLines = html`<div>${backups.map((line) => html`<p class="quiet">${withCode(line)}</p>`)}</div>`;
  const content = [
    renderHeader(stack, health, [clients, recovery], `mode ${mode} · as of ${time} UTC`),
    renderCauses(failures),
    section("Cluster", renderDiagram(snapshot)),
    renderCauses(notes),
    renderHistory(snapshot),
    section("Recovery window", [renderRecoveryWindows(snapshot), backupLines]),
    top.map(renderList),
  ];
  return renderDocument(`${stack}: ${health}`, content, { live: true });
}

/** Stands in for the status page until the status can be read again. */
export function renderErrorPage(stack: string, message: string): Page {
  const header = renderHeader(stack, "unknown", ["The cluster's status could not be read", message]);
  return renderDocument(`${stack}: unknown`, header, { live: true });
}

function renderHeader(stack: string, health: Status["health"] | "unknown", lines: readonly string[], about = ""): Html {
  return html`<header>
<h1><span id="stack">${stack}</span> <span id="health" class="badge ${tones[health]}">${health}</span></h1>
<small>${about}</small>
<div id="summary">${lines.map((line) => html`<p>${withCode(line)}</p>`)}</div></header>`;
}

const section = (title: Content, content: Content): Html => html`<section><h2>${title}</h2>${content}</section>`;

/** As in `status`, causes with the same remedy share a card. */
function renderCauses(causes: readonly RootCause[]): Html[] {
  return [...Map.groupBy(causes, ({ finding }) => finding.remedy!)].map(([remedy, alike]) => {
    const roots = alike.map(({ finding }) => finding);
    const consequences = alike.flatMap((each) => each.consequences);
    const { result } = roots[0]!;
    const rows = Object.entries({
      "What to do": remedy,
      Consequences: summariseConsequences(consequences),
      Otherwise: consequences.findLast(({ fallback }) => fallback)?.fallback,
      Runbook: [...new Set(roots.map(({ check }) => runbookPath(check)))].join(", "),
    });
    return html`<article class="card cause ${result === "bad" ? "bad" : "warn"}">
<h2>${kinds[result]}</h2>${roots.map(renderFinding)}
<dl>${rows.map(([name, text]) => text && html`<dt>${name}</dt><dd>${withCode(text)}</dd>`)}</dl></article>`;
  });
}

function renderFinding({ node, detail }: Finding): Html {
  const [headline, ...more] = detail.split("\n").map((line) => line.trim());
  const quoted = more.length > 0 && html`<pre>${more.join("\n")}</pre>`;
  return html`<p><b>${node && `${node}: `}${withCode(headline!)}</b></p>${quoted}`;
}

function renderHistory({ plan, history, backups, at }: Snapshot): Html {
  const ofClients = "noAnswer" in backups ? [] : backups.filter(({ scope }) => isClientScope(plan, scope));
  const charts = historyCharts(plan, history, ofClients.flatMap(backupMarkers), at / 1000);
  if (charts.every(({ lines }) => lines.length === 0))
    return section(
      "Last hour",
      html`<p class="card">There are no charts, because no node has returned its history.</p>`,
    );
  const { from, to } = charts[0]!;
  const title = html`Last ${formatSpan(1000 * (to - from))} <small>times in UTC</small>`;
  return section(title, html`<div class="columns">${charts.map((each) => renderChart(each))}</div>`);
}

function renderList({ title, head, rows, note }: TopSection): Html {
  const body = rows.map((cells) => html`<tr>${cells.map((cell) => html`<td>${cell}</td>`)}</tr>`);
  const table = rows.length > 0 && html`<table><tr>${head.map((cell) => html`<th>${cell}</th>`)}</tr>${body}</table>`;
  const remark = note ?? (table ? undefined : "none");
  const content = [table, remark && html`<p class="quiet">${withCode(remark)}</p>`];
  return section(title, html`<div class="card list">${content}</div>`);
}
