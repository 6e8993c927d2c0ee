import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Document, parseDocument } from "yaml";
import { isMapping, suggest } from "../../model/keys/faults.ts";
import { ifFileExists, projectDir } from "../../util/project.ts";
import { pluralize } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { type CopiesSpec, copyCommand, type PlanWithCopies } from "./feature.ts";
import { type MaskName, masks } from "./masks.ts";

/** `sql` reads the original row, and `fromMasked` the masked one. */
export type ColumnRule = "keep" | "null" | MaskName | { readonly sql: string } | { readonly fromMasked: string };

interface ColumnRules {
  readonly columns: ReadonlyMap<string, ColumnRule>;
  /** The columns whose originals may appear elsewhere in the base. */
  readonly skipSearch: readonly string[];
}

export type TableRule = "keep" | "empty" | ColumnRules;

/** The rules file. It is read as far as possible, so that all its mistakes are reported at once. */
export interface Rules {
  readonly tables: ReadonlyMap<string, TableRule>;
  readonly mistakes: readonly string[];
}

/** Relative to the project. */
export const rulesPath = ({ rules }: CopiesSpec): string => join("configs", rules);

export const readRulesText = (copies: CopiesSpec): string | undefined =>
  ifFileExists(() => readFileSync(join(projectDir, rulesPath(copies)), "utf8"));

export function readRules(plan: PlanWithCopies): Rules {
  const [text, path] = [readRulesText(plan.copies), rulesPath(plan.copies)];
  if (text === undefined) throw new UserError(`There is no file ${path}. To draft it: ${copyCommand(plan)} --rules`);
  return parseRules(text, path);
}

/** Throws a UserError unless `text` is a YAML mapping, or empty. */
export function parseRulesDocument(text: string, path: string): Document {
  const document = parseDocument(text);
  const errors = document.errors.map(({ message }) => `${path}: ${message}`);
  if (errors.length > 0) throw new UserError(errors.join("\n"));
  if (!isMapping(document.toJS() ?? {})) throw new UserError(`${path} is not a mapping from tables to their rules.`);
  return document;
}

export function parseRules(text: string, path: string): Rules {
  const mistakes: string[] = [];
  const tables = new Map<string, TableRule>();
  for (const [key, rule] of Object.entries(parseRulesDocument(text, path).toJS() ?? {})) {
    const table = key.replace(/^public\./, "");
    if (tables.has(table)) mistakes.push(`${table}: the table has two entries, also as public.${table}; merge them`);
    if (rule === "keep" || rule === "empty") tables.set(table, rule);
    else if (isMapping(rule)) tables.set(table, parseColumns(table, rule, mistakes));
    else mistakes.push(`${table}: ${JSON.stringify(rule)} is not a rule for a table; allowed: keep, empty, a mapping`);
  }
  return { tables, mistakes };
}

export function refuseMistakes(copies: CopiesSpec, mistakes: readonly string[]): void {
  const lines = [`${rulesPath(copies)} has ${pluralize(mistakes.length, "mistake")}:`, ...mistakes.toSorted()];
  if (mistakes.length > 0) throw new UserError(`${lines.join("\n  ")}\nNothing was loaded; any former base stays.`);
}

/** Undefined if the column is not copied. */
export const ruleOf = (table: TableRule | undefined, column: string): ColumnRule | undefined =>
  typeof table === "object" ? table.columns.get(column) : table === "keep" ? table : undefined;

/** Whether the column's originals may appear elsewhere in the base. */
export const skipsSearch = (table: TableRule | undefined, column: string): boolean =>
  typeof table === "object" && table.skipSearch.includes(column);

const words = ["keep", "null", ...Object.keys(masks)];

/** The keys of a table that take a list of columns. */
export const listKeys = ["keep", "skipSearch"];

const isExpression = (value: object): boolean =>
  Object.keys(value).length === 1 &&
  Object.entries(value).every(([key, text]) => ["sql", "fromMasked"].includes(key) && typeof text === "string");

function adviseOnRule(key: string, value: unknown): string {
  if (Array.isArray(value)) return suggest(key, listKeys) ?? "only keep and skipSearch take a list";
  if (listKeys.includes(key)) return `write a list, as in ${key}: [${value}]`;
  const allowed = `allowed: ${words.join(", ")}, { sql: "…" }, { fromMasked: "…" }`;
  return (typeof value === "string" && suggest(value, words)) || allowed;
}

function parseColumns(table: string, mapping: object, mistakes: string[]): ColumnRules {
  const columns = new Map<string, ColumnRule>();
  let skipSearch: readonly string[] = [];
  const add = (column: string, rule: ColumnRule) => {
    if (columns.has(column)) mistakes.push(`${table}.${column}: the column has two rules`);
    columns.set(column, rule);
  };
  for (const [key, value] of Object.entries(mapping)) {
    if (key === "keep" && Array.isArray(value)) for (const column of value) add(String(column), "keep");
    else if (key === "skipSearch" && Array.isArray(value)) skipSearch = value.map(String);
    else if (value === null || words.includes(value)) add(key, value ?? "null");
    else if (isExpression(value)) add(key, value);
    else {
      mistakes.push(`${table}.${key}: ${JSON.stringify(value)} is not a rule; ${adviseOnRule(key, value)}`);
      add(key, "null");
    }
  }
  return { columns, skipSearch };
}
