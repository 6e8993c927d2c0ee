import pg, { type Client } from "pg";
import { OwnerReader } from "../../postgres/asOwner.ts";
import { UserError, userMessage } from "../../util/userError.ts";
import type { LogicalSpec, PublicationSpec } from "./keys.ts";
import { quoteTableName } from "./remedies.ts";

/** The publication of the DDL queue (setup.sql). Every subscriber subscribes to it. */
export const ddlPublication = "postgres_cluster";

/** Marks declared publications; users may have others, such as for Debezium. Stored in databases and repeated in the SQL files. */
const managedComment = "declared in the stack config";

/**
 * Creates or updates the declared publications, in the caller's transaction, and checks that the application can still write and subscribers
 * can apply its changes. Throws a UserError that names the publication's key in the stack file; a rollback then undoes everything.
 * `tolerated`: tables whose updates already fail, which is no reason to reject an edit.
 */
export async function reconcilePublications(
  client: Client,
  { publications }: LogicalSpec,
  tolerated: readonly TableWithoutIdentity[],
): Promise<void> {
  const { rowCount } = await client.query("select from pg_publication where pubname = $1", [ddlPublication]);
  if (rowCount === 0) {
    await client.query(`create publication ${ddlPublication} for table postgres_cluster.statements
      with (publish = 'insert')`);
  }
  await client.query("delete from postgres_cluster.published_schemas");
  const unsent = (await client.query("delete from postgres_cluster.unsent returning relation")).rows.map(
    ({ relation }) => relation,
  );
  // A schema file may have made a replica identity possible for these tables.
  await client.query("select postgres_cluster.identify_rows(to_regclass(name)) from unnest($1::text[]) name", [
    tolerated.map(({ table }) => table),
  ]);
  for (const [index, publication] of publications.entries()) {
    await withStackKey(`publications[${index}] (${publication.name})`, async () => {
      await syncPublication(client, publication, unsent);
      await checkReplicable(client, publication, tolerated);
    });
  }
  const [conflict] = await findColumnConflicts(client, publications);
  if (conflict) throw new UserError(conflict);
}

/** Only once no subscriber reads them: a subscription cannot get past a change from a time at which one of its publications was missing. */
export async function dropUndeclaredPublications(client: Client, { publications }: LogicalSpec): Promise<void> {
  const { rows } = await client.query<{ name: string }>(
    "select pubname as name from pg_publication where obj_description(oid, 'pg_publication') = $1 and pubname <> all($2)",
    [managedComment, publications.map(({ name }) => name)],
  );
  for (const { name } of rows) await client.query(`drop publication ${pg.escapeIdentifier(name)}`);
}

/** Finds tables with different column lists for one subscriber. PostgreSQL accepts these, but replication fails at the next change. */
async function findColumnConflicts(client: Client, publications: readonly PublicationSpec[]): Promise<string[]> {
  if (!publications.some(({ tables }) => tables.some(({ columns }) => columns))) return [];
  const { rows } = await client.query(
    `select node, format('%I.%I', schemaname, tablename) as table, string_agg(pubname, ' and ' order by pubname) as names
       from jsonb_to_recordset($1) p(name name, subscribers text[]), unnest(subscribers) node, pg_publication_tables
      where pubname = name group by 1, 2 having count(distinct attnames) > 1 order by 1, 2`,
    [JSON.stringify(publications)],
  );
  return rows.map(
    ({ node, table, names }) => `publications ${names} give ${node} different columns of table ${table}
  HINT: Use the same \`columns\` in each publication, or remove the table or ${node} from one. \`schemas\` and \`allTables\` publish all columns.`,
  );
}

/** SQL for a text that is equal for equal publications `p`. Ignores the tables that publication $1 includes through their schemas. */
const fingerprint = `jsonb_build_array(puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pubviaroot,
  (select jsonb_agg(jsonb_build_array(prrelid, prattrs, pg_get_expr(prqual, prrelid)) order by prrelid)
     from pg_publication_rel where prpubid = p.oid and not (prattrs is null and prqual is null and prrelid in
       (select relation from postgres_cluster.tables_in_schemas where publication = $1))),
  (select jsonb_agg(pnnspid order by pnnspid) from pg_publication_namespace where pnpubid = p.oid))::text`;

/** Creates the publication under a temporary name, and swaps it in if the current one differs. `unsent`: see that table in setup.sql. */
async function syncPublication(client: Client, publication: PublicationSpec, unsent: readonly number[]): Promise<void> {
  const name = pg.escapeIdentifier(publication.name);
  await recordPublishedSchemas(client, publication);
  await client.query(createPublicationSql(publication, tempName));
  const { rows } = await client.query(
    `select pubname as name, ${fingerprint} as content from pg_publication p where pubname in ($1, $2)`,
    [publication.name, tempName],
  );
  const [current, wanted] = [publication.name, tempName].map((each) => rows.find(({ name }) => name === each)?.content);
  if (current === wanted) {
    await client.query(`drop publication ${tempName}`);
  } else {
    if (current) await client.query(`drop publication ${name}`);
    await client.query(`alter publication ${tempName} rename to ${name}`);
  }
  await client.query(`comment on publication ${name} is '${managedComment}'`);
  await client.query("select from postgres_cluster.publish_tables(false)");
  await client.query("select postgres_cluster.identify_rows(oid) from pg_class where oid = any($1)", [unsent]);
  await client.query("select postgres_cluster.watch_partitions()");
}

const tempName = "postgres_cluster_new";

/** Records the published schemas. Their tables are added one by one, now and whenever one is created (ddlReplication.sql). */
async function recordPublishedSchemas(client: Client, { name, schemas, allTables }: PublicationSpec): Promise<void> {
  for (const schema of schemas) await client.query("select quote_ident($1)::regnamespace", [schema]);
  await client.query("insert into postgres_cluster.published_schemas select $1, unnest($2::text[])", [
    name,
    allTables ? [null] : schemas,
  ]);
}

function createPublicationSql({ tables, allTables, operations }: PublicationSpec, name: string): string {
  const objects = tables.map(({ name, columns, where }) => {
    const list = columns ? ` (${columns.map(pg.escapeIdentifier).join(", ")})` : "";
    return `table ${quoteTableName(name)}${list}${where ? ` where (${where}\n)` : ""}`;
  });
  // Published via its root, a partitioned table counts as one table, and its partitions may differ between nodes.
  return `create publication ${name} ${objects.length > 0 && !allTables ? `for ${objects.join(", ")}` : ""}
    with (publish = '${operations.join(", ")}', publish_via_partition_root = true)`;
}

/** Finds problems that arose after the publications were created, such as a table without a key in a published schema. */
export async function examinePublications(client: Client, { publications }: LogicalSpec): Promise<readonly string[]> {
  const problems = await findColumnConflicts(client, publications);
  const tolerated = await findTablesWithoutIdentity(client);
  for (const [index, publication] of publications.entries()) {
    await client.query("begin");
    await withStackKey(`publications[${index}] (${publication.name})`, () =>
      checkReplicable(client, publication, tolerated),
    ).catch((error) => problems.push(userMessage(error)));
    await client.query("rollback");
  }
  return problems;
}

/** A table without a replica identity. Its updates and deletes fail, because subscribers could not apply them (replicaIdentity.sql). */
export interface TableWithoutIdentity {
  /** Schema-qualified and quoted. */
  readonly table: string;
  readonly reason: string;
}

/** Checks published tables, their partitions, and new tables that `up` is about to publish. */
export async function findTablesWithoutIdentity(client: Client): Promise<readonly TableWithoutIdentity[]> {
  const { rows } = await client.query(
    `select relation::text as table, reason from (
       select distinct coalesce(relid, root) as relation
         from (select prrelid::regclass from postgres_cluster.published where pubupdate or pubdelete
               union select relation from postgres_cluster.unsent) roots(root) left join pg_partition_tree(root) on true) tables,
       postgres_cluster.why_unidentified(relation) reason
      where reason is not null order by 1`,
  );
  return rows;
}

/**
 * Finds tables that should be published but are not: new tables whose DDL could not be replicated (ddlReplication.sql), and declared names
 * that now refer to another table or to none, since a publication tracks its tables by OID.
 */
export async function findUnpublished(client: Client, { publications }: LogicalSpec): Promise<readonly string[]> {
  const named = publications.flatMap(({ name, tables, allTables }) =>
    allTables ? [] : tables.map((table) => ({ publication: name, name: quoteTableName(table.name) })),
  );
  const { rows } = await client.query(
    `select distinct coalesce(relation::regclass::text, name) as table
       from (select publication, relation, null as name from postgres_cluster.tables_in_schemas
             union all select publication, to_regclass(name), name from jsonb_to_recordset($1) t(publication name, name text)) declared
       join pg_publication p on pubname = publication
      where not exists (select from pg_publication_rel where prpubid = p.oid and prrelid = relation) order by 1`,
    [JSON.stringify(named)],
  );
  return rows.map(({ table }) => table);
}

/** Published tables with oid columns, if the database has large objects. PostgreSQL replicates their OIDs, but not their contents. */
export async function findLargeObjectTables(client: Client, { publications }: LogicalSpec): Promise<readonly string[]> {
  const { rows } = await client.query(
    `select distinct attrelid::regclass::text as table
       from pg_publication_tables join pg_attribute on attrelid = format('%I.%I', schemaname, tablename)::regclass
       join pg_type t on t.oid = atttypid
      where pubname = any($1) and attname = any(attnames) and 'oid'::regtype in (t.oid, typbasetype)
        and exists (select from pg_largeobject_metadata) order by 1`,
    [publications.map(({ name }) => name)],
  );
  return rows.map(({ table }) => table);
}

/** For each table of publication $1: what decides whether it can be written to, and whether a subscriber can apply the writes. */
const replicaIdentityQuery = `
  select t.oid::regclass::text as table, relkind = 'p' as partitioned, pubupdate, pubdelete, assignment,
         exists (select from pg_index where indrelid = t.oid and indisprimary and indimmediate) as "hasKey",
         (select array_agg(distinct format_type(atttypid, null)) from pg_attribute
           where relreplident = 'f' and attrelid = t.oid and attnum > 0 and not attisdropped and attgenerated = '') as "comparedTypes",
         (select string_agg(attname, ', ') from pg_attribute
           where attrelid = t.oid and attnum = any(identity.indkey) and attname <> all(attnames)) as "unsentIdentity",
         (select string_agg(distinct attname, ', ') from pg_attribute join pg_index k on k.indrelid = attrelid and attnum = any(k.indkey)
           where attrelid = t.oid and (k.indisprimary or k.indisreplident) and not atthasdef
             and attidentity = '' and attname <> all(attnames)) as "unsentRequired",
         (select array_agg(relid::text) from pg_partition_tree(t.oid) where isleaf and relid <> t.oid) as partitions
    from pg_publication_tables v
    join pg_publication using (pubname)
    join pg_class t on t.oid = format('%I.%I', schemaname, tablename)::regclass
    left join pg_index identity on indrelid = t.oid
         and case relreplident when 'i' then indisreplident when 'd' then indisprimary else false end
   cross join lateral (select quote_ident(attname) || ' = ' || case when special then 'default' else quote_ident(attname) end
       as assignment from pg_attribute, lateral (select attgenerated <> '' or attidentity = 'a' as special) s
     where attrelid = t.oid and attnum > 0 and not attisdropped order by special, attnum limit 1) c
   where pubname = $1 order by 1`;

/** Throws if the publication would make the application's writes fail, or would stop subscribers at a later write. */
async function checkReplicable(
  client: Client,
  { name }: PublicationSpec,
  tolerated: readonly TableWithoutIdentity[],
): Promise<void> {
  const reader = await OwnerReader.of(client);
  const isChecked = (table: string) => tolerated.every((each) => each.table !== table);
  const rows = (await client.query(replicaIdentityQuery, [name])).rows.filter(({ table }) => isChecked(table));
  // PostgreSQL checks the replica identity when a statement starts, even under EXPLAIN.
  const writes = rows.flatMap(({ table, partitioned, partitions, pubupdate, pubdelete, assignment }) =>
    (partitioned ? (partitions ?? []) : [table])
      .filter(isChecked)
      .flatMap((each: string) => [
        ...(pubupdate ? [{ table: each, query: `explain update only ${each} set ${assignment} where false` }] : []),
        ...(pubdelete ? [{ table: each, query: `explain delete from only ${each} where false` }] : []),
      ]),
  );
  await reader.readAll(writes);
  for (const row of rows) {
    const { table, partitioned, pubupdate, pubdelete, hasKey, unsentIdentity, unsentRequired, comparedTypes } = row;
    const needsIdentity = pubupdate || pubdelete;
    if (needsIdentity && partitioned && !hasKey && !comparedTypes) {
      throw new UserError(`table ${table} has no primary key, so updates of its future partitions would fail
  HINT: ${addKeyHint}`);
    }
    if (needsIdentity && !hasKey) for (const type of comparedTypes ?? []) await checkComparable(reader, table, type);
    if (needsIdentity && unsentIdentity) {
      throw new UserError(`table ${table} has an unpublished column in its replica identity: ${unsentIdentity}
  HINT: Publish the column; if it is generated, give the table a key or replica identity without it.`);
    }
    if (unsentRequired) {
      throw new UserError(`table ${table}: subscribers could not insert a row, since ${unsentRequired} may not be null
  HINT: Publish the column too, or give it a default in a schema file.`);
    }
  }
}

/** Without a key, a subscriber looks up a row by comparing all columns, with the same equality operators that DISTINCT uses. */
async function checkComparable(reader: OwnerReader, table: string, type: string): Promise<void> {
  await reader.read(table, `select distinct null::${type} where false`).catch((error) => {
    if (!(error instanceof pg.DatabaseError)) throw error;
    throw new UserError(`table ${table} has no key, and subscribers can't compare its rows: ${error.message}
  HINT: ${addKeyHint}`);
  });
}

const addExtensionHint =
  "Declare the extension in the stack file, under `extensions` of this database in `databases`. It is then created on every node.";

const addKeyHint = "Add a primary key in a schema file, or publish only `operations: [insert, truncate]`.";

const widenIdentityHint =
  "In a schema file or a migration: `alter table … replica identity full`. With `columns`, instead `replica identity using index`, with a unique index on the key and the columns of `where`, all of them published and `not null`.";

function hintFor({ message, detail, hint }: pg.DatabaseError): string | undefined {
  if (message.startsWith("permission denied to create extension")) return addExtensionHint;
  if (message.startsWith("unsafe use of new value")) return "Add the enum value in an earlier schema file.";
  return detail?.includes("WHERE expression is not part of the replica identity") ? widenIdentityHint : hint;
}

/** Runs `work`, and rethrows its database and user errors as a UserError that starts with `key`, the stack file entry at fault. */
export async function withStackKey<T>(key: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof UserError) throw new UserError(`${key}: ${error.message}`);
    if (!(error instanceof pg.DatabaseError)) throw error;
    const { message, detail, where, code } = error;
    const hint = hintFor(error);
    const lines = [
      `${key}: ${message}`,
      ...(detail ? [`  DETAIL: ${detail}`] : []),
      ...(hint ? [`  HINT: ${code === noReplicaIdentity ? `${hint} Or: ${addKeyHint}` : hint}`] : []),
      ...(where && !/\b(run_statement|unprivileged_query)\(/.test(where) ? [`  CONTEXT: ${where}`] : []),
    ];
    throw new UserError(lines.join("\n"), { cause: error });
  }
}

/** SQLSTATE object_not_in_prerequisite_state, raised for an update of a table without a replica identity. */
const noReplicaIdentity = "55000";
