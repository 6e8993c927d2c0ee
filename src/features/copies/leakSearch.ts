import type { Client } from "pg";
import { OwnerReader } from "../../postgres/asOwner.ts";
import type { Delegates } from "../../postgres/delegates.ts";
import { bytesOf, type Column, rowsOf, type Table } from "./catalog.ts";
import type { MaskedTable } from "./maskedTables.ts";
import { isMask } from "./masks.ts";
import { ruleOf, skipsSearch } from "./rules.ts";

/** What to search for: the lower-case forms of sampled originals, each with every `table.column` that has it. */
export type Samples = ReadonlyMap<string, ReadonlySet<string>>;

/** The memory that grep needs grows with the number and the length of its patterns. */
const limits = { perColumn: 1000, total: 50_000, length: 60, bytesRead: 64e6 };

/** Samples the originals of the masked columns, on the restored server. */
export async function sampleOriginals(client: Client, tables: readonly MaskedTable[]): Promise<Samples> {
  const sources = tables.flatMap(({ table, rule: tableRule, columns }) =>
    columns.flatMap(({ column, rule }) => {
      const isSkipped = skipsSearch(tableRule, column.name);
      const identifies = "SNIU".includes(column.category) && !["tsvector", "bytea"].includes(column.baseType);
      return rule !== undefined && rule !== "keep" && identifies && !isSkipped ? { table, column, rule } : [];
    }),
  );
  const count = Math.min(limits.perColumn, Math.ceil(limits.total / sources.length));
  const reader = await OwnerReader.of(client);
  const samples = new Map<string, Set<string>>();
  for (const { table, column, rule } of sources) {
    const percent = Math.min(100, (100 * limits.bytesRead) / bytesOf(table));
    const value = column.baseType === "inet" ? `host(${column.sql})` : `${column.sql}::text`;
    const rows = await reader.read<{ value: string }>(
      table.sql,
      `select left(${value}, ${limits.length + 1}) as value
      from (select ${column.sql} from ${rowsOf(table)} tablesample system (${percent})
        where octet_length(${column.sql}::text) > 4 order by random() limit ${count}) sample`,
    );
    // A rule's constant, such as the column's default, is no secret, although some rows have it.
    const constants = typeof rule === "object" ? foldAscii(Object.values(rule).join()) : "";
    for (const pattern of rows.flatMap(({ value }) => patternsOf(value)).filter((each) => !hasWord(constants, each)))
      samples.set(pattern, (samples.get(pattern) ?? new Set()).add(`${table.name}.${column.name}`));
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
const rowSearch = (user: string) =>
  `psql -U ${user} -XAtq -v ON_ERROR_STOP=1 -v VERBOSITY=sqlstate | LC_ALL=C sed -E 's/\\\\+[nrt]/ /g' | ${grep("")} | awk 'seen[$1]++ < 20'`;

/** A single word, such as the name Grant, may be a keyword or an identifier. */
const schemaSearch = `pg_dump --schema-only | sed '/^-- Dumped/d' | ${grep("o")} | sort -u | sed -n '/[@0-9]/p'`;

/** Numbers, times and flags cannot hold a text. They would match samples only by chance, as would the results of the masks. */
function searchedColumns({ name, columns }: Table, tables: readonly MaskedTable[]): Column[] {
  const rule = tables.find(({ table }) => table.name === name)?.rule;
  return columns.filter((each) => !"BDNT".includes(each.category) && !isMask(ruleOf(rule, each.name)));
}

const asText = ({ sql, baseType }: Column) => (baseType === "bytea" ? `encode(${sql}, 'escape')` : sql);

/** Runs a shell script with some input, where psql reaches the base. Returns its output. */
export type RunScript = (script: string, input?: string) => Promise<string>;

/** Searches all rows of the base, and its schema. Returns a line for each pair of columns with a hit, never the value. */
export async function searchForLeaks(
  run: RunScript,
  catalog: readonly Table[],
  { samples, tables }: Readonly<{ samples: Samples; tables: readonly MaskedTable[] }>,
  jobs: number,
  delegates: Delegates,
) {
  if (samples.size === 0) return [];
  const searched = catalog.map((table) => searchedColumns(table, tables));
  await run("cat > /tmp/samples", [...samples.keys()].join("\n"));
  const queries = catalog.flatMap((table, number) => {
    const values = searched[number]!.map(asText);
    const query = (part: string) => `copy (select ${number}, ${values} from only ${part}) to stdout;`;
    return values.length > 0 ? table.parts.map((part) => ({ ...part, query: query(part.sql) })) : [];
  });
  const output: string[] = [];
  for (const [owner, own] of Map.groupBy(queries, ({ owner }) => owner)) {
    const user = await delegates.provideForRows(
      owner,
      own.map(({ sql }) => sql),
    );
    const shares = Map.groupBy(
      own.map(({ query }) => query),
      (_, index) => index % jobs,
    );
    output.push(...(await Promise.all([...shares.values()].map((share) => run(rowSearch(user), share.join("\n"))))));
  }
  await delegates.dropAll();
  const leaks = new Set<string>();
  const record = (place: string, text: string) => {
    for (const [pattern, sources] of samples)
      if (hasWord(text, pattern)) for (const source of sources) leaks.add(`${place} has a value of ${source}`);
  };
  for (const row of foldAscii(output.join("")).split("\n").filter(Boolean)) {
    const [number, ...fields] = row.split("\t");
    const table = catalog[Number(number)]!;
    for (const [index, { name }] of searched[Number(number)]!.entries())
      record(`${table.name}.${name}`, fields[index]!);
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
