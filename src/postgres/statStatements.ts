import pg, { type Client, type QueryResultRow } from "pg";

/** Runs a query that names the view without its schema. */
type ViewReader = <Row extends QueryResultRow>(query: string) => Promise<Row[]>;

/**
 * Finds a view of pg_stat_statements in the client's database. Undefined if the extension is not installed there, or not loaded.
 *
 * The owner of its schema could rename that schema before the query, and put a view with its own code under the same name. A standby has no
 * way to query by OID. So the query takes a parameter of the real view's type, and fails in the parser for any other relation.
 */
export async function findStatementsView(
  client: Client,
  view: "pg_stat_statements" | "pg_stat_statements_info",
): Promise<ViewReader | undefined> {
  const { rows } = await client.query<{ name: string; arrayType: number }>(
    `select c.oid::regclass::text as name, typarray as "arrayType"
       from pg_extension join pg_class c on relnamespace = extnamespace and relowner = extowner join pg_type t on t.oid = reltype
      where extname = 'pg_stat_statements' and relname = $1 and current_setting('shared_preload_libraries') ~ 'pg_stat_statements'`,
    [view],
  );
  if (!rows[0]) return undefined;
  const checkedView = `with ${view} as (select * from ${rows[0].name} v where array_eq(array[v.*], $1) is null)`;
  // node-postgres reads both the parameters' types and the result's parsers from `types`.
  const types = Object.assign([rows[0].arrayType], { getTypeParser: pg.types.getTypeParser });
  return async (query) => (await client.query({ text: `${checkedView} ${query}`, values: [null], types })).rows;
}
