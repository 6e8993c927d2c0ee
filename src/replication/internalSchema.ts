import { readFileSync } from "node:fs";
import type { Client } from "pg";
import { asOwnerSql } from "../postgres/asOwner.ts";
import { UserError } from "../util/userError.ts";

/** The functions that mode logical and an upgrade both install, for `schema`. */
export function sharedDdlReplicationSql(schema: string): string {
  const files = ["statementQueue.sql", "currentStatement.sql", "ddlReplay.sql"];
  const text = files.map((file) => readFileSync(new URL(file, import.meta.url), "utf8")).join("\n");
  return `${asOwnerSql(schema)}\n${text.replaceAll("postgres_cluster.", `${schema}.`)}`;
}

/** SQL that drops the functions that earlier releases gave to other roles, which may have altered them. Their triggers go with them. */
export const dropOthersFunctionsSql = (schema: string): string => `do $$ declare name text; begin
    for name in select p.oid::regprocedure from pg_proc p join pg_roles r on r.oid = proowner
                 where pronamespace = '${schema}'::regnamespace and not rolsuper
    loop execute format('drop routine if exists %s cascade', name); end loop;
  end $$`;

/** The owner of one of the cluster's schemas, which any database owner could create. Undefined if it does not exist. */
export async function readSchemaOwner(
  client: Client,
  schema: string,
): Promise<{ name: string; isSuperuser: boolean } | undefined> {
  const query = `select rolname as name, rolsuper as "isSuperuser" from pg_namespace join pg_roles r on r.oid = nspowner where nspname = $1`;
  return (await client.query(query, [schema])).rows[0];
}

/** Whether the cluster has created `schema`. Throws a UserError if a role has, because a superuser must not use anything in it. */
export async function hasInternalSchema(client: Client, schema: string): Promise<boolean> {
  const owner = await readSchemaOwner(client, schema);
  if (!owner || owner.isSuperuser) return owner !== undefined;
  throw new UserError(
    `The cluster needs the name of the schema ${schema} in the database ${client.database}, which belongs to ${owner.name}. Rename it there: alter schema ${schema} rename to former_${schema}`,
  );
}
