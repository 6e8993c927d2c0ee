import { join } from "node:path";
import { type Document, isMap, YAMLMap } from "yaml";
import { readCatalog, type Table } from "../../features/copies/catalog.ts";
import type { PlanWithCopies } from "../../features/copies/feature.ts";
import { parseRules, parseRulesDocument, readRulesText, ruleOf, rulesPath } from "../../features/copies/rules.ts";
import { Side } from "../../features/upgrade/sides.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { projectDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";
import { UserError } from "../../util/userError.ts";
import { guessRule, isMigrationHistory } from "./guessRule.ts";

const header = ` How each column gets into the masked copies. A column without a rule is not copied.
 These rules were guessed from names and types. Read every \`keep\`: those columns are copied as they are.`;

/** `added`: the number of new rules. `undrafted`: each `table.column` that no rule could be guessed for. */
export type Draft = Readonly<{ added: number; undrafted: readonly string[] }>;

/** Writes the rules file, or adds what it lacks. Reads only the primary's catalog. */
export async function draftRules(plan: PlanWithCopies): Promise<Draft> {
  const { copies } = plan;
  const document = parseRulesDocument(readRulesText(copies) ?? "", rulesPath(copies));
  await using primary = await Side.find(plan, clientScope(plan));
  if (!(await primary.databases()).includes(copies.database))
    throw new UserError(`There is no database ${copies.database} yet. Run \`up\`, which creates it.`);
  await primary.rows("set lock_timeout = '60s'", copies.database);
  const draft = addMissingRules(document, await readCatalog(await primary.client(copies.database)));
  if (draft.added > 0) replaceFile(join(projectDir, rulesPath(copies)), document.toString({ lineWidth: 120 }));
  return draft;
}

/** Keeps what the document has, with its comments. */
export function addMissingRules(document: Document, catalog: readonly Table[]): Draft {
  if (!isMap(document.contents)) Object.assign(document, { contents: new YAMLMap(), commentBefore: header });
  const flow = (value: unknown) => document.createNode(value, { flow: true });
  const existing = parseRules(document.toString(), "").tables;
  const undrafted = [];
  let added = 0;
  for (const table of catalog.filter(({ isView }) => !isView)) {
    const key = document.has(`public.${table.name}`) ? `public.${table.name}` : table.name;
    if (!document.has(key)) document.set(key, isMigrationHistory(table) ? "keep" : new YAMLMap());
    const [rules, old] = [document.get(key), existing.get(table.name)];
    if (rules === "keep" && !old) added++;
    if (!isMap(rules)) continue;
    for (const column of table.columns) {
      if (column.isGenerated || ruleOf(old, column.name)) continue;
      const rule = guessRule(column, table, { catalog, existing });
      if (!rule) {
        undrafted.push(`${table.name}.${column.name}`);
        continue;
      }
      // A column may itself be named keep.
      if (rule !== "keep" || table.columns.some((each) => each.name === "keep")) rules.set(column.name, flow(rule));
      else if (rules.has("keep")) rules.addIn(["keep"], column.name);
      else rules.set("keep", flow([column.name]));
      added++;
    }
  }
  return { added, undrafted };
}
