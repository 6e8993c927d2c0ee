import { type Content, type Html, html } from "./html.ts";

/** What browser/timeChart.js draws. Times are in seconds since the epoch (`utc`) or the start (`elapsed`). */
export interface Chart {
  readonly title: string;
  readonly clock: "utc" | "elapsed";
  readonly from: number;
  readonly to: number;
  /** Without a unit, the chart is a time line, which has no y axis. */
  readonly unit?: "count" | "rate" | "bytes" | "share";
  readonly lines: readonly Line[];
  /** Where labels would overlap, those that come first are shown. */
  readonly markers: readonly Marker[];
  readonly bands?: readonly Band[];
}

export interface Line {
  readonly name: string;
  /** An index into the palette. A node has the same colour everywhere. */
  readonly colour: number;
  /** Ordered by time. Null interrupts the line. */
  readonly points: readonly Point[];
}

export type Point = readonly [at: number, value: number | null];

export interface Marker {
  readonly at: number;
  readonly kind: "promotion" | "backup" | "event";
  readonly label: string;
}

interface Band {
  readonly from: number;
  readonly to: number;
  readonly tone: "good" | "warn" | "bad";
}

/** The palette in browser/page.css has six colours. */
export const colourAt = (index: number): number => index % 6;

export function renderChart(chart: Chart, caption?: Content): Html {
  const hasData = chart.lines.length > 0 || chart.bands !== undefined;
  const plot = hasData
    ? html`<time-chart data-chart="${JSON.stringify(chart)}"></time-chart>`
    : html`<p class="empty">No data yet. Running nodes take a sample every 30 s.</p>`;
  return html`<figure class="card"><figcaption><b>${chart.title}</b> ${caption}</figcaption>${plot}</figure>`;
}
