import pg, { type Client } from "pg";
import { createUnlessLost } from "../../cluster/lostObjects.ts";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import { psqlOnPrimary } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { DatabaseSpec } from "../../model/declaredObjects.ts";
import { type Finding, note } from "../../model/finding.ts";
import type { Evidence } from "../../observe/evidence.ts";
import { judgeRows } from "../../observe/rows.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { restoreAdvice } from "./create.ts";

export async function ensureExtensions(
  client: Client,
  primary: PrimaryContext,
  declared: DatabaseSpec,
  repair: Repair,
): Promise<void> {
  const { name: database, extensions, removedExtensions = [] } = declared;
  const { rows } = await client.query<{ name: string }>("select extname as name from pg_extension");
  const installed = rows.map(({ name }) => name);
  const execute = (each: string, statement: string) =>
    client.query(statement).catch((error: pg.DatabaseError) => {
      throw new UserError(
        `${database}: extension ${each}: ${[error.message, error.detail].filter(Boolean).join(". ")}`,
      );
    });
  const toDrop = removedExtensions.filter((name) => installed.includes(name));
  if (toDrop.length > 0) {
    // In one statement, since one extension may depend on another.
    const drop = `drop extension ${toDrop.map(pg.escapeIdentifier).join(", ")}`;
    await repair(`remove extension ${toDrop.join(", ")} from ${database}`, () => execute(toDrop.join(", "), drop));
  }
  for (const each of extensions.filter((name) => !installed.includes(name))) {
    // In `public`, where applications expect it, not in whichever schema is first in the search_path. `if not exists`: an earlier
    // extension may have created this one as a dependency.
    const create = `${ensurePublicSchema}; set local search_path = public; create extension if not exists ${pg.escapeIdentifier(each)} cascade`;
    const absent = {
      name: `extension ${each} in ${database}`,
      isDeclaredIn: ({ databases }: ClusterSpec) =>
        databases.some(({ name, remove, extensions }) => name === database && !remove && extensions.includes(each)),
      contents: "any columns, indexes and data that depended on it",
      recovery: restoreAdvice(primary.plan, database, ' --to "TIME BEFORE THE LOSS"'),
    };
    await createUnlessLost(primary, repair, absent, () => execute(each, create));
  }
  const missingGrants = await client.query<{ name: string; statements: string }>(missingGrantsQuery, [extensions]);
  for (const { name, statements } of missingGrants.rows) {
    await repair(`let the owner of ${database} use extension ${name}`, () => execute(name, statements));
  }
}

/** Recreates `public` as in a new database. The owner may have dropped it, and all extensions with it. */
const ensurePublicSchema = `do $$ begin if to_regnamespace('public') is null then
  create schema public authorization pg_database_owner; grant usage on schema public to public; end if; end $$`;

/** Grants that open extensions to the database owner. A superuser created them, but they all run with the caller's privileges. */
const missingGrantsQuery = `select extname as name, string_agg(format('grant %s to pg_database_owner', what), '; ') as statements
  from pg_extension e, lateral (
    select 'usage on schema cron' from pg_namespace n
      where extname = 'pg_cron' and nspname = 'cron' and not has_schema_privilege('pg_database_owner', n.oid, 'usage')
    union all select format('select, update%s on %s', case when relkind <> 'S' then ', insert, delete' end, c.oid::regclass) from pg_class c
      where extname in ('pg_partman', 'postgis', 'postgis_topology') and c.oid = any(extconfig)
        and not has_table_privilege('pg_database_owner', c.oid, 'update')) as lacking(what)
  where extname = any($1) group by extname`;

/** A newer package updates an extension's files, but not its functions and views in each database. */
export const outdatedExtensionsQuery = `select name, installed_version as installed, default_version as newest
  from pg_available_extensions where installed_version <> default_version order by name`;

export interface OutdatedExtension {
  readonly name: string;
  readonly installed: string;
  readonly newest: string;
}

/** Only reports outdated extensions. `up` does not update them: an update may lock tables, and cannot be rolled back later. */
export const examineExtensions = ({ plan, extensions = [] }: Pick<Evidence, "plan" | "extensions">): Finding[] =>
  judgeRows("extensions", plan, extensions, ({ name, installed, newest }, database, node) => {
    const update = `alter extension ${pg.escapeIdentifier(name)} update`;
    const remedy = psqlCommand(psqlOnPrimary(plan, node), database, [update]);
    const detail = `${database} has extension ${name} ${installed}, but the image has version ${newest}`;
    return [note("extensions", detail, remedy, node)];
  });
