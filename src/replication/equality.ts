import type { Client } from "pg";
import { hasInternalSchema, readSchemaOwner } from "./internalSchema.ts";

/** Holds the added operators. Exists only in a database that subscribes to another, and only while the subscription does. */
export const equalitySchema = "postgres_cluster_equality";

/**
 * Creates an equality operator for each base type without a default operator class, such as json, xml and point. Arrays, domains and
 * composite types derive theirs from these. `array_position` is the test, because it looks up the same operator as an apply worker.
 *
 * Two values are equal if their binary or text form is. ANALYZE calls the operator millions of times per column, so each type gets the
 * cheapest comparison. An extension's type is skipped unless a column uses it, so that the extension can still be dropped.
 */
const createOperatorsSql = `do $$
declare type record;
begin
  for type in select oid, oid::regtype as name, 'equal_' || oid as class,
      case when oid < 16384 and typsend <> 0 then typsend || '(' else $text$format('%s', $text$ end as form from pg_type
    where typtype = 'b' and typisdefined and typarray <> 0
      and (oid < 16384 or exists (select from pg_attribute join pg_class c on c.oid = attrelid and relkind = 'r' where atttypid in (pg_type.oid, typarray)))
  loop
    begin
      execute format('select array_position(array[null::%s], null::%1$s)', type.name);
    exception when undefined_function then
      execute format('create function ${equalitySchema}.equal(%s, %1$s) returns bool immutable strict parallel safe %s', type.name,
        case when type.oid in ('json'::regtype, 'xml'::regtype) then $body$language internal as 'byteaeq'$body$
          else format('language plpgsql as %L', format('begin return pg_catalog.%s$1) operator(pg_catalog.=) pg_catalog.%1$s$2); end', type.form)) end);
      execute format('create operator ${equalitySchema}.= (function = ${equalitySchema}.equal, leftarg = %s, rightarg = %1$s)', type.name);
      execute format('create operator class ${equalitySchema}.%I default for type %s using hash as operator 1 ${equalitySchema}.=', type.class, type.name);
    end;
  end loop;
end $$`;

/**
 * Lets the apply worker find rows of tables with `replica identity full`, whatever their column types. Otherwise one update of such a table
 * stops all replication with "could not identify an equality operator". `client`: a superuser's session on the subscriber.
 */
export async function addEqualityOperators(client: Client): Promise<void> {
  if (!(await hasInternalSchema(client, equalitySchema))) await client.query(`create schema ${equalitySchema}`);
  await client.query(createOperatorsSql);
}

/** Call when replication has ended, so that applications do not come to depend on the added operators. */
export async function dropEqualityOperators(client: Client): Promise<void> {
  if ((await readSchemaOwner(client, equalitySchema))?.isSuperuser)
    await client.query(`drop schema ${equalitySchema} cascade`);
}
