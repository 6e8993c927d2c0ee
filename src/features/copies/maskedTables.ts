import { suggest } from "../../model/keys/faults.ts";
import type { Column, Table } from "./catalog.ts";
import { describeMisfit, isMask, renderMask } from "./masks.ts";
import { type ColumnRule, listKeys, type Rules, ruleOf, type TableRule } from "./rules.ts";

/** A table with its rules applied. */
export interface MaskedTable {
  readonly table: Table;
  /** Undefined if the table has no rule, and so stays empty. */
  readonly rule: TableRule | undefined;
  readonly isEmpty: boolean;
  /** Whether a masked row may belong in another partition than the original. */
  readonly movesRows: boolean;
  /** All columns but the generated ones, which the base computes from the others. */
  readonly columns: readonly MaskedColumn[];
}

export interface MaskedColumn {
  readonly column: Column;
  readonly rule: ColumnRule | undefined;
  /** The SQL of the column's value in the base. It reads the original row. */
  readonly value: string;
}

/** Applies the rules to the schema. `mistakes`: all that show without reading a row. Pure. */
export function applyRules(rules: Rules, catalog: readonly Table[]) {
  const mistakes: string[] = [];
  const tables = catalog.flatMap((table) =>
    table.isView ? [] : maskTable(table, rules.tables.get(table.name), mistakes),
  );
  const names = tables.map(({ table }) => table.name);
  for (const name of [...rules.tables.keys()].filter((each) => !names.includes(each)))
    mistakes.push(`${name}: there is no such table; ${suggest(name, names) ?? "partitions and views take no rule"}`);
  return { tables, mistakes: [...mistakes, ...tables.flatMap((each) => findBrokenKeys(each, tables))] };
}

function maskTable(table: Table, rule: TableRule | undefined, mistakes: string[]): MaskedTable {
  if (rule === undefined || rule === "empty") return { table, rule, isEmpty: true, movesRows: false, columns: [] };
  const names = table.columns.map(({ name }) => name);
  const named = rule === "keep" ? [] : [...rule.columns.keys(), ...rule.skipSearch];
  for (const name of named.filter((each) => !names.includes(each))) {
    const remedy = listKeys.includes(name) ? `write a list, as in ${name}: [id]` : suggest(name, names);
    mistakes.push(`${table.name}.${name}: there is no such column; ${remedy ?? "remove it"}`);
  }
  const rendered = table.columns.map((column): MaskedColumn => {
    const own = ruleOf(rule, column.name);
    const mistake = findMistake(table, column, own);
    if (mistake) mistakes.push(`${table.name}.${column.name}: ${mistake}`);
    const value = column.isGenerated ? "null" : mistake || own === "keep" ? column.sql : renderRule(column, own);
    return { column, rule: own, value: value === column.sql ? value : `(${value}\n)::${column.type}` };
  });
  // It has every column, so that no name falls through to the original row.
  const maskedRow = `(select ${rendered.map(({ column, value }) => `${value} as ${column.sql}`)}) as ${table.alias}`;
  const columns = rendered.flatMap((each) => {
    if (each.column.isGenerated) return [];
    if (typeof each.rule !== "object" || "sql" in each.rule) return each;
    return { ...each, value: `(select (${each.rule.fromMasked}\n)::${each.column.type} from ${maskedRow})` };
  });
  const movesRows = columns.some((each) => each.rule !== "keep" && table.partitionKey.includes(each.column.name));
  return { table, rule, isEmpty: false, movesRows, columns };
}

function findMistake(table: Table, column: Column, rule: ColumnRule | undefined): string | undefined {
  const { isGenerated, isNotNull, baseType } = column;
  if (isGenerated) return rule && rule !== "keep" ? "the column is generated, and takes no mask" : undefined;
  if (rule === undefined && isNotNull && (column.default ?? "nextval(").includes("nextval("))
    return "the column has no rule, but cannot be left out: it is `not null`";
  if (rule === "null" && isNotNull) return "the rule is null, but the column is `not null`";
  if (rule === "keep" && /^_?tsvector$/.test(baseType))
    return 'a tsvector has the words of the original text. Use null, or compute it with { fromMasked: "…" }';
  return isMask(rule) ? describeMisfit(rule, column, table) : undefined;
}

function renderRule(column: Column, rule: Exclude<ColumnRule, "keep"> | undefined): string {
  if (rule === undefined) return column.isNotNull ? column.default! : "null";
  if (isMask(rule)) return renderMask(rule, column);
  return typeof rule === "object" && "sql" in rule ? rule.sql : "null";
}

/** Whether `sql` rules preserve a foreign key shows only during the load. */
function findBrokenKeys(child: MaskedTable, tables: readonly MaskedTable[]): string[] {
  const ruleIn = ({ columns }: MaskedTable, name: string) => columns.find(({ column }) => column.name === name)?.rule;
  return child.table.foreignKeys.flatMap(({ name, parent: sql, columns }) => {
    const parent = tables.find(({ table }) => table.sql === sql);
    if (!parent || columns.some(([own]) => (ruleIn(child, own) ?? "null") === "null")) return [];
    const problem = `${child.table.name}.${columns.map(([own]) => own).join(", ")}: breaks the foreign key ${name}`;
    if (parent.isEmpty)
      return `${problem}, because ${parent.table.name} stays empty. Copy that table, or use null here`;
    const differ = (rules: unknown[]) => rules.every((each) => typeof each === "string") && rules[0] !== rules[1];
    const pair = columns.find(([own, referenced]) => differ([ruleIn(child, own), ruleIn(parent, referenced)]));
    return pair ? `${problem}, because ${parent.table.name}.${pair[1]} has another rule. Use the same for both` : [];
  });
}

/** A query for the masked rows of `from`, which has the table's columns. */
export const selectMasked = ({ table, columns }: MaskedTable, from: string): string =>
  `select ${columns.map(({ value }) => value).join(", ")} from ${from} as ${table.alias}`;

/** The column list for `insert` and `copy`. A table may have no columns. */
export const columnList = ({ columns }: MaskedTable): string =>
  columns.length > 0 ? `(${columns.map(({ column }) => column.sql).join(", ")})` : "";
