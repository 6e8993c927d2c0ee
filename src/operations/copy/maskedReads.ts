import type { Client } from "pg";
import type { Base } from "../../features/copies/store.ts";
import { firstNames } from "../../util/units.ts";
import { type Finding, finding } from "./findings.ts";
import type { Relations } from "./observeCopy.ts";
import type { LoggedStatement } from "./statementLog.ts";

// A statement counts as reading a column if it names both the column and its table. Unlike a parser, that also sees into `do` blocks and
// dynamic SQL, and it errs on the side of a warning.

/** The text of each function, view and constraint of the user's, by name. A statement that names one runs that text. */
export type Definitions = readonly Readonly<{ name: string; text: string }>[];

export async function readDefinitions(client: Client): Promise<Definitions> {
  const { rows } = await client.query(`select name::text, text from (
      select oid, proname, coalesce(pg_get_function_sqlbody(oid), prosrc) from pg_proc
      union all select oid, relname, pg_get_viewdef(oid) from pg_class where relkind in ('v', 'm')
      union all select oid, conname, conrelid::regclass || ' ' || pg_get_constraintdef(oid) from pg_constraint where not convalidated
    ) objects(oid, name, text) where oid >= 16384 and oid not in (select objid from pg_depend where deptype = 'e')`);
  return rows;
}

const namesIn = (sql: string): string[] =>
  [...sql.matchAll(/"((?:[^"]|"")+)"|[\p{L}_][\p{L}\p{N}_]*/gu)].map(
    ([word, quoted]) => quoted?.replaceAll('""', '"') ?? word.toLowerCase(),
  );

const withoutComments = (sql: string) => sql.replaceAll(/--.*|\/\*[\s\S]*?\*\//g, " ").trim();

/** Unique indexes and constraints are compared in the catalog instead. Any other index can fail only on an expression. */
const readsRows =
  /^\(*(select|with|table|insert|update|delete|merge|copy|do|call|execute|declare|refresh)\b|^create\b[^(]*\b(table|materialized)\b[^(]*\bas\b|^create\s+index\b[^(]*\([^)]*(\(|::)/i;
const allColumns = /(select|returning|[.,])\s*\*|^table\b|^copy\s+[^\s(]+\s+to\b/i;
const createsRoutine = /^create\s+(?:or\s+replace\s+)?(?:function|procedure|view)\s+(.*?)(?:\(|\sas\b)/is;

/** The classes "data exception" and "integrity constraint violation", and a function's own exception. */
const dependsOnValues = /^(22|23|P0)/;

/** The masked columns, with the names that they and their tables have before and after the migration. */
function listMasked({ keepsNulls }: Base, before: Relations, after: Relations) {
  return [...before.values()].flatMap(({ oid, name, columns, isTable }) => {
    const current = after.get(oid);
    const tableNames = [name, current?.name ?? name].map((each) => each.replace(/^.*?\./, ""));
    return Object.entries(columns)
      .filter(([, column]) => isTable && `${name}.${column}` in keepsNulls)
      .map(([number, column]) => ({
        name: `${name}.${column}`,
        tableNames,
        columnNames: [column, current?.columns[number] ?? column],
      }));
  });
}

/** Reports the statements whose outcome the masks may have changed, for better or worse. Pure. */
export function examineMaskedReads(
  statements: readonly LoggedStatement[],
  {
    base,
    before,
    after,
    definitions,
  }: Readonly<{ base: Base; before: Relations; after: Relations; definitions: Definitions }>,
): Finding[] {
  const masked = listMasked(base, before, after);
  const texts = Map.groupBy(definitions, ({ name }) => name);
  const reads = statements.flatMap(({ text, error = "", errorCode = "", rewrites }, index) => {
    const sql = withoutComments(text);
    const routine = namesIn(createsRoutine.exec(sql)?.[1] ?? "").at(-1);
    if (routine) texts.set(routine, [{ name: routine, text: sql }]);
    const hasFailed = dependsOnValues.test(errorCode);
    if (!hasFailed && (error || !(readsRows.test(sql) || rewrites.length > 0))) return [];
    const [parts, names] = [[sql], new Set(namesIn(`${sql} ${error}`))];
    // The loop also visits the names that it adds.
    for (const name of names)
      for (const definition of texts.get(name) ?? []) {
        parts.push(definition.text);
        for (const each of namesIn(definition.text)) names.add(each);
      }
    const isNamed = (each: string) => names.has(each);
    const readsAll = parts.some((part) => allColumns.test(part));
    const columns = masked.filter(
      (each) => each.tableNames.some(isNamed) && (readsAll || each.columnNames.some(isNamed)),
    );
    return columns.length > 0
      ? { number: `${index + 1}`, hasFailed, columns: firstNames(columns.map(({ name }) => name)) }
      : [];
  });
  return [...Map.groupBy(reads, ({ hasFailed, columns }) => `${hasFailed} ${columns}`).values()].map((same) => {
    const { hasFailed, columns } = same[0]!;
    const outcome = hasFailed ? "the mask may be the cause of its error" : "it may fail on production's values";
    const text = `statement ${firstNames(same.map(({ number }) => number))} reads ${columns}, which is masked in the copy; ${outcome}`;
    return finding("masked-constraint", text);
  });
}
