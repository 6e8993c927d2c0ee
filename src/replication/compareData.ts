import pg from "pg";
import { temporaryAsOwnerSql } from "../postgres/asOwner.ts";
import { inParallel } from "../util/inParallel.ts";
import { startMeter } from "../util/meter.ts";
import { UserError, userMessage } from "../util/userError.ts";
import { type ExtensionConfigTable, extensionConfigTablesQuery, fromUserTables } from "./catalogQueries.ts";
import { type ClientTools, type Side, searchPathQuery, setSearchPath } from "./clientTools.ts";

export interface Comparison {
  readonly tables: number;
  readonly rows: number;
  readonly largeObjects: number;
  /** The tables whose contents differ, by quoted name, with the row count of each side. */
  readonly differences: readonly ({ readonly table: string } & Readonly<Record<Side, number>>)[];
}

/** Largest table first. Columns are sorted by name, because inherited columns may be in another order in a copy. */
const tablesQuery = `select format('%I.%I', nspname, relname) as name, pg_table_size(c.oid) as size,
    case when current_setting('server_version_num')::int >= 140000 then pg_relation_size(c.oid) / 8192 else 0 end as pages,
    array(select attname from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped order by attname) as columns
  ${fromUserTables} order by 2 desc`;

/** Counts and hashes all large objects. Reads 1 MiB at a time, so that objects of any size can be read. */
export const largeObjectsChecksumQuery = `with recursive pieces as (
    select oid, 0::bigint as start, length(lo_get(oid, 0, 1048576)) as size, md5(lo_get(oid, 0, 1048576)) as hash from pg_largeobject_metadata
    union all select oid, start + 1048576, length(lo_get(oid, start + 1048576, 1048576)), md5(lo_get(oid, start + 1048576, 1048576))
      from pieces where size = 1048576)
  select count(distinct oid), coalesce(sum(hashtextextended(concat_ws(' ', oid, start, hash), 0)), 0) from pieces`;

/** Finds columns of type oid, whose values are copied unchanged but no longer name the same objects. Large objects keep their OIDs. */
export const oidColumns = {
  why: "tables, types and roles get new OIDs, but these columns of type oid keep the old values",
  query: `select format('%s.%I', attrelid::regclass, attname) as name from pg_attribute
    where attrelid in (select c.oid ${fromUserTables} and nspname !~ '^postgres_cluster(_upgrade)?$') and attnum > 0
      and atttypid in ('oid'::regtype, 'oid[]'::regtype) and not exists (select from pg_largeobject_metadata) order by 1`,
};

const largeObjectsItemName = "large objects";

/** A table, or the set of all large objects, with the query that counts and hashes its rows. */
export interface ChecksumItem {
  readonly name: string;
  readonly size: number;
  /** The pages of a table that can be read in ranges, which PostgreSQL does efficiently since version 14. */
  readonly pages?: number;
  /** `where`: empty, or the clause that selects a range of pages. */
  readonly query: (where: string) => string;
  /** Combines the hashes of two ranges. By default, they are added. */
  readonly merge?: (one: string, other: string) => string;
  /** The search_path for `query`: the planner reads the functions of a table's indexes, which may use unqualified names. */
  readonly path: string;
  /** Whether the login is a superuser's, which reads the table `name` with the rights of its owner. */
  readonly asOwner?: boolean;
  readonly isRange?: boolean;
}

/** The most bytes and queries per psql process. Starting psql takes longer than reading a small table. */
const maxBatch = { size: 20e6, length: 200 };

/** Lists what to compare, from the source's catalogs: user tables, extension configuration tables and large objects. */
export async function listChecksumItems(tools: ClientTools): Promise<readonly ChecksumItem[]> {
  const tables = await tools.rows<{ name: string; size: number; pages: number; columns: string[] }>(
    "source",
    tablesQuery,
  );
  const configTables = await tools.rows<ExtensionConfigTable>(
    "source",
    `${extensionConfigTablesQuery} and relkind <> 'S'`,
  );
  const settingsQuery = `select ${searchPathQuery} as path, getdatabaseencoding() as encoding`;
  const { path, encoding } = await tools.row<{ path: string; encoding: string }>("source", settingsQuery);
  return [
    ...tables.map(({ columns, ...table }) => {
      const rows = `select ${columns.map(pg.escapeIdentifier).join(", ")} from only ${table.name}`;
      return { ...table, path, query: (where: string) => hashQuery(`(${rows} ${where})`, encoding) };
    }),
    ...configTables.map(({ name, columns, condition }) => {
      const query = () => hashQuery(`(select ${columns.join(", ")} from only ${name} ${condition})`, encoding);
      return { name, size: 0, path, query };
    }),
    { name: largeObjectsItemName, size: 0, query: () => largeObjectsChecksumQuery, path: "" },
  ];
}

interface Checksum {
  readonly rows: number;
  readonly hash: string;
}
export type Checksums = ReadonlyMap<string, Checksum>;

/** Counts and hashes all rows of one side, as of an exported snapshot. No row leaves its server, which may be in use meanwhile. */
export async function computeChecksums(
  tools: ClientTools,
  side: Side,
  snapshot: string,
  items: readonly ChecksumItem[],
  jobs: number,
  report: (detail: string) => void = () => {},
): Promise<Checksums> {
  const describe = startMeter();
  const total = items.reduce((sum, { size }) => sum + size, 1);
  const sums = new Map<string, Checksum>();
  let doneBytes = 0;
  await inParallel(inBatches(items.flatMap(inRanges)), jobs, async (batch) => {
    const checksums = await hashBatch(tools, side, snapshot, batch);
    for (const [index, { name, size, merge = addHashes }] of batch.entries()) {
      const [before, sum] = [sums.get(name), checksums[index]!];
      sums.set(name, before ? { rows: before.rows + sum.rows, hash: merge(before.hash, sum.hash) } : sum);
      doneBytes += size;
    }
    report(describe(doneBytes, total));
  });
  return sums;
}

const addHashes = (one: string, other: string) => `${BigInt(one) + BigInt(other)}`;

/** A table is split into ranges of at least this many bytes, and into at most this many. */
const ranges = { size: 64e6, count: 256 };

/** Splits a large table, so that several jobs share it. The last range has no end, because the other side may have more pages. */
export function inRanges(item: ChecksumItem): ChecksumItem[] {
  const { size, pages = 0 } = item;
  const count = Math.min(Math.floor(size / ranges.size), ranges.count, pages);
  if (count < 2) return [item];
  const bound = (operator: string, index: number) =>
    `ctid operator(pg_catalog.${operator}) '(${Math.floor((index * pages) / count)},0)'`;
  return Array.from({ length: count }, (_, index) => {
    const where = `where ${bound(">=", index)}${index + 1 < count ? ` and ${bound("<", index + 1)}` : ""}`;
    return { ...item, size: size / count, isRange: true, query: () => item.query(where) };
  });
}

export function compareChecksums(source: Checksums, target: Checksums): Comparison {
  const all = [...source].map(([table, sum]) => ({ table, source: sum, target: target.get(table)! }));
  const largeObjects = source.get(largeObjectsItemName)?.rows ?? 0;
  return {
    tables: all.length - 1,
    rows: all.reduce((total, { source }) => total + source.rows, 0) - largeObjects,
    largeObjects,
    differences: all
      .filter(({ source, target }) => source.rows !== target.rows || source.hash !== target.hash)
      .map(({ table, source, target }) => ({ table, source: source.rows, target: target.rows })),
  };
}

/**
 * A query that counts and hashes `rows`. It hashes their UTF-8 bytes, whatever the source's encoding. Built-in names are schema-qualified,
 * because the query runs with the user's schemas in its search_path.
 */
function hashQuery(rows: string, encoding: string): string {
  const row = "postgres_cluster_row::pg_catalog.text";
  const text = encoding === "UTF8" ? row : `pg_catalog.encode(pg_catalog.convert_to(${row}, 'UTF8'), 'hex')`;
  const sum = `pg_catalog.sum(pg_catalog.hashtextextended(${text} collate pg_catalog."C", 0))`;
  return `select pg_catalog.count(*), coalesce(${sum}, 0) from ${rows} as postgres_cluster_row`;
}

/** Groups items into batches within `maxBatch`, keeping their order. A large item gets a batch of its own. */
export function inBatches(items: readonly ChecksumItem[]): ChecksumItem[][] {
  const batches: ChecksumItem[][] = [[]];
  let size = 0;
  for (const item of items) {
    const { length } = batches.at(-1)!;
    if (length > 0 && (size + item.size > maxBatch.size || length === maxBatch.length)) {
      batches.push([]);
      size = 0;
    }
    batches.at(-1)!.push(item);
    size += item.size;
  }
  return batches;
}

function checksumScript({ name, path, query, asOwner, isRange }: ChecksumItem): string {
  // The planner would prefer a scan of the whole table.
  const settings = isRange ? "set local enable_seqscan = off;" : "";
  if (!asOwner) return `${setSearchPath(path)}${settings} ${query("")}`;
  const [table, sql, searchPath] = [name, `select * from (${query("")}) sums(rows, hash)`, path].map(pg.escapeLiteral);
  return `${settings} select sums->>'rows', sums->>'hash' from pg_temp.read_as_owner(${table}, ${sql}, null, ${searchPath}) sums`;
}

async function hashBatch(
  tools: ClientTools,
  side: Side,
  snapshot: string,
  items: readonly ChecksumItem[],
): Promise<Checksum[]> {
  const asOwner = items.some((item) => item.asOwner);
  // The transaction is never committed.
  const script = `begin isolation level repeatable read${asOwner ? "" : " read only"};
set transaction snapshot ${pg.escapeLiteral(snapshot)};
${asOwner ? temporaryAsOwnerSql() : ""}
${items.map((item, index) => `\\warn at ${index}\n${checksumScript(item)};`).join("\n")}`;
  const output = await tools.text(side, script).catch((error) => {
    const reached = [...userMessage(error).matchAll(/^at (\d+)$/gm)].at(-1);
    const reason = error.message.replaceAll(/^at \d+\n/gm, "");
    throw new UserError(reached ? `${items[Number(reached[1])]!.name}: ${reason}${adviseOnEncoding(reason)}` : reason);
  });
  return output.split("\n").map((line) => {
    const [rows, hash] = line.split("|");
    return { rows: Number(rows), hash: hash! };
  });
}

/** A database in SQL_ASCII accepts any bytes and does not record their encoding. */
const adviseOnEncoding = (reason: string): string =>
  /invalid byte sequence for encoding/.test(reason)
    ? `
The source does not record the encoding of its text. If all text has one encoding, such as LATIN1, set it in a plain dump and import the dump:
  pg_dump … --no-owner DATABASE | sed "s/^SET client_encoding = .*/SET client_encoding = 'LATIN1';/" > old.sql
Otherwise fix these rows on the source.`
    : "";
