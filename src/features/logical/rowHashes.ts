export type Side = "publisher" | "subscriber";

/** A table as it is published to one subscriber, with what a row comparison needs to know. */
export interface ComparedTable {
  readonly table: string;
  readonly partitioned: boolean;
  readonly columns: readonly Column[];
  readonly key: readonly Column[];
  /** The row filter; null for all rows. */
  readonly filter: string | null;
  /** The operations that are not published, such as `update and delete`; null if all are. */
  readonly unpublished: string | null;
  /** Whether reading the table takes less time than a query of its own would add. */
  readonly small: boolean;
}

interface Column {
  readonly name: string;
  /** Schema-qualified, unless the type is built in. */
  readonly type: string;
}

/** SQL for a column's value as text. User-defined types go through `format`, which runs none of their casts, checks or operators. */
const asText = ({ name, type }: Column): string =>
  type === "bytea" ? `sha256(${name})::text` : isUserDefined(type) ? `format('%L', ${name})` : `${name}::text`;

const isUserDefined = (type: string): boolean => type.includes(".");

/** The expression, and its type, by which a key column is sorted and split into ranges. */
export const keySql = ({ name, type }: Column) =>
  isUserDefined(type) ? { value: `format('%s', ${name}) collate "C"`, type: "text" } : { value: name, type };

/** Makes the text form of values independent of server settings, and keeps parallel workers from multiplying memory use. */
export const hashSettings = `set timezone = 'UTC'; set datestyle = 'ISO'; set intervalstyle = 'postgres'; set extra_float_digits = 1;
  set bytea_output = 'hex'; set max_parallel_workers_per_gather = 0; set jit = off; set row_security = off; set lock_timeout = '5s'`;

export const tablesQuery = `
  with published as (
    select format('%I.%I', schemaname, tablename)::regclass as relation, max(attnames::text)::name[] as names,
           case when bool_and(rowfilter is not null) then string_agg(rowfilter, ' or ') end as filter,
           concat_ws(' and ', case when not bool_or(pubinsert) then 'insert' end, case when not bool_or(pubupdate) then 'update' end,
             case when not bool_or(pubdelete) then 'delete' end, case when not bool_or(pubtruncate) then 'truncate' end) as unpublished
      from pg_publication_tables join pg_publication using (pubname)
     where pubname = any($1) group by schemaname, tablename)
  select relation::text as table, relkind = 'p' as partitioned, filter, nullif(unpublished, '') as unpublished,
         (select coalesce(sum(pg_relation_size(relid)), pg_relation_size(relation)) < 1000000 from pg_partition_tree(relation)) as small,
         (select coalesce(jsonb_agg(jsonb_build_object('name', quote_ident(attname), 'type', format_type(atttypid, -1)) order by attnum), '[]')
            from pg_attribute where attrelid = relation and attname = any(names)) as columns,
         coalesce((select jsonb_agg(jsonb_build_object('name', quote_ident(attname), 'type', format_type(atttypid, -1)) order by ordinal)
            from unnest(indkey[:indnkeyatts - 1]) with ordinality k(attnum, ordinal) join pg_attribute using (attnum) where attrelid = relation
          having bool_and(attname = any(names))), '[]') as key
    from published join pg_class c on c.oid = relation left join pg_index on indrelid = relation and indisprimary
   order by 1`;

/** A subquery with each row's key columns (`k0`, `k1`, …) and `hash`. On the publisher, it applies the row filter. */
export function hashedRows({ table, partitioned, columns, key, filter }: ComparedTable, side: Side): string {
  const hashes = columns.map((column) => `hashtextextended(${asText(column)}, 0)`);
  const keys = key.map((column, index) => `${keySql(column).value} as k${index}`).join(", ");
  const where = side === "publisher" && filter ? ` where (${filter}\n)` : "";
  const hash = `hash_record_extended(row(${hashes.join(", ")}), 0)::numeric as hash`;
  return `(select ${keys ? `${keys}, ` : ""}${hash} from ${partitioned ? "" : "only "}${table}${where}) t`;
}
