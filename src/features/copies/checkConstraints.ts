import pg, { type Client } from "pg";
import { rowsOf } from "./catalog.ts";
import { columnList, type MaskedColumn, type MaskedTable, selectMasked, withoutValues } from "./maskedTables.ts";

/** Enough for the shape of a mask. A rare row on which an `sql` rule fails shows only during the load. */
const sampleRows = 1000;

/**
 * Lets PostgreSQL judge a sample of masked rows by the table's types, lengths, domains and constraints. If it rejects them, each rule is
 * tried alone. Returns the mistakes. `client` is the masking role's session on the restored server.
 */
export async function checkConstraints(client: Client, masked: MaskedTable): Promise<string[]> {
  const { name } = masked.table;
  const changed = masked.columns.filter(({ column, value }) => value !== column.sql);
  const error = changed.length > 0 && (await insertSample(client, masked, changed));
  // Some tables reject their own rows, such as one with a `not valid` constraint.
  if (!error || (await insertSample(client, masked, []))) return [];
  const mistakes = [];
  for (const each of changed) {
    const own = await insertSample(client, masked, [each]);
    if (own) mistakes.push(`${name}.${each.column.name}: ${own}`);
  }
  return mistakes.length > 0 ? mistakes : [`${name}: ${error}`];
}

/** Inserts some rows, with only the columns `changed` masked, into a temporary table of the same shape. Returns the error, if any. */
async function insertSample(client: Client, masked: MaskedTable, changed: readonly MaskedColumn[]) {
  const { table, movesRows } = masked;
  const columns = masked.columns.map((each) => (changed.includes(each) ? each : { ...each, value: each.column.sql }));
  const bounds = movesRows ? table.parts.map(({ bounds }) => bounds ?? "true").join(" or ") : "";
  const sample = selectMasked({ ...masked, columns }, `(select * from ${rowsOf(table)} limit ${sampleRows})`);
  try {
    await client.query(`begin;
      create temp table ${table.alias} (like ${table.sql} including all, constraint "partition bounds" check (${bounds || "true"}));
      insert into pg_temp.${table.alias} ${columnList(masked)} overriding system value ${sample}`);
    return undefined;
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error;
    return withoutValues(error.message);
  } finally {
    await client.query("rollback");
  }
}
