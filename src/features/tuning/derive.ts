import type { Parameters, ResourcesSpec } from "../../model/clusterSpec.ts";
import { formatNumber } from "../../model/keys/parameters.ts";

// The formulas of `tuning: auto`. docs/how-to/tuning.md lists them, and ADR 0086 has the memory budget.

const [MB, GB] = [2 ** 20, 2 ** 30];

const clamp = (value: number, min: number, max = Number.POSITIVE_INFINITY) => Math.min(Math.max(value, min), max);
const wholeMegabytes = (bytes: number) => Math.floor(bytes / MB) * MB;
export const size = (bytes: number): string => formatNumber(wholeMegabytes(bytes), "B");

/** The size of /dev/shm for a node with `memory` bytes. Never below the default without tuning. */
export const deriveShmSize = (memory: number): number => clamp(wholeMegabytes(memory / 8), 256 * MB);

/** The parameters that follow from one node's limits. */
export function deriveParameters({ memory, shmSize, cpus }: ResourcesSpec, maxConnections: number): Parameters {
  return {
    shared_buffers: size(memory / 4),
    effective_cache_size: size((memory * 3) / 4),
    // Every session may use four times work_mem at once, as two hash joins do, within a third of the memory. Parallel
    // hash joins live in /dev/shm, so the ratio of the two defaults is kept.
    work_mem: size(clamp(Math.min(memory / 3 / (4 * maxConnections), shmSize / 64), 4 * MB, 128 * MB)),
    // A parallel vacuum or index build allocates all of this in /dev/shm.
    maintenance_work_mem: size(clamp(Math.min(memory / 16, shmSize / 2), 64 * MB, 2 * GB)),
    // Otherwise each of the three workers would take maintenance_work_mem.
    autovacuum_work_mem: size(clamp(memory / 48, 16 * MB, GB)),
    ...(cpus !== undefined && {
      max_parallel_workers: `${Math.floor(cpus)}`,
      max_parallel_workers_per_gather: `${clamp(Math.floor(cpus / 2), 0, 4)}`,
      max_parallel_maintenance_workers: `${clamp(Math.floor(cpus / 2), 0, 4)}`,
    }),
  };
}

/** The parameters that are the same on all nodes. */
export function deriveSharedParameters(nodes: readonly ResourcesSpec[]): Parameters {
  const mostCpus = Math.floor(Math.max(...nodes.map(({ cpus = 0 }) => cpus)));
  return {
    // Parallel queries must leave workers for logical replication and pg_cron.
    ...(mostCpus >= 8 && { max_worker_processes: `${mostCpus + 8}` }),
    checkpoint_timeout: "15min",
    wal_compression: "lz4",
    autovacuum_vacuum_scale_factor: "0.05",
    autovacuum_analyze_scale_factor: "0.05",
    autovacuum_vacuum_cost_limit: "1000",
    random_page_cost: "1.1",
    effective_io_concurrency: "16",
    log_checkpoints: "on",
    log_lock_waits: "on",
    log_min_duration_statement: "1s",
    // Bind parameters are users' data, and utility statements are recorded with their literals, such as passwords.
    log_parameter_max_length: "0",
    "pg_stat_statements.track_utility": "off",
  };
}
