import { isDeepStrictEqual } from "node:util";
import { firstNames } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { copyCommand, type PlanWithCopies } from "./feature.ts";
import type { MaskedTable } from "./maskedTables.ts";
import { type ColumnRule, type Rules, readRules, ruleOf, rulesPath, skipsSearch } from "./rules.ts";

/** The rule by which a column got into a base. A base and each of its copies record these. */
export type AppliedRule = readonly [table: string, column: string, rule: ColumnRule, skipsSearch: boolean];

export const listAppliedRules = (tables: readonly MaskedTable[]): AppliedRule[] =>
  tables.flatMap(({ table, rule: tableRule, columns }) =>
    columns.flatMap(({ column: { name }, rule }): AppliedRule[] =>
      rule === undefined ? [] : [[table.name, name, rule, skipsSearch(tableRule, name)]],
    ),
  );

/** The columns of which a base may show more than `rules` allow. Masks cannot be ranked, so any other mask counts. Pure. */
export function findTightened(applied: readonly AppliedRule[], rules: Rules): string[] {
  return applied.flatMap(([table, column, old, wasSkipped]) => {
    const current = ruleOf(rules.tables.get(table), column);
    const isNowSecret = wasSkipped && !skipsSearch(rules.tables.get(table), column);
    const isReplaced = old !== "null" && !isDeepStrictEqual(old, current);
    return current !== "keep" && (isReplaced || isNowSecret) ? `${table}.${column}` : [];
  });
}

/** Why the rules file no longer allows this data; undefined if it does. A file that cannot be read allows nothing. */
export function describeTightening(plan: PlanWithCopies, applied: readonly AppliedRule[]): string | undefined {
  try {
    const columns = findTightened(applied, readRules(plan));
    return columns.length > 0 ? `${rulesPath(plan.copies)} now masks more of ${firstNames(columns)}` : undefined;
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    return `${rulesPath(plan.copies)} is missing or is not valid YAML`;
  }
}

export const unknownRulesText = (plan: PlanWithCopies): string =>
  `An earlier version built the base, so its rules are unknown. If you have edited them since: ${copyCommand(plan)} --refresh`;
