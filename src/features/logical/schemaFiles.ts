import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Node, RawStmt } from "libpg-query";
import pg, { type Client } from "pg";
import { runAs } from "../../postgres/asOwner.ts";
import { ifFileExists } from "../../util/project.ts";
import { UserError } from "../../util/userError.ts";

function readSchemaFile(path: string, index: number): string {
  const text = ifFileExists(() => readFileSync(join("configs", path), "utf8"));
  if (text === undefined) throw new UserError(`schema[${index}] = ${path}: no such file in configs/.`);
  return text;
}

/** Whether `text` has the hash `sha256`, allowing for line endings that git has converted in this checkout. */
export function isSameFile(text: string, sha256: string): boolean {
  const variants = [text, ...["\n", "\r\n"].map((ending) => text.replaceAll(/\r?\n/g, ending))];
  return variants.some((form) => hash("sha256", form) === sha256);
}

/** One line per schema file, with its path and hash, so that any edit changes the result. */
export function hashSchema(paths: readonly string[]): string {
  return paths.map((path, index) => `${path} ${hash("sha256", readSchemaFile(path, index)).slice(0, 16)}`).join("\n");
}

/** A file of the `schema` key, split into statements by PostgreSQL's parser. */
export interface SchemaFile {
  readonly path: string;
  readonly text: string;
  readonly parts: readonly StatementGroup[];
  /** Whether the file adds an enum value, which cannot be used until it is committed. */
  readonly addsEnumValue: boolean;
}

/**
 * Consecutive statements of one kind. DML (`changesRows`) runs only on the publisher and its rows are replicated, because each node could
 * compute different ones. All other statements run on every node.
 */
interface StatementGroup {
  readonly changesRows: boolean;
  readonly sql: string;
}

/** Reads and parses schema files in configs/. Throws a UserError if one is missing or has a syntax error. */
export async function readSchemaFiles(paths: readonly string[]): Promise<readonly SchemaFile[]> {
  if (paths.length === 0) return [];
  const { hasSqlDetails, loadModule, parseSync } = await import("libpg-query");
  await loadModule();
  return paths.map((path, index) => {
    const text = readSchemaFile(path, index);
    // Remove the psql meta-commands that pg_dump writes.
    const sql = text.replace(/^[ \t]*\\(?:un)?restrict .*$/gm, "");
    try {
      const statements: readonly RawStmt[] = sql.trim() === "" ? [] : (parseSync(sql).stmts ?? []);
      const addsEnumValue = statements.some(
        ({ stmt }) => stmt && "AlterEnumStmt" in stmt && !stmt.AlterEnumStmt.oldVal,
      );
      return { path, text, parts: groupStatements(sql, statements), addsEnumValue };
    } catch (error) {
      if (!hasSqlDetails(error)) throw error;
      const { message, cursorPosition } = error.sqlDetails;
      const line = Array.from(sql).slice(0, Math.max(0, cursorPosition)).join("").split("\n").length;
      const hint = /^copy\b.*from stdin/im.test(sql) ? "\n  HINT: create the dump with --schema-only." : "";
      throw new UserError(`schema[${index}] = ${path}, line ${line}: ${message}${hint}`);
    }
  });
}

/** Groups files into as few transactions as possible, so that a failure leaves as little as possible half applied. */
export function groupIntoTransactions(files: readonly SchemaFile[]): readonly (readonly SchemaFile[])[] {
  if (files.length === 0) return [];
  const end = files.findIndex(({ addsEnumValue }) => addsEnumValue) + 1 || files.length;
  return [files.slice(0, end), ...groupIntoTransactions(files.slice(end))];
}

function groupStatements(sql: string, statements: readonly RawStmt[]): StatementGroup[] {
  // The parser gives locations and lengths in bytes.
  const bytes = Buffer.from(sql);
  const parts: { changesRows: boolean; sql: string }[] = [];
  for (const { stmt = {} as Node, stmt_location: start = 0, stmt_len: length } of statements) {
    if (isIgnored(stmt)) continue;
    const text = bytes.toString("utf8", start, length ? start + length : undefined);
    const changesRows = ["InsertStmt", "UpdateStmt", "DeleteStmt", "MergeStmt", "CopyStmt"].some(
      (each) => each in stmt,
    );
    const last = parts.at(-1);
    if (last?.changesRows === changesRows) last.sql += `;${text}`;
    else parts.push({ changesRows, sql: text });
  }
  return parts;
}

/**
 * Whether to skip a statement because `up` controls what it sets: transaction boundaries, timeouts, and ownership. Every object belongs to
 * the database owner, whichever role owned it in the dumped database.
 */
function isIgnored(node: Node): boolean {
  if ("TransactionStmt" in node) return /_(?:BEGIN|START|COMMIT)$/.test(node.TransactionStmt.kind ?? "");
  if ("VariableSetStmt" in node) return /_timeout$/.test(node.VariableSetStmt.name ?? "");
  if ("AlterTableStmt" in node) {
    const { cmds = [] } = node.AlterTableStmt;
    return cmds.every((each) => "AlterTableCmd" in each && each.AlterTableCmd.subtype === "AT_ChangeOwner");
  }
  return "AlterOwnerStmt" in node;
}

/** The role and search_path with which schema files run. */
interface OwnerContext {
  readonly owner: string;
  /** The default search_path of this database's clients. */
  readonly searchPath: string;
}

export async function readOwnerContext(client: Client, owner: string): Promise<OwnerContext> {
  const { rows } = await client.query(`select coalesce(
    (select substr(setting, length('search_path=') + 1) from pg_db_role_setting, unnest(setconfig) setting
      where setrole = 0 and setdatabase in (0, (select oid from pg_database where datname = current_database()))
        and starts_with(setting, 'search_path=') order by setdatabase desc limit 1),
    (select setting from pg_file_settings where name = 'search_path' and applied),
    (select boot_val from pg_settings where name = 'search_path')) as path`);
  return { owner, searchPath: rows[0].path };
}

/**
 * Applies a file in the caller's transaction, as the database owner. Requires `installLogicalSchema`. A dry run ignores constraint
 * violations of DML, because its server lacks the rows that the DML refers to.
 */
export async function applyFile(
  client: Client,
  context: OwnerContext,
  { path, text, parts }: SchemaFile,
  { dryRun = false } = {},
): Promise<void> {
  const sha256 = hash("sha256", text);
  await client.query("insert into postgres_cluster.files (path, sha256) values ($1, $2)", [path, sha256]);
  const enqueue = (sql: string) =>
    `insert into postgres_cluster.statements (file, sql) values (${pg.escapeLiteral(path)}, ${pg.escapeLiteral(sql)})`;
  await asOwner(client, context, async (run) => {
    for (const { changesRows, sql } of parts) {
      if (changesRows && dryRun) await ignoringConstraintErrors(client, () => run(sql));
      else await run(changesRows ? sql : enqueue(sql));
      if (!changesRows) await client.query(replicateDefaultsSql);
    }
    // This file's settings must not leak into the next file or a subscriber's apply worker.
    await run(enqueue("reset all"));
  });
}

/** Replicates the value that existing rows got for a new column. With a default such as `now()`, each node has computed its own. */
const replicateDefaultsSql = `insert into postgres_cluster.statements (sql)
  select format('select postgres_cluster.set_value(%L, %L, %L)', relation, name, value)
    from (select distinct attrelid from pg_attribute where atthasmissing) t, postgres_cluster.computed_values(attrelid)
   where value is not null`;

/** Must precede the commit, which would otherwise run the files' deferred triggers and held cursors as the superuser. */
export async function finishFiles(client: Client, context: OwnerContext): Promise<void> {
  await asOwner(client, context, (run) => run("set constraints all immediate"));
  await runAs(client, context.owner, "set constraints all immediate"); // here, a trigger cannot defer another
  await client.query("close all; discard temp");
}

/**
 * Runs statements as in a session of the owner: with its rights and its search_path, and with event triggers. Unlike `runAs`, this allows
 * temporary tables and deferred constraints. The function is created each time, because a statement may have altered it.
 */
async function asOwner(
  client: Client,
  { owner, searchPath }: OwnerContext,
  work: (run: (statement: string) => Promise<void>) => Promise<void>,
): Promise<void> {
  const signature = "pg_temp.run_statement(statement text, path text)";
  let path = searchPath;
  await work(async (statement) => {
    await client.query(`create or replace function ${signature} returns text
        language plpgsql security definer set search_path = pg_catalog, pg_temp as $$ begin
          perform set_config('search_path', path, true);
          execute statement;
          path := pg_catalog.current_setting('search_path');
          reset search_path;
          reset client_encoding;
          return path;
        end $$;
      alter function ${signature} owner to ${pg.escapeIdentifier(owner)};
      set local event_triggers = on`);
    ({ path } = (
      await client.query("select pg_temp.run_statement($1::text, $2::text) as path", [statement, path])
    ).rows[0]);
    await client.query("reset event_triggers");
  });
  await client.query("reset all");
}

async function ignoringConstraintErrors(client: Client, work: () => Promise<void>): Promise<void> {
  await client.query("savepoint without_rows");
  try {
    await work();
  } catch (error) {
    // Class 23: integrity constraint violation.
    if (!(error as { code?: string }).code?.startsWith("23")) throw error;
    await client.query("rollback to savepoint without_rows");
  }
}
