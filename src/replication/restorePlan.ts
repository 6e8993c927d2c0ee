import pg from "pg";
import type { ArchiveEntry } from "./archive.ts";

// Decides with whose rights each entry of an archive is restored. Pure.

export interface RestoreStep {
  readonly entry: ArchiveEntry;
  /** The role whose rights the entry runs with. Undefined for the superuser. */
  readonly role: string | undefined;
}

/**
 * The types of entries that evaluate no expression and read no table. Many of them need a superuser. PostgreSQL itself refreshes a
 * materialized view as its owner. Any other type, also one that a later version adds, is restored with the rights of its owner.
 */
const inertTypes =
  /^((DEFAULT )?ACL|COMMENT|SECURITY LABEL|SCHEMA|EXTENSION|(SHELL )?TYPE|CAST|TRANSFORM|COLLATION|CONVERSION|ACCESS METHOD|PROCEDURAL LANGUAGE|OPERATOR.*|TEXT SEARCH .*|FOREIGN DATA WRAPPER|SERVER|USER MAPPING|EVENT TRIGGER|PUBLICATION.*|SEQUENCE OWNED BY|MATERIALIZED VIEW DATA)$/;

/** PostgreSQL parses a routine's defaults and an SQL-standard body, but not a body in quotes. pg_dump writes them in this order. */
function hasOnlyQuotedCode({ type, sql }: ArchiveEntry): boolean {
  if (type !== "FUNCTION" && type !== "PROCEDURE") return false;
  for (const [, clause] of sql.matchAll(/"[^"]*"|'[^']*'|( DEFAULT |\n {4}(?:AS |RETURN |BEGIN ATOMIC))/g))
    if (clause) return clause.trim() === "AS";
  return false;
}

/** These come last in their section, so that the steps of one owner stay together. Privileges that guard code are never postponed. */
const isPostponed = ({ type, name }: ArchiveEntry): boolean =>
  ["COMMENT", "SECURITY LABEL", "SEQUENCE OWNED BY"].includes(type) ||
  (type === "ACL" && /^(TABLE|COLUMN|SEQUENCE|TYPE|LANGUAGE) /.test(name));

/** A refresh may need any privilege. */
const rankOf = (entry: ArchiveEntry): number =>
  entry.type === "MATERIALIZED VIEW DATA" ? 2 : Number(isPostponed(entry));

/** The entries that set up a session or create the database. */
const isOutsideDatabase = ({ type, name }: ArchiveEntry): boolean =>
  /^(ENCODING|STDSTRINGS|SEARCHPATH|DATABASE( PROPERTIES)?)$/.test(type) ||
  (["ACL", "COMMENT", "SECURITY LABEL"].includes(type) && name.startsWith("DATABASE "));

export function planRestore(
  entries: readonly ArchiveEntry[],
  section: "pre-data" | "post-data",
  superusers: readonly string[],
): RestoreStep[] {
  const byId = new Map(entries.map((entry) => [entry.id, entry]));
  const roleOf = (entry: ArchiveEntry) => {
    if (inertTypes.test(entry.type) || hasOnlyQuotedCode(entry)) return undefined;
    // Only the table's owner may create statistics, even if another role owns them.
    const table = entry.type === "STATISTICS" ? entry.dependencies.map((id) => byId.get(id)).find(isTable) : undefined;
    const { owner } = table ?? entry;
    if (!owner) throw new Error(`the dump names no owner for ${entry.type} ${entry.name}`);
    return superusers.includes(owner) ? undefined : owner;
  };
  return entries
    .filter((entry) => entry.section === section && entry.sql && !isOutsideDatabase(entry))
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map((entry) => ({ entry, role: roleOf(entry) }));
}

const isTable = (entry: ArchiveEntry | undefined) =>
  ["TABLE", "MATERIALIZED VIEW", "FOREIGN TABLE"].includes(entry?.type ?? "");

const ownedTypes =
  /^(AGGREGATE|COLLATION|CONVERSION|DOMAIN|EVENT TRIGGER|FOREIGN (DATA WRAPPER|TABLE)|FUNCTION|(MATERIALIZED )?VIEW|OPERATOR.*|PROCEDURAL LANGUAGE|PROCEDURE|PUBLICATION|SEQUENCE|SERVER|STATISTICS|TABLE|TEXT SEARCH (CONFIGURATION|DICTIONARY)|TYPE)$/;

/** The statement that gives an object to its owner, if another role has created it. */
export function ownerStatements({ entry: { type, name, owner, dropSql }, role = "postgres" }: RestoreStep): string[] {
  const ownerTo = `OWNER TO ${pg.escapeIdentifier(owner)}`;
  // `public` exists already, and has no DROP.
  if (type === "SCHEMA") return [`ALTER SCHEMA ${pg.escapeIdentifier(name)} ${ownerTo}`];
  const object = /^DROP (.*?)(?: CASCADE)?;\n$/s.exec(dropSql)?.[1];
  return object && owner !== role && ownedTypes.test(type) ? [`ALTER ${object} ${ownerTo}`] : [];
}

/** Each object takes a few locks until the end of its transaction. */
const maxBatchLength = 200;

/** Groups consecutive steps of the same role. */
export function batchByRole(steps: readonly RestoreStep[]): RestoreStep[][] {
  const batches: RestoreStep[][] = [];
  for (const step of steps) {
    const last = batches.at(-1);
    if (last && last[0]!.role === step.role && last.length < maxBatchLength) last.push(step);
    else batches.push([step]);
  }
  return batches;
}

/** Splits off the indexes that can be built in parallel. `restoreInOrder` says why nothing else can. */
export function splitOffIndexes(steps: readonly RestoreStep[]): Record<"indexes" | "rest", RestoreStep[]> {
  const ids = new Set(steps.map(({ entry }) => entry.id));
  const { indexes = [], rest = [] } = Object.groupBy(steps, ({ entry: { type, dependencies } }) =>
    ["INDEX", "CONSTRAINT"].includes(type) && !dependencies.some((id) => ids.has(id)) ? "indexes" : "rest",
  );
  return { indexes, rest };
}
