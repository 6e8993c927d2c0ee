import { hash } from "node:crypto";
import { timeLimits } from "../../docker/timeLimits.ts";
import { schema } from "../../features/upgrade/publish.ts";
import type { Link } from "../../features/upgrade/sides.ts";
import { catchUp } from "../../features/upgrade/stream.ts";
import type { Server } from "../../postgres/server.ts";
import { type ClientTools, exportSnapshot, searchPathQuery } from "../../replication/clientTools.ts";
import { type ChecksumItem, type Checksums, computeChecksums } from "../../replication/compareData.ts";
import { equalitySchema } from "../../replication/equality.ts";
import { parseSchemaDump } from "../../replication/schemaDump.ts";

type Update = (detail: string) => void;

/** The hash of each line of a schema dump, mapped to the object that the line belongs to. */
export type SchemaLines = ReadonlyMap<string, string>;

/** Reads a database's schema with the server's own pg_dump, so that the comparison covers every kind of object. */
export async function readSchema({ container }: Server, database: string, snapshot?: string): Promise<SchemaLines> {
  const options = [
    "--schema-only",
    "--no-tablespaces",
    "--no-subscriptions",
    "--encoding=UTF8",
    `--exclude-schema=${schema}`,
    `--exclude-schema=${equalitySchema}`,
  ];
  const snapshotOption = snapshot ? [`--snapshot=${snapshot}`] : [];
  return hashSchemaLines(
    await container
      .withTimeLimit(timeLimits.maintenance)
      .run(["env", `PGDATABASE=${database}`, "pg_dump", ...options, ...snapshotOption]),
  );
}

/** Ignores the names of `not null` constraints: since version 18 they have one, which stays when the table or column is renamed. */
export function hashSchemaLines(dump: string): SchemaLines {
  const lines = parseSchemaDump(dump).flatMap(({ type, name, owner, text }) => {
    const object = `${type.toLowerCase()} ${name}`;
    const plain = text.replaceAll(/ CONSTRAINT (?:"(?:[^"]|"")+"|\S+)(?= NOT NULL)|,$/gm, "");
    return [owner, ...plain.split("\n")].map((line) => [hash("sha1", `${object}\n${line}`), object] as const);
  });
  return new Map(lines);
}

/** Returns the lines that only one of the two schemas has. */
export const differingLines = (one: SchemaLines, other: SchemaLines): SchemaLines =>
  new Map([...one, ...other].filter(([line]) => one.has(line) !== other.has(line)));

/** Lists the objects whose definitions differ in two consecutive comparisons. In a single one, a migration may still be in transit. */
export async function compareSchemas(link: Link, update: Update): Promise<readonly string[]> {
  const { from, to, database } = link;
  const ignored = new Set(await from.values(`select hash from ${schema}.wordings`, database));
  const compareOnce = async () => {
    await catchUp(link, update);
    const lines = differingLines(...(await Promise.all([readSchema(from, database), readSchema(to, database)])));
    return new Map([...lines].filter(([line]) => !ignored.has(line)));
  };
  const first = await compareOnce();
  const persistent = first.size === 0 ? [] : [...(await compareOnce())].filter(([line]) => first.has(line));
  return [...new Set(persistent.map(([, object]) => object))];
}

/** A replicated table. `hashes` is a subquery with the hash of each row. */
export interface Table extends ChecksumItem {
  readonly hashes: (where: string) => string;
}

/** Types that are hashed without the slow cast to text. Their hashes are the same in all versions, because hash partitioning needs that. */
const directlyHashedTypes = "'{int2,int4,int8,bool,date,timestamp,timestamptz,uuid,bytea}'::regtype[]";

/** Lists the published tables. Columns are ordered by name, because inherited columns may have another order in a copy. */
export async function readPublishedTables(tools: ClientTools, snapshot: string): Promise<readonly Table[]> {
  const query = `select relation::text as name, coalesce(pg_table_size(relation), 0) as size, ${searchPathQuery} as path,
      coalesce(pg_relation_size(relation), 0) / 8192 as pages,
      (select string_agg(quote_ident(attname) || case when atttypid = any(${directlyHashedTypes}) then '' else '::pg_catalog.text collate pg_catalog."C"' end,
          ', ' order by attname) from pg_attribute
        where attrelid = relation and attnum > 0 and not attisdropped) as columns
    from ${schema}.tables where is_sent order by size desc`;
  const output = await tools.text(
    "source",
    `begin isolation level repeatable read; set transaction snapshot '${snapshot}'; select coalesce(json_agg(q), '[]') from (${query}) q`,
  );
  return JSON.parse(output).map(({ columns, ...table }: ChecksumItem & { columns: string | null }) => {
    // Hashed twice: the sum of the record hashes would not change if two rows exchanged a value.
    const hashes = `(select pg_catalog.hashint8extended(pg_catalog.hash_record_extended(row(${columns ?? ""}), 0), 0) as hash from only ${table.name}`;
    return {
      ...table,
      asOwner: true,
      hashes: (where: string) => `${hashes} ${where} offset 0) hashes`,
      query: (where: string) => `select pg_catalog.count(*), pg_catalog.sum(hash) from ${hashes} ${where}) hashes`,
    };
  });
}

export const findUnequalTables = (tables: readonly Table[], one: Checksums, other: Checksums): readonly Table[] =>
  tables.filter(({ name }) => one.get(name)!.hash !== other.get(name)!.hash);

/** Changes a table's query to return one checksum for each of 65,536 buckets of rows: `bucket:sum`, separated by spaces. */
const withBuckets = (table: Table): Table => ({
  ...table,
  merge: (one, other) => [...addBuckets(one, other, 1n)].join(" "),
  query: (where) => `select 0, pg_catalog.string_agg(pg_catalog.concat(part, ':', sum), ' ')
    from (select pg_catalog.int8and(hash, 65535) as part, pg_catalog.sum(hash) as sum from ${table.hashes(where)} group by 1) parts`,
});

/** Returns `bucket:difference` for each bucket whose checksums differ between the two sides. */
export const bucketDifferences = (one: string, other: string): ReadonlySet<string> => addBuckets(one, other, -1n);

function addBuckets(one: string, other: string, factor: bigint): ReadonlySet<string> {
  const sums = new Map<string, bigint>();
  for (const [buckets, sign] of [
    [one, 1n],
    [other, factor],
  ] as const) {
    for (const [, bucket, sum] of buckets.matchAll(/(\d+):(-?\d+)/g))
      sums.set(bucket!, (sums.get(bucket!) ?? 0n) + sign * BigInt(sum!));
  }
  return new Set(
    [...sums].filter(([, difference]) => difference !== 0n).map(([bucket, difference]) => `${bucket}:${difference}`),
  );
}

/** More than two, because a row that alternates between two values may show the same difference twice. */
const comparisonRounds = 4;

/**
 * Lists the tables whose rows differ, while clients keep writing. The sides are read milliseconds apart, so busy tables always differ. But
 * changes in transit differ from round to round, while a lost or wrong row leaves the same difference in the same bucket.
 */
export async function compareRows(link: Link, tools: ClientTools, update: Update): Promise<readonly string[]> {
  const jobs = Math.ceil((await tools.parallelJobCount()) / 2);
  using sourceSession = await tools.session("source");
  using targetSession = await tools.session("target");
  const read = async (only?: readonly Table[]) => {
    await Promise.all([sourceSession, targetSession].map((session) => session.queryValue("rollback; select 1;")));
    await catchUp(link, update);
    const before = await exportSnapshot(sourceSession);
    await catchUp(link, update);
    const after = await exportSnapshot(targetSession);
    const tables = only ?? (await readPublishedTables(tools, before));
    const sums = await Promise.all([
      computeChecksums(tools, "source", before, tables, jobs),
      computeChecksums(tools, "target", after, tables, jobs, update),
    ]);
    return { sums, tables: findUnequalTables(tables, ...sums) };
  };
  let suspects = (await read()).tables.map(withBuckets);
  const persistent = new Map<string, ReadonlySet<string>>();
  for (let round = 0; round < comparisonRounds && suspects.length > 0; round++) {
    const { sums, tables } = await read(suspects);
    for (const { name } of tables) {
      const differences = bucketDifferences(sums[0].get(name)!.hash, sums[1].get(name)!.hash);
      persistent.set(
        name,
        new Set([...(persistent.get(name) ?? differences)].filter((difference) => differences.has(difference))),
      );
    }
    suspects = tables.filter(({ name }) => persistent.get(name)!.size > 0);
  }
  return suspects.map(({ name }) => name);
}
