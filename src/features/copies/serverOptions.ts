import { parse } from "yaml";
import { clientScope } from "../../model/clusterPlan.ts";
import type { Settings } from "../../model/feature.ts";
import { paths } from "../../model/paths.ts";
import type { PlanWithCopies } from "./feature.ts";

/** The settings that a copy takes from production, because they decide how SQL behaves. Any other might hold a secret. */
export const copiedSettings =
  /^(shared_preload_libraries|cron\.database_name|max_prepared_transactions|search_path|timezone|datestyle|(lock|statement)_timeout|default_(text_search_config|toast_compression|statistics_target|transaction_isolation)|jit|enable_\w+|[a-z_]+_cost|effective_cache_size|(from|join)_collapse_limit)$/i;

/** The options of every server that builds or runs a copy. None of them has a background worker, and so none runs a scheduled job. */
export function serverOptions(plan: PlanWithCopies): string[] {
  const { parameters } = (parse(clientScope(plan).settings) as Settings).postgresql;
  const share = (divisor: number) => `${Math.floor(plan.copies.memory / divisor / 1024)}kB`;
  const options = {
    ...Object.fromEntries(Object.entries(parameters).filter(([name]) => copiedSettings.test(name))),
    shared_buffers: share(8),
    maintenance_work_mem: share(8),
    work_mem: share(128),
    max_locks_per_transaction: 1024, // pg_dump locks every table
    max_worker_processes: 0,
    max_logical_replication_workers: 0,
    max_wal_senders: 0,
    // A copy does not outlive a restart of its host, and a base is synced before it is used.
    fsync: "off",
    wal_recycle: "off",
    log_timezone: "UTC",
    unix_socket_directories: paths.socketDirectory,
  };
  return Object.entries(options).map(([name, value]) => `--${name}=${value}`);
}
