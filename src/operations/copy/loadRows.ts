import type { ExecResult } from "../../docker/container.ts";
import { columnList, type MaskedTable, selectMasked } from "../../features/copies/maskedTables.ts";
import { maskingRole } from "../../features/copies/masks.ts";
import { codeIn, describeRejection, type NameCondition, withRemedy } from "../../features/copies/safeErrors.ts";
import { psql } from "../../replication/clientTools.ts";
import type { IndexOptions, SchemaRestore } from "../../replication/restoreSchema.ts";
import { inParallel } from "../../util/inParallel.ts";

// These steps return their failures. What the programs print may have originals, and never leaves this file: see safeErrors.ts.

export interface Loader {
  /** Runs a bash script in the new server's container. */
  run(script: string, ...args: readonly string[]): Promise<ExecResult>;
  readonly nameCondition: NameCondition;
  readonly jobs: number;
  readonly schema: SchemaRestore;
}

const toSource = `-h 127.0.0.1 -U ${maskingRole}`;
const readSource = `${psql} ${toSource} -v VERBOSITY=sqlstate`;

/** Copies the masked rows of each table or partition, the largest first. `searchPath`: under which functions find each other. */
export async function loadRows(loader: Loader, tables: readonly MaskedTable[], searchPath: string): Promise<string[]> {
  const setPath = `set search_path = ${searchPath}`;
  const parts = tables.flatMap((masked) =>
    masked.isEmpty
      ? []
      : masked.table.parts.map((part) => ({
          ...part,
          masked,
          owner: masked.movesRows ? masked.table.owner : part.owner,
        })),
  );
  const failures = new Set<string>();
  const largestFirst = parts.filter(({ bytes }) => bytes > 0).toSorted((a, b) => b.bytes - a.bytes);
  const users = new Map<string, string>();
  for (const { owner } of largestFirst) if (!users.has(owner)) users.set(owner, await loader.schema.delegateOf(owner));
  await inParallel(largestFirst, loader.jobs, async ({ sql, masked, owner }) => {
    const read = ({ columns }: Pick<MaskedTable, "columns">) =>
      `${setPath}; copy (${selectMasked({ ...masked, columns }, `only ${sql}`)}) to stdout`;
    // Rows that are frozen from the start are written once, and without WAL.
    const write = masked.movesRows
      ? `${setPath}; copy ${masked.table.sql} ${columnList(masked)} from stdin`
      : `${setPath}; truncate only ${sql}; copy ${sql} ${columnList(masked)} from stdin (freeze)`;
    const pipe = `${readSource} -c "$1" | ${psql} -U ${users.get(owner)} -v VERBOSITY=verbose -c "$2"`;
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

/** Creates the indexes and constraints, and refreshes the materialized views. Returns the failures of each kind. */
export async function restorePostData(
  { schema, jobs, nameCondition }: Loader,
  withSession: IndexOptions["withSession"],
) {
  const failures = { views: [] as string[], others: [] as string[] };
  await schema.restoreAfterRows({
    jobs,
    withSession,
    onFailure({ type, sql }, { code }) {
      // Only the start of a statement is printed, which names its object. The rest may have literals.
      const start = /^[^;(']*/.exec(sql)![0].replaceAll(/\s+/g, " ").trim();
      const condition = nameCondition(code);
      failures[type === "MATERIALIZED VIEW DATA" ? "views" : "others"].push(
        withRemedy(`${start}: ${condition}`, condition),
      );
    },
  });
  return failures;
}
