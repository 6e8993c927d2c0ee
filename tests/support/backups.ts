import type { TestCluster } from "./cluster.ts";
import { other } from "./nodes.ts";
import { until } from "./until.ts";

export const wal = "/var/lib/postgresql/data/pg_wal";

export const repository = "/var/lib/pgbackrest/repository";

export const eventually = { timeout: 240_000 };

export const faultOf = async (cluster: TestCluster, check: string) =>
  (await cluster.verify()).findings.find((each) => each.check === check && !each.ok)?.detail;

/** Also runs a checkpoint on each node, so that WAL files that are no longer needed are recycled. */
export async function fillWalFiles(cluster: TestCluster, count: number): Promise<void> {
  const primary = await cluster.primary();
  for (let file = 0; file < count; file++)
    await cluster.sql(primary, "select pg_logical_emit_message(true, '', 'x'), pg_switch_wal()");
  for (const node of [primary, other(primary)]) await cluster.sql(node, "checkpoint");
}

/** Whether no WAL file of the primary waits for the archive. */
const isArchived = async (cluster: TestCluster) =>
  (await cluster.shell(await cluster.primary(), `ls ${wal}/archive_status | grep -c ready || true`)).trim() === "0";

export const awaitArchived = (cluster: TestCluster) =>
  until(async () => (await isArchived(cluster)) || undefined, {
    ...eventually,
    onTimeout: () => new Error("WAL is not archived"),
  });
