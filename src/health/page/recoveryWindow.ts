import type { ScopeBackups } from "../../features/backups/readBackups.ts";
import { formatMinute } from "../../util/units.ts";
import { type Chart, type Marker, renderChart } from "./chart.ts";
import { type Content, type Html, html } from "./html.ts";
import type { Snapshot } from "./snapshot.ts";

/** Full backups first, so that they keep their labels where space is short. */
export function backupMarkers({ backups }: ScopeBackups): Marker[] {
  const ordered = backups
    .toReversed()
    .sort((one, other) => Number(other.kind === "full") - Number(one.kind === "full"));
  return ordered.map(({ endedAt, kind }) => ({
    at: endedAt / 1000,
    kind: "backup",
    label: kind === "full" ? "full backup" : "backup",
  }));
}

const notice = (text: string): Html => html`<p class="card">${text}</p>`;

/** A time line for each Patroni cluster, from its oldest backup until now. */
export function renderRecoveryWindows(snapshot: Snapshot): Content {
  const { plan, backups } = snapshot;
  if (!plan.backups) return notice("There is none: backups are turned off.");
  if ("noAnswer" in backups) return notice(`Unknown, because the backups could not be listed: ${backups.noAnswer}`);
  return backups.map((each) => renderWindow(snapshot, each));
}

/** The window ends at the last archived WAL: nothing later is known to be in the repository. */
function renderWindow({ plan, status, at }: Snapshot, state: ScopeBackups): Html {
  const { scope, backups, restorableSince: start, newestWalAt, fault } = state;
  const prefix = plan.scopes.length > 1 ? `${scope}: ` : "";
  if (start === undefined) return notice(`${prefix}There is none until the next backup has finished.`);
  const end = Math.max(newestWalAt ?? start, backups.at(-1)!.endedAt);
  const isUncertain = fault !== undefined || status.faults.some(({ ok, check }) => !ok && check === "backup");
  const chart: Chart = {
    title: `${prefix}${isUncertain ? "Uncertain while backups fail" : "Restorable"}`,
    clock: "utc",
    from: backups[0]!.startedAt / 1000,
    to: Math.max(at, end) / 1000,
    lines: [],
    markers: backupMarkers(state),
    bands: [{ from: start / 1000, to: end / 1000, tone: isUncertain ? "warn" : "good" }],
  };
  return renderChart(chart, `from ${formatMinute(start)} to ${formatMinute(end)}, when WAL was last archived`);
}
