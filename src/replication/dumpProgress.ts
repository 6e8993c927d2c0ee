import type { Container } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import { startMeter } from "../util/meter.ts";
import { formatBytes } from "../util/units.ts";
import { fromUserTables } from "./catalogQueries.ts";

/** A parallel pg_dump begins with the largest table, so one that is larger than a table in progress, and is not being read, is done. */
const query = `with tables as (
    select 8192::float8 * (relpages + coalesce((select relpages from pg_class where oid = c.reltoastrelid), 0)) as bytes,
      (select least(1, tuples_processed / greatest(reltuples, 1)) from pg_stat_progress_copy
        where relid = c.oid and datname = current_database() and command = 'COPY TO' limit 1) as share ${fromUserTables})
  select sum(bytes * coalesce(share, (bytes > (select min(bytes) from tables where share is not null))::int)) as done, sum(bytes) as total from tables`;

/** Returns a function that describes a dump that begins now, into `folder`. `ask` runs a query in the dumped database. */
export function watchDump(
  container: Container,
  folder: string,
  ask: (sql: string) => Promise<readonly { done: number | null; total: number }[]>,
): () => Promise<string> {
  const describe = startMeter();
  let hasView: Promise<readonly unknown[]> | undefined; // since PostgreSQL 14
  return async () => {
    hasView ??= ask("select 1 where to_regclass('pg_stat_progress_copy') is not null");
    const [row] = (await hasView).length > 0 ? await ask(query) : [];
    if (row?.done) return describe(row.done, row.total);
    const { stdout } = await Shell.in(container).run('du -sb "$1"', folder);
    return `${formatBytes(Number.parseInt(stdout, 10) || 0)} compressed`;
  };
}
