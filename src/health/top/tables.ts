import type { Client } from "pg";

export interface TableSize {
  readonly database: string;
  /** With its schema, and quoted where necessary. */
  readonly table: string;
  /** Including TOAST. */
  readonly tableBytes: number;
  readonly indexBytes: number;
  /** As of the last vacuum or analyze; null before the first. */
  readonly rows: number | null;
  /** Estimated space in the main table that its rows do not need, as of the last vacuum or analyze; null without statistics. */
  readonly bloatBytes: number | null;
}

// `pg_relation_size` would join a lock queue, so the size of an exclusively locked relation comes from the planner's statistics.
// A row needs a line pointer of 4 bytes and a header of 24, and is aligned to 8. A page has 8168 bytes for rows.
const query = `with tables as (
    select * from pg_class where relkind in ('r', 'm') and relpersistence <> 't'
       and relnamespace::regnamespace::text !~ '^(pg_catalog|information_schema|postgres_cluster.*)$'),
  parts as (
    select oid as owner, unnest(array[oid, reltoastrelid]) as part, false as is_index from tables
    union all select t.oid, indexrelid, true from tables t join pg_index on indrelid = t.oid),
  measured as materialized (
    select owner, is_index,
           case when part in (select relation from pg_locks where mode = 'AccessExclusiveLock') then relpages * 8192::int8
                else pg_relation_size(part) end as bytes
      from parts join pg_class on oid = part),
  sizes as (
    select owner, sum(bytes) filter (where not is_index) as heap, sum(bytes) filter (where is_index) as indexes from measured group by 1),
  widths as (
    select starelid, 28 + 8 * ceil(sum((1 - stanullfrac) * stawidth) / 8) as width from pg_statistic where not stainherit group by 1)
  select current_database() as database, oid::regclass::text as table, heap::float8 as "tableBytes",
         coalesce(indexes, 0)::float8 as "indexBytes", nullif(reltuples, -1)::float8 as rows,
         case when width is not null and reltuples >= 0
              then 8192 * greatest(0, relpages - ceil(reltuples / greatest(1, floor(8168 * fillfactor / 100 / width)))) end as "bloatBytes"
    from tables join sizes on owner = oid left join widths on starelid = oid,
         coalesce(substring(reloptions::text from 'fillfactor=([0-9]+)')::int, 100) as fillfactor
   where heap is not null`;

/** The sizes of the users' tables in the client's database. Reads no table. */
export const readTableSizes = async (client: Client): Promise<TableSize[]> => (await client.query(query)).rows;

/** Below a megabyte or a fifth of the table, the estimate is mostly noise. */
export const isBloated = ({ bloatBytes, tableBytes }: TableSize): boolean =>
  (bloatBytes ?? 0) >= Math.max(1e6, tableBytes / 5);
