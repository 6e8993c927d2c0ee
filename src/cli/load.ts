import { type LoadOptions, type LoadResult, loadTable, readLoad, writeLoad } from "../operations/drill/load.ts";
import { formatElapsed } from "../operations/drill/report.ts";
import { appliedCluster, prepareApplied } from "../reconcile/appliedCluster.ts";
import { writeStdout } from "../util/output.ts";
import { createProgress } from "../util/progress.ts";
import { interruptibly } from "../util/signals.ts";
import { formatCount } from "../util/units.ts";

export interface LoadCommandOptions extends LoadOptions {
  readonly stack: string;
  /** Read from the standbys, instead of writing to the primary. */
  readonly read?: boolean;
  readonly json?: boolean;
}

/** Generates load and reports its throughput. Exit code 0 if every row was acknowledged or read, 1 if not, 130 after Ctrl-C. */
export async function load({ stack, read, json, ...options }: LoadCommandOptions): Promise<number> {
  const cluster = await appliedCluster(await prepareApplied(stack), stack);
  return interruptibly(async (interrupted) => {
    const label = `${read ? "Reading" : "Inserting"} ${formatCount(options.rows)} rows`;
    const result = await createProgress().step(label, (update) => {
      const onProgress = (done: number) => update(formatCount(done));
      return read
        ? readLoad(cluster.readOnlyConnectionString, options, onProgress, interrupted)
        : writeLoad(cluster.connectionString, options, onProgress, interrupted);
    });
    writeStdout(`${json ? JSON.stringify(result, null, 2) : render(result, read === true)}\n`);
    if (interrupted.aborted) return interrupted.reason;
    return result.done === options.rows ? 0 : 1;
  });
}

function render({ done, refused, indeterminate, seconds, perSecond, latency, errors, run }: LoadResult, read: boolean) {
  const lines = [
    `${formatCount(done)} rows ${read ? "read" : "acknowledged"} in ${seconds.toFixed(1)} s: ${formatCount(perSecond)} a second`,
    latency &&
      `latency p50 ${formatElapsed(latency.p50)}, p95 ${formatElapsed(latency.p95)}, p99 ${formatElapsed(latency.p99)}`,
    refused + indeterminate > 0 && `${formatCount(refused)} refused, ${formatCount(indeterminate)} without an answer`,
    ...Object.entries(errors).map(([message, times]) => `${formatCount(times)} × ${message}`),
    !read && `The rows are kept: select count(*) from ${loadTable} where run = '${run}'`,
  ];
  return lines.filter(Boolean).join("\n");
}
