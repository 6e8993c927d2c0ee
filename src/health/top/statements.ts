import type { Client } from "pg";
import { findStatementsView } from "../../postgres/statStatements.ts";

/** One statement's totals, since the statistics were last reset. */
export interface StatementTotals {
  readonly database: string;
  readonly role: string;
  readonly query: string;
  readonly calls: number;
  readonly rows: number;
  readonly totalSeconds: number;
  /** The statement's share of the execution time of all applications' statements, from 0 to 1. */
  readonly share: number;
}

export interface BusiestStatements {
  /** When the statistics were last reset, in ISO 8601. */
  readonly since: string;
  readonly list: readonly StatementTotals[];
}

/** The statements of all databases with the most execution time. Undefined if the client's database lacks pg_stat_statements. */
export async function readStatements(client: Client, limit: number): Promise<BusiestStatements | undefined> {
  const readTotals = await findStatementsView(client, "pg_stat_statements");
  const readInfo = await findStatementsView(client, "pg_stat_statements_info");
  if (!readTotals || !readInfo) return undefined;
  const list = await readTotals<StatementTotals>(
    `select datname as database, rolname as role, coalesce(query, '') as query, calls::float8, rows::float8,
            total_exec_time / 1000 as "totalSeconds", coalesce(total_exec_time / nullif(sum(total_exec_time) over (), 0), 0) as share
       from pg_stat_statements join pg_database d on d.oid = dbid join pg_roles r on r.oid = userid
      where toplevel and calls > 0 and rolname !~ '^(replicator|rewind|subscriber|backup|postgres_cluster_.*)$'
        and (datname, rolname) <> ('postgres', 'postgres')
      order by total_exec_time desc limit ${limit}`,
  );
  const [info] = await readInfo<{ since: Date }>("select stats_reset as since from pg_stat_statements_info");
  return { since: info!.since.toISOString(), list };
}
