import { join } from "node:path";
import { type Document, isMap, YAMLMap } from "yaml";
import { type Column, readCatalog, type Table } from "../../features/copies/catalog.ts";
import type { PlanWithCopies } from "../../features/copies/feature.ts";
import { describeMisfit, type MaskName } from "../../features/copies/masks.ts";
import {
  type ColumnRule,
  parseRules,
  parseRulesDocument,
  readRulesText,
  rulesPath,
} from "../../features/copies/rules.ts";
import { Side } from "../../features/upgrade/sides.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { projectDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";
import { UserError } from "../../util/userError.ts";

const header = ` How each column gets into the masked copies. A column without a rule is not copied.
 These rules were guessed from names and types. Read every \`keep\`: those columns are copied as they are.`;

/** Where migration tools record what they have applied. Without these rows, a tool would run all migrations again. */
const migrationHistory =
  /(^|[._])(migrations?(_lock|_history)?|schema_(version|history|revisions)|(alembic|goose_db)_version|sequelizemeta|databasechangelog(lock)?|efmigrationshistory|ar_internal_metadata)$/i;
const personal =
  /birth|(^|_)(dob|ssn|pin|lat|lon|lng|zip)(_|$)|latitude|longitude|postal|salary|phone|passport|iban|card|token|secret/i;
const label = /(^|_)(status|state|type|kind|role|currency|locale|language|timezone)$/i;
const masksByName: readonly (readonly [RegExp, MaskName])[] = [
  [/e_?mail(_?address)?$/i, "email"],
  [/phone|mobile/i, "phone"],
  [/^((first|last|middle|full|display|sur)_?)?name$/i, "name"],
];

/** Values that say nothing, for a `not null` column that no mask fits: by type, or else by `pg_type.typcategory`. */
const blanks: Record<string, string> = { json: "'{}'", jsonb: "'{}'", A: "'{}'", D: "'epoch'", I: "'::'", N: "0" };

/** Writes the rules file, or adds what it lacks. Reads only the primary's catalog. Returns the number of new rules. */
export async function draftRules(plan: PlanWithCopies): Promise<number> {
  const { copies } = plan;
  const document = parseRulesDocument(readRulesText(copies) ?? "", rulesPath(copies));
  await using primary = await Side.find(plan, clientScope(plan));
  if (!(await primary.databases()).includes(copies.database))
    throw new UserError(`There is no database ${copies.database} yet. Run \`up\`, which creates it.`);
  await primary.rows("set lock_timeout = '60s'", copies.database);
  const added = addMissingRules(document, await readCatalog(await primary.client(copies.database)));
  if (added > 0) replaceFile(join(projectDir, rulesPath(copies)), document.toString({ lineWidth: 120 }));
  return added;
}

/** Keeps what the document has, with its comments. */
export function addMissingRules(document: Document, catalog: readonly Table[]): number {
  if (!isMap(document.contents)) Object.assign(document, { contents: new YAMLMap(), commentBefore: header });
  const flow = (value: unknown) => document.createNode(value, { flow: true });
  const existing = parseRules(document.toString(), "").tables;
  let added = 0;
  for (const table of catalog.filter(({ isView }) => !isView)) {
    const { name } = table;
    if (!document.has(name)) document.set(name, migrationHistory.test(name) ? "keep" : new YAMLMap());
    const [rules, old] = [document.get(name), existing.get(name)];
    if (rules === "keep" && !old) added++;
    if (!isMap(rules)) continue;
    for (const column of table.columns) {
      if (column.isGenerated || (typeof old === "object" && old.columns.has(column.name))) continue;
      const rule = guessRule(column, table, catalog);
      // A column may itself be named keep.
      if (rule !== "keep" || table.columns.some((each) => each.name === "keep")) rules.set(column.name, flow(rule));
      else if (rules.has("keep")) rules.addIn(["keep"], column.name);
      else rules.set("keep", flow([column.name]));
      added++;
    }
  }
  return added;
}

/** Keeps only what is unlikely to be personal: keys, numbers, times, flags and labels. */
function guessRule(column: Column, table: Table, catalog: readonly Table[], depth = 0): ColumnRule {
  const { name, baseType, category } = column;
  for (const { parent, columns } of depth < 10 ? table.foreignKeys : []) {
    const other = catalog.find(({ sql }) => sql === parent);
    const referenced = other?.columns.find((each) => columns.some((pair) => pair[0] === name && pair[1] === each.name));
    if (referenced) return guessRule(referenced, other!, catalog, depth + 1);
  }
  const snakeCase = name.replaceAll(/(?<=[a-z])[A-Z]/g, "_$&");
  const isPlain = "DNRT".includes(category) || baseType === "uuid" || (category === "S" && label.test(snakeCase));
  if ("BE".includes(category) || (isPlain && !personal.test(snakeCase))) return "keep";
  const byName = masksByName.filter(([pattern]) => pattern.test(name)).map(([, mask]) => mask);
  const mask = [...byName, "text" as const, "hash" as const].find((each) => !describeMisfit(each, column, table));
  return mask ?? (column.isNotNull ? { sql: blanks[baseType] ?? blanks[category] ?? "''" } : "null");
}
