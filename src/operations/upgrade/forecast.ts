import { imageOf } from "../../docker/buildImage.ts";
import { containerOf, engineOf } from "../../docker/clusterContainers.ts";
import { findDiskShortages } from "../../docker/diskNeeds.ts";
import { distributeImage } from "../../docker/distributeImage.ts";
import { Side } from "../../features/upgrade/sides.ts";
import type { Declared } from "../../model/change.ts";
import { containersWithRole } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { formatDuration, type Progress } from "../../util/progress.ts";
import { formatBytes } from "../../util/units.ts";
import { readCdcSlots } from "./cdcClients.ts";
import { estimateResources, findObstacles, readHostResources, readScopeSize } from "./obstacles.ts";
import { rehearse } from "./rehearsal.ts";

/** What an upgrade would take and what blocks it, as lines of text. */
export interface Forecast {
  readonly costs: string[];
  /** Any of these prevents the upgrade from starting. */
  readonly obstacles: string[];
  readonly notes: string[];
}

/** The time that proxies and poolers need to route clients to the other side. */
const shortestPauseMs = 700;

/** Checks the running cluster, and rehearses the copy on its newest backup. Changes nothing in the cluster. */
export async function forecast(
  { spec, plan }: Declared,
  version: number,
  progress: Progress,
  withRehearsal = true,
): Promise<Forecast> {
  await using resources = new AsyncDisposableStack();
  const sides = await Promise.all(plan.scopes.map(async (scope) => resources.use(await Side.find(plan, scope))));
  const sizes = await Promise.all(sides.map(readScopeSize));
  const needs = (await readHostResources(plan)).map((available) => estimateResources(plan, sizes, available));
  const result: Forecast = {
    costs: needs.flatMap(({ costs }) => costs),
    obstacles: needs.flatMap(({ obstacles }) => obstacles),
    notes: [],
  };
  const inFolders = plan.nodes
    .filter(({ dataFolder }) => dataFolder)
    .map(({ name, scope }) => {
      const bytes = sizes.find((size) => size.scope === scope)!.data;
      return { name, container: containerOf(plan, name), path: paths.dataVolume, bytes };
    });
  for (const shortage of await findDiskShortages(inFolders))
    result.obstacles.push(`not enough disk space: ${shortage}`);
  const hasResources = result.obstacles.length === 0;
  for (const side of sides) {
    result.obstacles.push(...(await findObstacles(side)));
    for (const { name } of await readCdcSlots(side))
      result.notes.push(
        `the CDC client of slot ${name} must be connected during the cutover, and may receive the last changes twice`,
      );
  }
  const [backupContainer] = containersWithRole(plan, "backup");
  if (!backupContainer)
    result.notes.push("no rehearsal, because backups are off: errors will only show during the real copy");
  if (!backupContainer || !hasResources || !withRehearsal) return result;
  const image = imageOf({ ...spec, postgres: version });
  const dockerHosts = plan.hosts.flatMap(({ docker }) => docker ?? []);
  try {
    await progress.step(`Building the image with PostgreSQL ${version}`, (update) =>
      distributeImage(engineOf(plan, backupContainer.host), image, dockerHosts, update),
    );
  } catch (error) {
    const { message } = error as Error;
    const [missingExtension] = /^Debian has no extension .*/m.exec(message) ?? [];
    result.obstacles.push(missingExtension ? `${missingExtension} Remove it, or wait for its package` : message);
    return result;
  }
  const time = { copyMs: 0, pauseMs: shortestPauseMs };
  for (const side of sides) {
    const checkWal = await measureWalRate(side);
    const { copyMs, pauseMs, obstacles, notes } = await rehearse(side, version, image.name, progress);
    const withScope = (line: string) => (sides.length > 1 ? `${side.scope.name}: ${line}` : line);
    // The real copy takes longer: it also goes to the standbys and the WAL archive, and every row is compared.
    const realCopyMs = copyMs * (1 + side.scope.nodes.length / 3);
    result.obstacles.push(...[...obstacles, ...(await checkWal(realCopyMs))].map(withScope));
    result.notes.push(...notes.map(withScope));
    time.copyMs += realCopyMs;
    time.pauseMs += pauseMs;
  }
  result.costs.unshift(
    `time: about ${formatDuration(time.copyMs)} for the copy, without downtime; the cutover pauses writes for about ${formatDuration(time.pauseMs)}`,
  );
  return result;
}

/** Starts measuring the WAL rate. The returned function checks whether a slot could retain the WAL of `durationMs` at that rate. */
async function measureWalRate(side: Side): Promise<(durationMs: number) => Promise<readonly string[]>> {
  const query =
    "select wal_bytes::float8 as written, pg_size_bytes(current_setting('max_slot_wal_keep_size'))::float8 as kept from pg_stat_wal";
  const sample = async () => ({
    at: performance.now(),
    ...(await side.rows<{ written: number; kept: number }>(query))[0]!,
  });
  const first = await sample();
  return async (durationMs) => {
    const { at, written, kept } = await sample();
    return checkWalRetention(((written - first.written) / (at - first.at)) * durationMs, kept);
  };
}

/** Returns an obstacle if the WAL written during the copy comes close to `max_slot_wal_keep_size`. In bytes; negative means no limit. */
export function checkWalRetention(written: number, kept: number): readonly string[] {
  if (kept < 0 || 1.5 * written < kept) return [];
  const setting = `max_slot_wal_keep_size: ${Math.ceil((3 * written) / 2 ** 30)}GB`;
  return [
    `not enough WAL retention: clients write about ${formatBytes(written)} of WAL during the copy, but a slot retains only ${formatBytes(kept)}. Wait for less load, or add to \`parameters\`: ${setting}`,
  ];
}

export function renderForecast({ costs, obstacles, notes }: Forecast, version: number): string {
  const section = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : [title, ...lines.map((line) => `  ${line}`)];
  return [
    ...section(`An upgrade to PostgreSQL ${version} takes:`, costs),
    ...section("Good to know:", notes),
    ...(obstacles.length > 0 ? section("It is blocked by:", obstacles) : ["Nothing blocks the upgrade."]),
  ].join("\n");
}
