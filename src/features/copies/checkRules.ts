import pg, { type Client } from "pg";
import { rowsOf } from "./catalog.ts";
import { columnList, type MaskedColumn, type MaskedTable, selectMasked } from "./maskedTables.ts";
import { skipsSearch } from "./rules.ts";
import { describeRejection, type NameCondition } from "./safeErrors.ts";

/** Enough for the shape of a mask. A rare row on which an `sql` rule fails shows only during the load. */
const sampleOf = ({ table }: MaskedTable) => `(select * from ${rowsOf(table)} limit 1000)`;

/**
 * Lets PostgreSQL judge a sample of masked rows by the table's types, lengths, domains and constraints. If it rejects them, each rule is
 * tried alone. Returns the mistakes. `client` is the masking role's session on the restored server.
 */
export async function checkRules(client: Client, masked: MaskedTable, nameCondition: NameCondition): Promise<string[]> {
  const { name } = masked.table;
  const insert = (columns: readonly MaskedColumn[]) => insertSample(client, masked, columns, nameCondition);
  const changed = masked.columns.filter(({ column, value }) => value !== column.sql);
  const error = changed.length > 0 && (await insert(changed));
  // Some tables reject their own rows, such as one with a `not valid` constraint.
  const isRejected = error && !(await insert([]));
  const mistakes = [];
  for (const each of changed) {
    const own = (isRejected && (await insert([each]))) || (await findCopiedWords(client, masked, each, nameCondition));
    if (own) mistakes.push(`${name}.${each.column.name}: ${own}`);
  }
  return isRejected && mistakes.length === 0 ? [`${name}: ${error}`] : mistakes;
}

/** Inserts some rows, with only the columns `changed` masked, into a temporary table of the same shape. Describes the error, if any. */
async function insertSample(
  client: Client,
  masked: MaskedTable,
  changed: readonly MaskedColumn[],
  nameCondition: NameCondition,
): Promise<string | undefined> {
  const { table, movesRows } = masked;
  const columns = masked.columns.map((each) => (changed.includes(each) ? each : { ...each, value: each.column.sql }));
  const bounds = movesRows ? table.parts.map(({ bounds }) => bounds ?? "true").join(" or ") : "";
  const sample = selectMasked({ ...masked, columns }, sampleOf(masked));
  let hasReadRows = false;
  try {
    await client.query(`begin;
      create temp table ${table.alias} (like ${table.sql} including all, constraint "partition bounds" check (${bounds || "true"}));
      prepare sample as insert into pg_temp.${table.alias} ${columnList(masked)} overriding system value ${sample}`);
    hasReadRows = true;
    await client.query("execute sample");
    return undefined;
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error;
    return hasReadRows ? describeRejection(table, nameCondition(error.code), error.constraint) : error.message;
  } finally {
    await client.query("rollback; deallocate all");
  }
}

/** Shorter words and numbers are equal by chance. */
const wordsOf = (text: string | null): string[] =>
  (text?.toLowerCase().match(/[\p{L}\p{N}]{3,}/gu) ?? []).filter((word) => !/^\d{1,6}$/.test(word));

/** The search of the base finds only whole values. This finds an `sql` rule whose result has words of a masked column of the same row. */
async function findCopiedWords(client: Client, masked: MaskedTable, own: MaskedColumn, nameCondition: NameCondition) {
  if (typeof own.rule !== "object" || !("sql" in own.rule)) return undefined;
  const text = own.rule.sql.toLowerCase();
  const mentions = ({ name, alias }: { name: string; alias?: string }) => text.includes((alias ?? name).toLowerCase());
  const sources = masked.columns.filter(({ column, rule }) => {
    // A rule that edits its own JSON or array is meant to keep the rest.
    const isEdited = column === own.column && column.category !== "S";
    const isSecret = rule !== "keep" && !isEdited && !skipsSearch(masked.rule, column.name);
    return isSecret && (mentions(column) || mentions(masked.table));
  });
  if (sources.length === 0) return undefined;
  const values = [own.value, ...sources.map(({ column }) => column.sql)].map((each) => `left(${each}::text, 10000)`);
  const query = { text: `select ${values} from ${sampleOf(masked)} as ${masked.table.alias}`, rowMode: "array" };
  try {
    const literals = new Set(wordsOf(text));
    const copied = (await client.query<(string | null)[]>(query)).rows.flatMap(([result = null, ...originals]) => {
      const words = new Set(wordsOf(result).filter((word) => !literals.has(word)));
      return sources.filter((_, index) => wordsOf(originals[index]!).some((word) => words.has(word)));
    });
    const names = [...new Set(copied.map(({ column }) => column.name))].join(", ");
    const remedy =
      'Use { fromMasked: "…" }, which reads the masked row. If the words are no secret, list their column in `skipSearch`';
    return names && `the rule copies words of the masked column ${names}. ${remedy}`;
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error;
    return nameCondition(error.code);
  }
}
