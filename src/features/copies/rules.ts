import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Document, parseDocument } from "yaml";
import { isMapping, suggest } from "../../model/keys/faults.ts";
import { ifFileExists, projectDir } from "../../util/project.ts";
import { UserError } from "../../util/userError.ts";
import { type CopiesSpec, copyCommand, type PlanWithCopies } from "./feature.ts";
import { type MaskName, masks } from "./masks.ts";

export type ColumnRule = "keep" | "null" | MaskName | { readonly sql: string };

interface ColumnRules {
  readonly columns: ReadonlyMap<string, ColumnRule>;
  /** The columns whose originals may appear elsewhere in the base. */
  readonly skipSearch: readonly string[];
}

export type TableRule = "keep" | "empty" | ColumnRules;

/** The rules file. It is read as far as possible, so that its mistakes are reported together with those against the schema. */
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
  for (const [table, rule] of Object.entries(parseRulesDocument(text, path).toJS() ?? {})) {
    if (rule === "keep" || rule === "empty") tables.set(table, rule);
    else if (isMapping(rule)) tables.set(table, parseColumns(table, rule, mistakes));
    else mistakes.push(`${table}: ${JSON.stringify(rule)} is not a rule for a table; allowed: keep, empty, a mapping`);
  }
  return { tables, mistakes };
}

const words = ["keep", "null", ...Object.keys(masks)];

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
    else if (typeof value.sql === "string" && Object.keys(value).length === 1) add(key, { sql: value.sql });
    else {
      const hint = (typeof value === "string" && suggest(value, words)) || `allowed: ${words.join(", ")}, { sql: "…" }`;
      mistakes.push(`${table}.${key}: ${JSON.stringify(value)} is not a rule; ${hint}`);
      add(key, { sql: `"${key.replaceAll('"', '""')}"` }); // the original, which causes no further mistake
    }
  }
  return { columns, skipSearch };
}
