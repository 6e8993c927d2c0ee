import { type Chart, type Point, renderChart } from "../../health/page/chart.ts";
import { renderDocument } from "../../health/page/document.ts";
import { html } from "../../health/page/html.ts";
import { formatMinute } from "../../util/units.ts";
import type { DrillResult } from "./drill.ts";
import { figures, formatElapsed, verdict } from "./report.ts";
import type { ScenarioName } from "./scenarioNames.ts";
import { throughputPeriodMs } from "./witness.ts";

const titles: Readonly<Record<ScenarioName, string>> = {
  kill: "the primary is killed",
  stop: "the primary is stopped",
  restart: "the primary is restarted",
  postmaster: "the primary's postmaster is killed",
  pause: "the primary is frozen",
  network: "the primary is disconnected",
  host: "the primary's host fails",
  cable: "the primary's host is isolated",
  switchover: "a planned switchover",
  site: "switchovers between the sites",
  upgrade: "a major upgrade and its rollback",
  arbiter: "etcd is killed",
  proxy: "the proxy is killed",
  "full-house": "all connections are in use",
  "replica-loss": "a standby is killed",
  "kill-lagging": "the primary is killed while its standbys lag",
};

/** A self-contained HTML page: the results, a chart of the acknowledged rows over time, and the events. */
export function drillPage(result: DrillResult): string {
  const { stack, mode, scenario, startedAt, ok, events } = result;
  const title = `Drill: ${titles[scenario]}`;
  const all = figures(result);
  const main = all.slice(0, 2).map(([name, value]) => html`<p class="card"><b>${value}</b> ${name}</p>`);
  const details = all.slice(2).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`);
  const steps = events.map(({ at, what }) => html`<li><time>${formatElapsed(at)}</time> ${what}</li>`);
  const content = html`<header>
<h1>${title} <span class="badge ${ok ? "good" : "bad"}">${ok ? "passed" : "failed"}</span></h1>
<small>stack ${stack} · mode ${mode} · ${formatMinute(Date.parse(startedAt))}</small>
<p id="summary">${verdict(result)}</p></header>
<div class="figures">${main}</div>
${renderChart(throughputChart(result), html`<small>Numbers mark the events, and red the longest gap.</small>`)}
<div class="columns">
<div class="card"><h2>Events</h2><ol>${steps}</ol></div>
<div class="card"><h2>Details</h2><dl>${details}</dl></div>
</div>`;
  return renderDocument(`${title} (${stack})`, content).text;
}

function throughputChart({ events, account }: DrillResult): Chart {
  const period = throughputPeriodMs / 1000;
  // The last period is incomplete, and would look like a drop.
  const complete = account.throughput.slice(0, Math.floor(account.milliseconds / throughputPeriodMs));
  const steps = [...complete, ...complete.slice(-1)]; // the repeated value ends the last step
  const points = steps.map((rows, index): Point => [index * period, rows / period]);
  return {
    title: "Acknowledged rows per second",
    clock: "elapsed",
    unit: "rate",
    from: 0,
    to: complete.length * period,
    lines: [{ name: "rows", colour: 0, points }],
    markers: events.map(({ at }, index) => ({ at: at / 1000, kind: "event", label: `${index + 1}` })),
    bands: [{ from: account.longestGap.from / 1000, to: account.longestGap.to / 1000, tone: "bad" }],
  };
}
