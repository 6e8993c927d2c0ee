import type { ExecResult } from "../../docker/container.ts";
import { columnList, type MaskedTable, selectMasked } from "../../features/copies/maskedTables.ts";
import { maskingRole } from "../../features/copies/masks.ts";
import { codeIn, describeRejection, type NameCondition, withRemedy } from "../../features/copies/safeErrors.ts";
import { psql } from "../../replication/clientTools.ts";
import { restoreInOrder } from "../../replication/restoreInOrder.ts";
import { inParallel } from "../../util/inParallel.ts";
import { UserError } from "../../util/userError.ts";

// These steps return their failures. What the programs print may have originals, and never leaves this file: see safeErrors.ts.

export interface Loader {
  /** Runs a bash script in the new server's container. */
  run(script: string, ...args: readonly string[]): Promise<ExecResult>;
  readonly nameCondition: NameCondition;
  readonly jobs: number;
}

export const toSource = `-h 127.0.0.1 -U ${maskingRole}`;
export const restoreSchema = `pg_restore --no-tablespaces -d "$PGDATABASE" /tmp/schema`;
const readSource = `${psql} ${toSource} -v VERBOSITY=sqlstate`;

/** Copies the masked rows of each table or partition, the largest first. `searchPath`: under which functions find each other. */
export async function loadRows(loader: Loader, tables: readonly MaskedTable[], searchPath: string): Promise<string[]> {
  const setPath = `set search_path = ${searchPath}`;
  const parts = tables.flatMap((masked) =>
    masked.isEmpty ? [] : masked.table.parts.map((part) => ({ ...part, masked })),
  );
  const failures = new Set<string>();
  const largestFirst = parts.filter(({ bytes }) => bytes > 0).toSorted((a, b) => b.bytes - a.bytes);
  await inParallel(largestFirst, loader.jobs, async ({ sql, masked }) => {
    const read = ({ columns }: Pick<MaskedTable, "columns">) =>
      `${setPath}; copy (${selectMasked({ ...masked, columns }, `only ${sql}`)}) to stdout`;
    // Rows that are frozen from the start are written once, and without WAL.
    const write = masked.movesRows
      ? `${setPath}; copy ${masked.table.sql} ${columnList(masked)} from stdin`
      : `${setPath}; truncate only ${sql}; copy ${sql} ${columnList(masked)} from stdin (freeze)`;
    const pipe = `${readSource} -c "$1" | ${psql} -v VERBOSITY=verbose -c "$2"`;
    const { exitCode, stderr } = await loader.run(pipe, read(masked), write);
    if (exitCode !== 0) for (const each of await explainFailure(loader, masked, stderr, read)) failures.add(each);
  });
  return [...failures].sort();
}

/** An error of a rule names no column, so each `sql` rule is run alone. */
async function explainFailure(
  { run, nameCondition }: Loader,
  { table, columns }: MaskedTable,
  stderr: string,
  read: (some: Pick<MaskedTable, "columns">) => string,
): Promise<string[]> {
  const failures = [];
  for (const each of columns.filter(({ rule }) => typeof rule === "object")) {
    const alone = await run(`${readSource} -c "$1" > /dev/null`, read({ columns: [each] }));
    if (alone.exitCode !== 0)
      failures.push(`${table.name}.${each.column.name}: the rule fails with ${nameCondition(codeIn(alone.stderr))}`);
  }
  if (failures.length > 0) return failures;
  const named = /^COLUMN NAME: {2}(.*)|^CONTEXT: {2}COPY .*?, line \d+, column (.*?): /m.exec(stderr)?.slice(1);
  const column = table.columns.find(({ name }) => named?.includes(name));
  // The quoted row comes first, and may have such a line itself.
  const constraint = [...stderr.matchAll(/^CONSTRAINT NAME: {2}(.*)/gm)].at(-1)?.[1];
  const rejection = describeRejection(table, nameCondition(codeIn(stderr)), constraint);
  return [`${table.name}${column ? `.${column.name}` : ""}: ${rejection}`];
}

/** Creates the indexes and constraints in /tmp/list. pg_restore prints no SQLSTATE, so after a failure psql runs the list again. */
export async function restoreIndexes(loader: Loader): Promise<string[]> {
  const { exitCode } = await loader.run(restoreInOrder(`${restoreSchema} --exit-on-error`, "/tmp/list", loader.jobs));
  if (exitCode === 0) return [];
  const failures = await runEntries(loader, "/tmp/list");
  return failures.length > 0 ? failures : ["pg_restore failed, but not at a second attempt. Run the refresh again"];
}

/** The conditions of an object that exists already. */
const repeated = /^(duplicate_\w+|invalid_table_definition)$/;

/** Runs the entries of the schema's archive that the file `list` names, and goes on after an error. */
export async function runEntries({ run, nameCondition }: Loader, list: string): Promise<string[]> {
  const script = `pg_restore --no-tablespaces -f - -L ${list} /tmp/schema | psql -Xq --echo-errors -v VERBOSITY=sqlstate`;
  const { exitCode, stderr } = await run(script);
  // Only the start of a statement is printed, which names its object. The rest may have literals.
  const failures = [...stderr.matchAll(/^ERROR: {2}(\w{5})\nSTATEMENT: {2}([^;(']*)/gm)].flatMap(([, code, start]) => {
    const condition = nameCondition(code);
    return repeated.test(condition)
      ? []
      : withRemedy(`${start!.replaceAll(/\s+/g, " ").trim()}: ${condition}`, condition);
  });
  if (exitCode !== 0) throw new UserError("The connection to the new server was lost.");
  return failures;
}
