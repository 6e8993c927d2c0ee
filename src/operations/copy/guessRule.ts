import type { Column, Table } from "../../features/copies/catalog.ts";
import { describeMisfit, type MaskName } from "../../features/copies/masks.ts";
import { type ColumnRule, type Rules, ruleOf } from "../../features/copies/rules.ts";
import { firstChoice, hasReasonToKeep, snakeCase } from "./reasonsToKeep.ts";

const historyTable =
  /(^|[._])((pg)?migrations?(_lock|_history|_versions)?|schema_(version|history|revisions)|(alembic|goose_db)_version|sequelizemeta|databasechangelog(lock)?|efmigrationshistory|ar_internal_metadata|django_content_type)$/i;
const historyColumn =
  /^(id|name|(product_|operator_)?version(_id|_num)?|migration(_name|_id)?|batch|index|is_locked|checksum|md5sum|hash|partial_hashes|logs|description|comments|type|script|filename|author|tag|app(_label)?|model|key|value|timestamp|created_at|total|error(_stmt)?|installed_(rank|by)|applied(_steps_count)?|execution_time|orderexecuted|exectype|lockedby|liquibase|contexts|labels|deployment_id)$/;

/** Whether a migration tool records here what it has applied. Without these rows, it would run all migrations again. */
export const isMigrationHistory = ({ name, columns }: Table): boolean =>
  historyTable.test(name) &&
  columns.every((each) => "BD".includes(each.category) || historyColumn.test(snakeCase(each.name)));

interface Schema {
  readonly catalog: readonly Table[];
  /** The rules that the file has already. */
  readonly existing: Rules["tables"];
}

/** A rule that fits the column's length, uniqueness and checks. Undefined if there is none. */
export function guessRule(column: Column, table: Table, schema: Schema, depth = 0): ColumnRule | undefined {
  for (const { parent, columns } of depth < 10 ? table.foreignKeys : []) {
    const other = schema.catalog.find(({ sql }) => sql === parent);
    const referenced = other?.columns.find(({ name }) =>
      columns.some(([own, its]) => own === column.name && its === name),
    );
    if (!other || !referenced) continue;
    const rules = schema.existing.get(other.name);
    if (rules === "empty" && !column.isNotNull) return "null";
    const rule = ruleOf(rules, referenced.name) ?? guessRule(referenced, other, schema, depth + 1);
    return typeof rule === "string" ? rule : undefined; // an expression reads the columns of its own table
  }
  if (hasReasonToKeep(column, table, schema.catalog)) return "keep";
  const isUnique = table.uniqueColumns.includes(column.name);
  const mask = listMasks(column, table, isUnique).find((each) => !describeMisfit(each, column, table));
  if (mask) return mask;
  if (column.isNotNull) return isUnique ? undefined : { sql: guessConstant(column, table) };
  // An application that relies on a column's default may be unable to read a null there.
  const constant = isUnique ? undefined : constantDefault(column);
  return constant ? { sql: constant } : "null";
}

/** The column's default without its cast, if that default is a literal. */
function constantDefault(column: Column): string | undefined {
  return /^(true|false|[\d.]+|'(?:[^']|'')*')(::[\w ."[\]]+)?$/.exec(column.default ?? "")?.[1];
}

const masksByName: readonly (readonly [RegExp, MaskName])[] = [
  [/e_?mail(_?address)?$/i, "email"],
  [/phone|mobile/i, "phone"],
  [/^((first|last|middle|full|display|sur)_?)?name$/i, "name"],
];

/** The masks that may pass the column's checks, the best first. */
function listMasks(column: Column, table: Table, isUnique: boolean): MaskName[] {
  const { name, category, checks } = column;
  if (firstChoice(column, table) && !checks.some((each) => each.includes("length("))) return [];
  if (category === "N") return isUnique ? ["scramble"] : [];
  const byName = masksByName.filter(([pattern]) => pattern.test(name)).map(([, mask]) => mask);
  if (checks.length === 0 || category !== "S") return [...byName, "text", "hash", "scramble"];
  const hasPattern = checks.some((each) => /~|upper\(/.test(each));
  return [...byName.filter((each) => each === "email"), ...(hasPattern ? [] : ["text" as const]), "scramble"];
}

/** Values that say nothing: by type, or else by `pg_type.typcategory`. */
const blanks: Record<string, string> = {
  json: "'{}'",
  jsonb: "'{}'",
  point: "'0,0'",
  A: "'{}'",
  B: "false",
  D: "now()",
  I: "'::'",
  N: "0",
  R: "'empty'",
  T: "'0'",
};

function guessConstant(column: Column, table: Table): string {
  const { baseType, category, checks } = column;
  if (category === "E") return `enum_first(null::${column.typeName})`;
  const lowerBound = category === "N" ? / >=? \(*'?(-?[\d.]+)/.exec(checks.join())?.[1] : undefined;
  const valid = lowerBound ? `${Math.floor(Number(lowerBound)) + 1}` : firstChoice(column, table);
  return valid ?? (/^(date|timestamp)/.test(baseType) ? "'epoch'" : (blanks[baseType] ?? blanks[category] ?? "''"));
}
