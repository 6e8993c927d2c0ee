import pg from "pg";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { ServerUnavailable, withConnection } from "../../postgres/connections.ts";
import { type QueuedSession, readLockQueues } from "./locks.ts";
import { type BusiestStatements, readStatements } from "./statements.ts";
import { isBloated, readTableSizes, type TableSize } from "./tables.ts";

/** What keeps one node busy. This is the output of `top --json`. */
export interface Top {
  readonly node: string;
  /** Null without pg_stat_statements. */
  readonly statements: BusiestStatements | null;
  readonly locks: readonly QueuedSession[];
  readonly largestTables: readonly TableSize[];
  readonly bloatedTables: readonly TableSize[];
  /** The databases that could not be read completely. */
  readonly errors: readonly { readonly database: string; readonly message: string }[];
}

/** Lists up to `limit` statements and tables. Keeps no connection open, because that would block `drop database`. */
export async function readTop(plan: ClusterPlan, node: string, limit: number): Promise<Top> {
  const inDatabase = <T>(database: string, work: (client: pg.Client) => Promise<T>) =>
    withConnection(
      containerOf(plan, node),
      async (client) => {
        await client.query("set lock_timeout = '2s'; set statement_timeout = '20s'; set jit = off");
        return work(client);
      },
      database,
    );
  const { locks, databases } = await inDatabase("postgres", async (client) => ({
    locks: await readLockQueues(client),
    databases: await client.query(
      "select datname from pg_database where datallowconn and not datistemplate order by oid",
    ),
  }));
  let statements: BusiestStatements | undefined;
  let tables: readonly TableSize[] = [];
  const errors: Top["errors"][number][] = [];
  for (const { datname: database } of databases.rows) {
    try {
      await inDatabase(database, async (client) => {
        tables = tables.concat(await readTableSizes(client));
        statements ??= await readStatements(client, limit);
      });
    } catch (error) {
      if (!(error instanceof pg.DatabaseError || error instanceof ServerUnavailable)) throw error;
      errors.push({ database, message: error.message });
    }
  }
  const largest = (among: readonly TableSize[], bytesOf: (table: TableSize) => number) =>
    among.toSorted((a, b) => bytesOf(b) - bytesOf(a)).slice(0, limit);
  return {
    node,
    statements: statements ?? null,
    locks,
    largestTables: largest(tables, ({ tableBytes, indexBytes }) => tableBytes + indexBytes),
    bloatedTables: largest(tables.filter(isBloated), ({ bloatBytes }) => bloatBytes!),
    errors,
  };
}
