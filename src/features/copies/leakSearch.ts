import type { Client } from "pg";
import { bytesOf, type Column, rowsOf, type Table } from "./catalog.ts";
import type { MaskedTable } from "./maskedTables.ts";

/** What to search for: the lower-case forms of sampled originals, each with the `table.column` that it comes from. */
export type Samples = ReadonlyMap<string, string>;

/** The memory that grep needs grows with the number and the length of its patterns. */
const limits = { perColumn: 1000, total: 50_000, length: 60, bytesRead: 64e6 };

/** Samples the originals of the masked columns, on the restored server. */
export async function sampleOriginals(client: Client, tables: readonly MaskedTable[]): Promise<Samples> {
  const sources = tables.flatMap(({ table, rule: tableRule, columns }) =>
    columns.flatMap(({ column, rule }) => {
      const isSkipped = typeof tableRule !== "object" || tableRule.skipSearch.includes(column.name);
      const identifies = "SNIU".includes(column.category) && !["tsvector", "bytea"].includes(column.baseType);
      return rule !== undefined && rule !== "keep" && identifies && !isSkipped ? { table, column } : [];
    }),
  );
  const count = Math.min(limits.perColumn, Math.ceil(limits.total / sources.length));
  const samples = new Map<string, string>();
  for (const { table, column } of sources) {
    const percent = Math.min(100, (100 * limits.bytesRead) / bytesOf(table));
    const value = column.baseType === "inet" ? `host(${column.sql})` : `${column.sql}::text`;
    const { rows } = await client.query(`select left(${value}, ${limits.length + 1}) as value
      from (select ${column.sql} from ${rowsOf(table)} tablesample system (${percent})
        where octet_length(${column.sql}::text) > 4 order by random() limit ${count}) sample`);
    for (const pattern of rows.flatMap(({ value }) => patternsOf(value)))
      samples.set(pattern, `${table.name}.${column.name}`);
  }
  return samples;
}

/** grep folds only the case of ASCII letters. */
const foldAscii = (text: string) => text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());

/** How a value looks in the output of COPY, also inside JSON. Short words and numbers occur everywhere, and prove nothing. */
export function patternsOf(original: string): string[] {
  const start = original.length > limits.length ? original.replace(/\w*$|[\ud800-\udbff]$/, "") : original;
  const value = start.replaceAll(/\p{Cc}/gu, " ").replaceAll(/^[^\p{L}\p{N}]+|[^\p{L}\p{N}]+$/gu, "");
  if (value.length < (/\p{L}/u.test(value) ? 5 : 7)) return [];
  const json = JSON.stringify(value).slice(1, -1);
  const ascii = json.replaceAll(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
  const forms = [value, value.toLowerCase(), value.toUpperCase(), json, ascii];
  return [...new Set(forms.map((form) => foldAscii(form.replaceAll("\\", "\\\\")).replaceAll(/\\+[nrt]/g, " ")))];
}

const grep = (options: string) => `{ LC_ALL=C grep -aiw${options}Ff /tmp/samples || [ $? = 1 ]; }`;

/** An escaped line break would hide the start of a word. At most 20 rows of each table are printed; its number is their first field. */
const rowSearch = `psql -XAtq -v ON_ERROR_STOP=1 | LC_ALL=C sed -E 's/\\\\+[nrt]/ /g' | ${grep("")} | awk 'seen[$1]++ < 20'`;

/** A single word, such as the name Grant, may be a keyword or an identifier. */
const schemaSearch = `pg_dump --schema-only | sed '/^-- Dumped/d' | ${grep("o")} | sort -u | sed -n '/[@0-9]/p'`;

/** Numbers, times and flags cannot hold a text, and would match sampled numbers by chance. */
const searchedColumns = ({ columns }: Table) => columns.filter(({ category }) => !"BDNT".includes(category));

const asText = ({ sql, baseType }: Column) => (baseType === "bytea" ? `encode(${sql}, 'escape')` : sql);

/** Runs a shell script with some input, where psql reaches the base. Returns its output. */
export type RunScript = (script: string, input?: string) => Promise<string>;

/** Searches all rows of the base, and its schema. Returns a line for each pair of columns with a hit, never the value. */
export async function searchForLeaks(run: RunScript, catalog: readonly Table[], samples: Samples, jobs: number) {
  if (samples.size === 0) return [];
  await run("cat > /tmp/samples", [...samples.keys()].join("\n"));
  const queries = catalog.flatMap((table, number) => {
    const values = searchedColumns(table).map(asText);
    const query = (part: string) => `copy (select ${number}, ${values} from only ${part}) to stdout;`;
    return values.length > 0 ? table.parts.map(({ sql }) => query(sql)) : [];
  });
  const shares = [...Map.groupBy(queries, (_, index) => index % jobs).values()];
  const output = await Promise.all(shares.map((share) => run(rowSearch, share.join("\n"))));
  const leaks = new Set<string>();
  const record = (place: string, text: string) => {
    for (const [pattern, source] of samples) if (hasWord(text, pattern)) leaks.add(`${place} has a value of ${source}`);
  };
  for (const row of foldAscii(output.join("")).split("\n").filter(Boolean)) {
    const [number, ...fields] = row.split("\t");
    const table = catalog[Number(number)]!;
    for (const [index, { name }] of searchedColumns(table).entries()) record(`${table.name}.${name}`, fields[index]!);
  }
  record("the schema", foldAscii(await run(schemaSearch)));
  return [...leaks].sort();
}

/** As `grep -w`. */
function hasWord(text: string, word: string): boolean {
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + 1))
    if (!/\w/.test(`${text[at - 1] ?? ""}${text[at + word.length] ?? ""}`)) return true;
  return false;
}
