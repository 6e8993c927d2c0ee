// <time-chart>: draws the `Chart` in its `data-chart` attribute with uPlot.

/** @import { Chart, Line } from "../chart.ts" */

const [minute, hour, day] = [60, 3600, 86_400];
const timeSteps = [
  ...[1, minute].flatMap((unit) => [1, 2, 5, 10, 15, 30].map((count) => count * unit)),
  ...[1, 2, 3, 6, 12].map((count) => count * hour),
  ...[1, 2, 7, 14, 30, 90, 365, 3650].map((count) => count * day),
];
const darkMode = matchMedia("(prefers-color-scheme: dark)");
const labelHeight = 16;

/** @param {Chart} chart */
const labelRows = ({ unit }) => (unit ? 2 : 1);

/** @param {number} value */
const formatNumber = (value) => value.toLocaleString("en", { maximumFractionDigits: value < 100 ? 1 : 0 });

/** @param {number} value */
function formatBytes(value) {
  const power = value < 1 ? 0 : Math.min(4, Math.floor(Math.log10(value) / 3));
  return `${formatNumber(value / 1000 ** power)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/**
 * `least`: the lowest top of the y axis, so that an idle cluster's noise does not fill the chart.
 * @type {Record<NonNullable<Chart["unit"]>, { least: number, format: (value: number) => string }>}
 */
const units = {
  count: { least: 4, format: formatNumber },
  rate: { least: 10, format: (value) => `${formatNumber(value)}/s` },
  bytes: { least: 1000, format: formatBytes },
  share: { least: 1, format: (value) => `${Math.floor(100 * value)} %` },
};

/** @param {Chart} chart @param {number} at @param {number} step the seconds between two ticks */
function formatTime({ clock }, at, step = 1) {
  if (clock === "elapsed") return `${formatNumber(at)} s`;
  const date = new Date(1000 * at);
  if (step >= hour && at % day === 0)
    return date.toLocaleDateString("en-GB", { day: "numeric", month: "short", timeZone: "UTC" });
  return date.toISOString().slice(11, step < minute ? 19 : 16);
}

/** Round values from zero to at least `highest`, at most five. @param {number} highest */
function ticksUpTo(highest) {
  const power = 10 ** Math.floor(Math.log10(highest / 4));
  const step = power * ([1, 2, 5].find((each) => 4 * each * power >= highest) ?? 10);
  return Array.from({ length: Math.ceil(highest / step) + 1 }, (_, index) => index * step);
}

/** The points without a neighbour, which no line would show. @param {Line["points"]} points */
function isolatedTimes(points) {
  /** @param {number} index */
  const has = (index) => typeof points[index]?.[1] === "number";
  return points.filter((_, index) => has(index) && !has(index - 1) && !has(index + 1)).map(([at]) => at);
}

/** @param {Chart} chart @param {CSSStyleDeclaration} style @returns {Omit<uPlot.Options, "width">} */
function optionsOf(chart, style) {
  const { least, format } = units[chart.unit ?? "count"];
  const values = chart.lines.flatMap(({ points }) => points.map(([, value]) => value ?? 0));
  const ticks = ticksUpTo(values.reduce((one, other) => Math.max(one, other), least));
  const hasValues = chart.unit !== undefined;
  const isDrill = chart.clock === "elapsed";
  const rule = { stroke: style.getPropertyValue("--line"), width: 1 };
  const axis = { stroke: style.getPropertyValue("--quiet"), font: `12px ${style.fontFamily}` };
  /** The time under the cursor, or the end. @param {uPlot} plot */
  const shownTime = (plot) => plot.data[0][plot.cursor.idx ?? -1] ?? chart.to;
  /** @param {Line} line @returns {uPlot.Series} */
  const seriesOf = ({ name, colour, points }) => ({
    label: name,
    stroke: style.getPropertyValue(`--colour-${colour}`),
    width: 2,
    points: { show: false, size: 4, filter: (plot) => isolatedTimes(points).map((at) => plot.valToIdx(at)) },
    ...(chart.unit === "rate" && { fill: `${style.getPropertyValue(`--colour-${colour}`)}22` }),
    ...(isDrill && uPlot.paths.stepped && { paths: uPlot.paths.stepped({ align: 1 }) }),
    // Nodes take their samples at different times.
    value(plot) {
      const value = points.findLast(([at]) => at <= shownTime(plot))?.[1] ?? null;
      return value === null ? "–" : format(value);
    },
  });
  return {
    height: Number(style.getPropertyValue("--height")),
    padding: [labelRows(chart) * labelHeight + 2, 24, 0, hasValues ? 0 : 24],
    cursor: { show: hasValues && !isDrill, y: false, drag: { x: false, y: false } },
    legend: { show: hasValues && !isDrill },
    scales: { x: { time: false, range: [chart.from, chart.to] }, y: { range: [0, 1.06 * Math.max(...ticks)] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: 64,
        incrs: timeSteps,
        grid: { show: false },
        ticks: { ...rule, size: 4 },
        values: (_plot, times, _axis, _space, step) => times.map((at) => formatTime(chart, at, step)),
      },
      {
        ...axis,
        show: hasValues,
        size: Math.max(48, ...ticks.map((tick) => 8 * format(tick).length)),
        grid: rule,
        ticks: { show: false },
        splits: () => ticks,
        values: () => ticks.map(format),
      },
    ],
    series: [{ label: "at", value: (plot) => formatTime(chart, shownTime(plot)) }, ...chart.lines.map(seriesOf)],
    hooks: { ready: [(plot) => annotate(plot, chart)] },
  };
}

/** @param {Chart} chart @returns {uPlot.AlignedData} */
function dataOf({ from, to, lines }) {
  if (lines.length === 0) return [[from, to]];
  // uPlot's JoinNullMode.Expand: a gap lasts until the line's own next point, rather than that of another line.
  const expandGaps = 2;
  return uPlot.join(
    lines.map(({ points }) => [points.map(([at]) => at), points.map(([, value]) => value)]),
    lines.map(() => [expandGaps, expandGaps]),
  );
}

/** @param {HTMLElement} parent @param {string} className @param {string} textContent */
const add = (parent, className, textContent = "") =>
  parent.appendChild(Object.assign(document.createElement("div"), { className, textContent }));

/**
 * Adds bands and markers. A label that fits in no row is left to its marker's tooltip.
 * @param {uPlot} plot @param {Chart} chart
 */
function annotate(plot, chart) {
  for (const { from, to, tone } of chart.bands ?? []) {
    const [left, right] = [plot.valToPos(from, "x"), plot.valToPos(to, "x")];
    Object.assign(add(plot.under, `band ${tone}`).style, { left: `${left}px`, width: `${right - left}px` });
  }
  /** @type {{ left: number, right: number }[][]} */
  const rows = Array.from({ length: labelRows(chart) }, () => []);
  for (const { at, kind, label } of chart.markers) {
    const x = plot.valToPos(at, "x");
    const marker = add(plot.over, `marker ${kind}`);
    marker.title = `${formatTime(chart, at)}: ${label}`;
    marker.style.left = `${x}px`;
    const text = add(plot.over, `label ${kind}`, label);
    const width = text.offsetWidth;
    const left = Math.max(-20, Math.min(x - width / 2, plot.over.clientWidth + 20 - width));
    const row = rows.find((taken) => taken.every((each) => each.right <= left || each.left >= left + width));
    if (row) {
      row.push({ left, right: left + width });
      Object.assign(text.style, { left: `${left}px`, top: `${-2 - labelHeight * (rows.indexOf(row) + 1)}px` });
    } else text.remove();
  }
}

class TimeChart extends HTMLElement {
  /** @type {uPlot | undefined} */
  #plot;
  #observer = new ResizeObserver(() => {
    if (this.clientWidth !== this.#plot?.width) requestAnimationFrame(this.#draw);
  });

  connectedCallback() {
    this.#draw();
    this.#observer.observe(this);
    darkMode.addEventListener("change", this.#draw);
  }

  disconnectedCallback() {
    this.#plot?.destroy();
    this.#observer.disconnect();
    darkMode.removeEventListener("change", this.#draw);
  }

  #draw = () => {
    if (!this.isConnected) return;
    /** @type {Chart} */
    const chart = JSON.parse(this.dataset.chart ?? "");
    this.className = chart.unit ? chart.clock : "time-line";
    const options = { ...optionsOf(chart, getComputedStyle(this)), width: this.clientWidth };
    this.#plot?.destroy();
    this.#plot = new uPlot(options, dataOf(chart), this);
  };
}

customElements.define("time-chart", TimeChart);
