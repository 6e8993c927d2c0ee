import pg, { type Client } from "pg";

/** Queries user tables. `$1[1]`, `$1[2]` and so on refer to `values`. Only text, numbers, booleans and null are returned unchanged. */
export type UnprivilegedQuery = <Row>(query: string, ...values: readonly string[]) => Promise<Row[]>;

/**
 * Lets a superuser's session query user tables safely. Even planning a query can run a user's function, through an index, and that function
 * could undo a `set role`. Only a security definer function prevents that; this one belongs to `subscriber`, a role that sees all rows and
 * is not a superuser. Side effects are rolled back, so no deferred trigger is left to run at commit either.
 */
export async function unprivilegedQuery(client: Client): Promise<UnprivilegedQuery> {
  await client.query(`create or replace function pg_temp.unprivileged_query(query text, arguments text[]) returns setof json
    language plpgsql security definer as $$
    declare
      each record;
      seen json[] := '{}';
    begin
      begin
        for each in execute query using arguments loop seen := array_append(seen, to_json(each)); end loop;
        raise exception using errcode = '${rollbackSqlState}';
      exception when sqlstate '${rollbackSqlState}' then null;
      end;
      return query select unnest(seen);
    end $$;
    revoke execute on function pg_temp.unprivileged_query from public;
    alter function pg_temp.unprivileged_query owner to subscriber`);
  return async (query, ...values) => {
    const { rows } = await client.query("select seen from pg_temp.unprivileged_query($1, $2) seen", [query, values]);
    return rows.map(({ seen }) => seen);
  };
}

/** Runs many statements in one round trip and discards their results. Requires an earlier `unprivilegedQuery` on this session. */
export async function runAllUnprivileged(client: Client, queries: readonly string[]): Promise<void> {
  await client.query("select count(*) from unnest($1::text[]) query, pg_temp.unprivileged_query(query, null)", [
    queries,
  ]);
}

/** A private SQLSTATE, raised to roll back a query's side effects. */
const rollbackSqlState = "SEEN0";

/**
 * Runs a statement with the privileges of `owner`, under the session's search_path and `event_triggers` setting. The wrapper function is
 * recreated each time, because an earlier statement may have altered it.
 */
export async function runAs(client: Client, owner: string, statement: string): Promise<void> {
  const { rows } = await client.query("select current_setting('event_triggers') as before");
  await client.query(`set local event_triggers = off;
    create or replace function pg_temp.run_statement(statement pg_catalog.text) returns pg_catalog.void
      language plpgsql security definer as 'begin execute statement; end';
    alter function pg_temp.run_statement owner to ${pg.escapeIdentifier(owner)};
    set local event_triggers = ${rows[0].before}`);
  await client.query("select pg_temp.run_statement($1)", [statement]);
}
