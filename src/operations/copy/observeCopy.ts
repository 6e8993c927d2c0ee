import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "pg";
import type { RowLockProbe } from "./rowLocks.ts";
import { type LockSighting, locksQuery } from "./statementLog.ts";

/** The locks and the size of the database at one moment. */
export interface Sample {
  readonly at: number;
  readonly bytes: number;
  readonly locks: readonly Omit<LockSighting, "at">[];
}

const sampleQuery = `select array(select to_json(held) from (${locksQuery}
      and pid in (select pid from pg_stat_activity where backend_type = 'client backend')) held) as locks,
    extract(epoch from statement_timestamp())::float8 * 1000 as at, pg_database_size(current_database())::float8 as bytes`;

/** Takes a sample every 20 ms, or less often if many files make that costly, and a last one after `stopped`. */
export async function sampleUntil(client: Client, probe: RowLockProbe, stopped: AbortSignal): Promise<Sample[]> {
  const samples: Sample[] = [];
  for (;;) {
    const [isLast, start] = [stopped.aborted, performance.now()];
    const sample: Sample = (await client.query(sampleQuery)).rows[0];
    samples.push({ ...sample, locks: [...sample.locks, ...(await findRowLocks(sample, samples.at(-1), probe))] });
    if (isLast) return samples;
    await delay(Math.max(20, 2 * (performance.now() - start)));
  }
}

/** The mode under which row locks on a large part of a table are reported. */
export const rowLocksMode = "RowLocks";

/** Only the tables of a transaction that lasts for two samples are probed, so that batches run undisturbed. */
async function findRowLocks({ locks }: Sample, previous: Sample | undefined, probe: RowLockProbe) {
  const lasting = locks.filter(
    ({ mode, transaction }) =>
      mode.startsWith("Row") && previous?.locks.some((each) => each.transaction === transaction),
  );
  const found = [];
  for (const [table, holders] of Map.groupBy(lasting, (each) => each.table))
    if (await probe.isLargelyLocked(table)) found.push(...holders.map((each) => ({ ...each, mode: rowLocksMode })));
  return found;
}

/** A table, a partition or a view, before or after the migration. */
export interface Relation {
  readonly oid: number;
  /** As in the rules file. For a partition, that of its root. */
  readonly name: string;
  /** Whether it takes a rule. */
  readonly isTable: boolean;
  /** Changes with a rewrite. */
  readonly file: number;
  readonly bytes: number;
  /** The names of the columns that are not generated, by number. */
  readonly columns: Readonly<Record<string, string>>;
  /** The constraints and unique indexes that existing rows must satisfy. `key` survives a rewrite. */
  readonly constraints: readonly { readonly key: string; readonly name: string; readonly columns: readonly number[] }[];
  readonly scans: number;
  readonly scannedRows: number;
}

const relationsQuery = `select c.oid, concat_ws('.', nullif(nspname, 'public'), root.relname) as name,
    c.relkind in ('r', 'p') and not c.relispartition
      and not exists (select from pg_depend where (classid, objid, deptype) = ('pg_class'::regclass, c.oid, 'e')) as "isTable",
    c.relfilenode as file, pg_total_relation_size(c.oid)::float8 as bytes,
    (select coalesce(json_object_agg(attnum, attname), '{}') from pg_attribute
      where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns,
    array(select json_build_object('key', concat(kind, columns), 'name', name, 'columns', columns) from (
      select pg_get_constraintdef(oid), conname::text, conkey::int[] from pg_constraint
       where conrelid = c.oid and contype in ('c', 'f', 'x') and convalidated and conkey is not null
      union all select 'unique' || (indexprs is null) || (indpred is null), (select relname::text from pg_class where oid = indexrelid),
          array(select unnest(indkey)::int union select refobjsubid from pg_depend
            where (classid, objid, refobjid) = ('pg_class'::regclass, indexrelid, c.oid) order by 1)
        from pg_index where indrelid = c.oid and indisunique
      union all select 'not null', 'not null', array[attnum::int] from pg_attribute where attrelid = c.oid and attnum > 0 and attnotnull
    ) constraints(kind, name, columns)) as constraints,
    pg_stat_get_numscans(c.oid)::float8 as scans, pg_stat_get_tuples_returned(c.oid)::float8 as "scannedRows"
  from pg_class c join pg_class root on root.oid = coalesce(pg_partition_root(c.oid), c.oid)
  join pg_namespace n on n.oid = root.relnamespace
 where c.relkind in ('r', 'p', 'm', 'v') and nspname !~ '^(pg_|information_schema$)'`;

/** By OID. */
export type Relations = ReadonlyMap<number, Relation>;

export async function readRelations(client: Client): Promise<Relations> {
  return new Map((await client.query<Relation>(relationsQuery)).rows.map((each) => [each.oid, each]));
}
