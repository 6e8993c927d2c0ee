import pg, { type Client } from "pg";
import { OwnerReader } from "../../postgres/asOwner.ts";
import { waitForCatchUp } from "../../replication/subscription.ts";
import { pluralize } from "../../util/units.ts";
import { type ComparedTable, hashedRows, hashSettings, keySql, type Side, tablesQuery } from "./rowHashes.ts";

/** The result of comparing one published table with its copy on a subscriber. */
export interface TableComparison {
  readonly node: string;
  /** Schema-qualified and quoted. */
  readonly table: string;
  /** The number of rows compared. */
  readonly rows: number;
  /** What was not compared, and why; empty if every row was compared. */
  readonly skipped: string;
  readonly differences: readonly RowDifference[];
  /** If rows differ: the subscriber's triggers that also fire for replicated rows. */
  readonly triggers: readonly Trigger[];
}

interface Trigger {
  readonly name: string;
  /** SQL that makes the trigger fire for local changes only. */
  readonly fix: string;
}

interface RowDifference {
  /** A condition that finds the row: `id = '7'`. Undefined if the table has no key. */
  readonly row?: string;
  readonly problem: "is missing" | "is not on the publisher" | "is different";
}

export interface ComparisonTarget {
  readonly node: string;
  readonly publications: readonly string[];
  /** The subscription's slot on the publisher. */
  readonly slot: string;
  readonly publisher: Client;
  readonly subscriber: Client;
}

type Context = ComparisonTarget & { readonly readers: Readonly<Record<Side, OwnerReader>> };

const rowsPerRange = 20_000;
/** The comparison of a table stops after this many differing rows. */
const maxDifferences = 200;
/** How many times to recheck rows that the application keeps changing. */
const maxRechecks = 5;

/**
 * Compares every published row with its copy, while both sides are in use and without blocking writes. The servers return hashes of key
 * ranges, never rows, and hold one row at a time in memory. Where hashes differ, the rows are rechecked after the subscriber has passed the
 * LSN at which the publisher's were read, so replication lag never counts as a difference. A table that cannot be compared within the time
 * limit is sampled, and its result says so. `except`: quoted names of tables to skip.
 */
export async function compareTables(
  target: ComparisonTarget,
  timeLimitSeconds: number,
  except: readonly string[],
): Promise<readonly TableComparison[]> {
  const { node, publications, publisher, subscriber } = target;
  for (const client of [publisher, subscriber]) await client.query(hashSettings);
  const readers = { publisher: await OwnerReader.of(publisher), subscriber: await OwnerReader.of(subscriber) };
  const context = { ...target, readers };
  const { rows } = await publisher.query<ComparedTable>(tablesQuery, [publications]);
  const tables = rows.filter(({ table }) => !except.includes(table));
  const equal = await findEqualSmallTables(context, tables);
  const results: TableComparison[] = [];
  const deadline = performance.now() + timeLimitSeconds * 1000;
  for (const [index, table] of tables.entries()) {
    const budgetMs = Math.max(1000, (deadline - performance.now()) / (tables.length - index));
    const compare = table.key.length > 0 ? compareByKey : compareWholeTable;
    const result = table.unpublished
      ? { rows: 0, skipped: `${table.unpublished} is not published, so copies may differ`, differences: [] }
      : (equal.get(table.table) ?? (await compare(context, table, budgetMs)));
    const triggers = result.differences.length > 0 ? (await subscriber.query(triggersQuery, [table.table])).rows : [];
    results.push({ node, table: table.table, ...result, triggers });
  }
  return results;
}

interface Checksum {
  readonly rows: number;
  readonly hash: string;
}

/** The select list that returns a `Checksum`. */
const checksumColumns = "count(*)::int as rows, coalesce(sum(hash), 0)::text as hash";

interface RowHash {
  readonly key: string;
  readonly hash: string;
}

/** Row-level triggers of table $1 that fire for replicated rows. A trigger that partitions inherit is listed once, for the parent. */
const triggersQuery = `
  select tgname as name, format('alter table %s enable trigger %I', tgrelid::regclass, tgname) as fix from pg_trigger
   where (tgrelid = $1::regclass or tgrelid in (select relid from pg_partition_tree($1::regclass)))
     and tgenabled in ('A', 'R') and tgtype & 1 = 1 and tgparentid = 0 and not tgisinternal
   order by 1`;

type Outcome = Pick<TableComparison, "rows" | "skipped" | "differences">;

const tablesPerQuery = 50;

/** A fast path for schemas with many tables, most of which are small and equal: compares them in batches and returns the equal ones. */
async function findEqualSmallTables({ readers }: Context, tables: readonly ComparedTable[]) {
  const equal = new Map<string, Outcome>();
  const small = tables.filter(({ small, unpublished }) => small && !unpublished);
  for (let index = 0; index < small.length; index += tablesPerQuery) {
    const read = (side: Side) => {
      const queries = small.slice(index, index + tablesPerQuery).map((each) => ({
        table: each.table,
        query: `select ${pg.escapeLiteral(each.table)} as table, ${checksumColumns} from ${hashedRows(each, side)}`,
      }));
      return readers[side].readAll<Checksum & { table: string }>(queries);
    };
    const [originals, copies] = await Promise.all([read("publisher"), read("subscriber")]);
    const hashes = new Map(copies.map(({ table, hash }) => [table, hash]));
    for (const { table, rows, hash } of originals) {
      if (hashes.get(table) === hash) equal.set(table, { rows, skipped: "", differences: [] });
    }
  }
  return equal;
}

async function compareByKey(context: Context, table: ComparedTable, budgetMs: number): Promise<Outcome> {
  const { readers } = context;
  const keys = table.key.map((_, index) => `k${index}`).join(", ");
  const texts = table.key.map((_, index) => `k${index}::text`).join(", ");
  const bound = (position: number) =>
    table.key.map((column, index) => `($1[${position}]::text[])[${index + 1}]::${keySql(column).type}`).join(", ");
  const started = performance.now();
  const differences: RowDifference[] = [];
  let [rows, unstable] = [0, 0];
  let sampled = false;
  /** The key after which the next range starts, as a `text[]` literal. */
  let after: string | undefined;
  for (;;) {
    const begin = after ? `where (${keys}) > (${bound(1)})` : "";
    const [range] = await readers.publisher.read<Checksum & { last: string }>(
      table.table,
      `select ${checksumColumns}, (array_agg(last))[count(*)] as last
         from (select hash, array[${texts}]::text as last from ${hashedRows(table, "publisher")} ${begin} order by ${keys} limit ${rowsPerRange}) r`,
      ...(after ? [after] : []),
    );
    const isLast = range!.rows < rowsPerRange;
    const conditions = [after && `(${keys}) > (${bound(1)})`, !isLast && `(${keys}) <= (${bound(after ? 2 : 1)})`];
    const where = conditions.some(Boolean) ? `where ${conditions.filter(Boolean).join(" and ")}` : "";
    const limits = [...(after ? [after] : []), ...(isLast ? [] : [range!.last])];
    const [copy] = await readers.subscriber.read<Checksum>(
      table.table,
      `select ${checksumColumns} from ${hashedRows(table, "subscriber")} ${where}`,
      ...limits,
    );
    if (range!.rows !== copy!.rows || range!.hash !== copy!.hash) {
      const list = async (side: Side) => {
        const sql = `select array[${texts}]::text as key, hash::text as hash from ${hashedRows(table, side)} ${where}`;
        return new Map(
          (await readers[side].read<RowHash>(table.table, sql, ...limits)).map(({ key, hash }) => [key, hash]),
        );
      };
      const [originals, copies] = [await list("publisher"), await list("subscriber")];
      const suspects = [...new Set([...originals.keys(), ...copies.keys()])].filter(
        (key) => originals.get(key) !== copies.get(key),
      );
      const rechecked = await recheckRows(context, suspects, keyedHashReader(context, table));
      differences.push(...rechecked.differing.map(({ key, problem }) => ({ row: keyCondition(table, key), problem })));
      unstable += rechecked.unstable;
    }
    rows += range!.rows;
    const elapsedMs = performance.now() - started;
    const complete = isLast && !sampled;
    if (complete || elapsedMs > budgetMs || differences.length >= maxDifferences) {
      const skipped = [
        ...(complete ? [] : [`sampled ${pluralize(rows, "row")} in ${Math.round(elapsedMs / 1000)} s`]),
        ...(unstable > 0 ? [`${pluralize(unstable, "row")} changed too often to compare`] : []),
      ];
      return { rows, skipped: skipped.join("; "), differences };
    }
    after = range!.last;
    if (elapsedMs > budgetMs / 2) {
      sampled = true;
      const [random] = await readers.publisher.read<{ key: string }>(
        table.table,
        `select array[${table.key.map((column) => `(${keySql(column).value})::text`).join(", ")}]::text as key from ${sampleOf(table.table)} order by random() limit 1`,
      );
      after = random?.key;
    }
  }
}

/** SQL for about a hundred pages of a table, whatever its size. A partitioned table has no pages of its own. */
export function sampleOf(table: string): string {
  const relation = `${pg.escapeLiteral(table)}::regclass`;
  const bytes = `greatest(1e6, pg_relation_size(${relation}), sum(pg_relation_size(relid)))`;
  return `${table} tablesample system ((select 1e8 / ${bytes} from pg_partition_tree(${relation})))`;
}

/** Reads the hashes of the given rows on one side, by key. */
type HashReader = (side: Side, keys: readonly string[]) => Promise<ReadonlyMap<string, string>>;

/** Rechecks suspect rows after the subscriber has caught up. Rows that change in every round are counted as `unstable`. */
async function recheckRows({ publisher, slot }: Context, suspects: readonly string[], read: HashReader) {
  let pending = suspects;
  for (let round = 1; ; round++) {
    const before = await read("publisher", pending);
    await waitForCatchUp(publisher, slot);
    const copies = await read("subscriber", pending);
    const after = await read("publisher", pending);
    pending = pending.filter((key) => ![before.get(key), after.get(key)].includes(copies.get(key)));
    const stable = pending.filter((key) => before.get(key) === after.get(key));
    if (round < maxRechecks && stable.length < pending.length) continue;
    const differing = stable.map((key) => ({
      key,
      problem: describeDifference(Number(before.has(key)), Number(copies.has(key))),
    }));
    return { differing, unstable: pending.length - stable.length };
  }
}

/** Classifies a difference by the row counts on the publisher (`rows`) and the subscriber (`copies`). */
const describeDifference = (rows: number, copies: number): RowDifference["problem"] =>
  copies < rows ? "is missing" : copies > rows ? "is not on the publisher" : "is different";

function keyedHashReader({ readers }: Context, table: ComparedTable): HashReader {
  const wanted = table.key
    .map((column, index) => `k${index} = (w.key::text[])[${index + 1}]::${keySql(column).type}`)
    .join(" and ");
  return async (side, keys) => {
    const sql = `select w.key, hash::text as hash from unnest($1) w(key) join ${hashedRows(table, side)} on ${wanted}`;
    return new Map((await readers[side].read<RowHash>(table.table, sql, ...keys)).map(({ key, hash }) => [key, hash]));
  };
}

function keyCondition({ key }: ComparedTable, text: string): string {
  const values = parseArray(text);
  return key.map(({ name }, index) => `${name} = ${pg.escapeLiteral(values[index]!)}`).join(" and ");
}

/** Parses a `text[]` literal that has no nulls. */
function parseArray(text: string): string[] {
  const items = text.slice(1, -1).match(/"(?:[^"\\]|\\.)*"|[^,]+/gs) ?? [];
  return items.map((item) => (item.startsWith('"') ? item.slice(1, -1).replaceAll(/\\(.)/gs, "$1") : item));
}

/** A table without a key cannot be split into ranges, so the whole table must be equal at one moment. */
async function compareWholeTable(context: Context, table: ComparedTable, budgetMs: number): Promise<Outcome> {
  const { publisher, subscriber, readers } = context;
  const setStatementTimeout = (milliseconds: number) =>
    Promise.all([publisher, subscriber].map((client) => client.query(`set statement_timeout = ${milliseconds}`)));
  const rows = { publisher: 0, subscriber: 0 };
  const read: HashReader = async (side) => {
    const [checksum] = await readers[side].read<Checksum>(
      table.table,
      `select ${checksumColumns} from ${hashedRows(table, side)}`,
    );
    rows[side] = checksum!.rows;
    return new Map([["", checksum!.hash]]);
  };
  try {
    await setStatementTimeout(Math.round(budgetMs));
    const { differing, unstable } = await recheckRows(context, [""], read);
    if (unstable > 0) return { rows: 0, skipped: "the table has no key and changes constantly", differences: [] };
    const differences = differing.map(() => ({ problem: describeDifference(rows.publisher, rows.subscriber) }));
    return { rows: rows.subscriber, skipped: "", differences };
  } catch (error) {
    if ((error as { code?: string }).code !== queryCanceled) throw error;
    return { rows: 0, skipped: "the table has no key and is too large to read in time", differences: [] };
  } finally {
    await setStatementTimeout(0);
  }
}

const queryCanceled = "57014";
