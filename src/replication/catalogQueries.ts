/** An extension configuration table, such as pg_partman's list of the tables that it manages. */
export interface ExtensionConfigTable {
  /** Schema-qualified and quoted. */
  readonly name: string;
  readonly schema: string;
  /** A WHERE clause that selects the rows that users have added; empty for all rows. */
  readonly condition: string;
  readonly columns: readonly string[];
  readonly isSequence: boolean;
}

/** Tables and sequences that extensions mark for pg_dump (manual, 36.17.3). Not pg_cron's: its jobs would start to run on the copy. */
export const extensionConfigTablesQuery = `select format('%I.%I', nspname, relname) as name, quote_ident(nspname) as schema, coalesce(condition, '') as condition, relkind = 'S' as "isSequence",
    (select coalesce(json_agg(quote_ident(attname) order by attname), '[]') from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns
  from pg_extension e cross join unnest(extconfig, extcondition) marked(relation, condition)
  join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace where extname <> 'pg_cron'`;

/** SQL condition: the relation `c` does not belong to an extension. */
export const isNotExtensionMember = `not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')`;

/** FROM and WHERE clauses for all ordinary tables, including partitions, that belong to neither the system nor an extension. */
export const fromUserTables = `from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind = 'r' and nspname !~ '^pg_' and nspname <> 'information_schema'
    and ${isNotExtensionMember}`;

/** Finds triggers that also fire on a subscriber. Each row has the trigger's `name` and a statement that fixes it, `remedy`. */
export const replicaTriggers = {
  why: "these triggers also fire for replicated rows, so their effects would be applied twice",
  query: `select format('%I on %s', tgname, tgrelid::regclass) as name,
      format('alter table only %s %s trigger %I', tgrelid::regclass, case tgenabled when 'A' then 'enable' else 'disable' end, tgname) as remedy
    from pg_trigger where tgenabled in ('A', 'R') and not tgisinternal and tgname <> 'postgres_cluster_guard'
     and tgrelid::regclass::text !~ '^postgres_cluster(_upgrade)?\\.'`,
};
