import type { Client } from "pg";
import type { Container } from "../docker/container.ts";
import { timeLimits } from "../docker/timeLimits.ts";

/** One entry in the table of contents of a pg_dump archive. */
export interface ArchiveEntry {
  /** As in `pg_restore --list`. */
  readonly id: number;
  /** Such as `TABLE DATA` or `FK CONSTRAINT`. */
  readonly type: string;
  readonly name: string;
  /** Privileges and comments are in the section of their object. */
  readonly section: (typeof sections)[number];
  readonly sql: string;
  readonly dropSql: string;
  readonly tablespace: string;
  readonly accessMethod: string;
  /** Empty if the object has none, as a cast or an extension. */
  readonly owner: string;
  readonly dependencies: readonly number[];
}

const sections = ["pre-data", "data", "post-data"] as const;

const dumpScript = `set -e; cd "$(mktemp -d)"; trap 'rm -rf "$PWD"' EXIT
PGOPTIONS="-c standard_conforming_strings=on -c role=none" pg_dump --format=directory --encoding=UTF8 --no-sync -f dump "$@"
base64 dump/toc.dat`;

/** Runs pg_dump with `options`, which select no rows, and returns its entries. */
export async function dumpDefinitions(container: Container, options: readonly string[]): Promise<ArchiveEntry[]> {
  const file = await container
    .withTimeLimit(timeLimits.maintenance)
    .run(["bash", "-c", dumpScript, "dump", ...options]);
  return parseTableOfContents(Buffer.from(file, "base64"), String);
}

/** The text of a file for `pg_restore --use-list`. */
export const listOf = (entries: readonly ArchiveEntry[]): string => entries.map(({ id }) => `${id}\n`).join("");

/** The rows of tables, and the rest of the data section: large objects and the values of sequences, which run no code. */
export function splitData(entries: readonly ArchiveEntry[]): Record<"tables" | "others", ArchiveEntry[]> {
  const data = entries.filter(({ section }) => section === "data");
  const { tables = [], others = [] } = Object.groupBy(data, ({ type }) =>
    type === "TABLE DATA" ? "tables" : "others",
  );
  return { tables, others };
}

/** Reads the entries of an archive in directory format. `client` converts text that is not in UTF-8. */
export async function readArchive(container: Container, directory: string, client: Client): Promise<ArchiveEntry[]> {
  const file = Buffer.from(await container.run(["base64", `${directory}/toc.dat`]), "base64");
  const texts: Buffer[] = [];
  const entries = parseTableOfContents(file, (bytes) => {
    texts.push(bytes);
    return bytes.toString();
  });
  const settingOf = (type: string) => entries.find((entry) => entry.type === type)!.sql.split("'")[1];
  if (settingOf("STDSTRINGS") !== "on") throw new Error("the dump was taken without standard_conforming_strings");
  if (settingOf("ENCODING") === "UTF8") return entries;
  const { rows } = await client.query("select convert_from(unnest($1::bytea[]), $2) as text", [
    texts,
    settingOf("ENCODING"),
  ]);
  const converted = rows.values();
  return parseTableOfContents(file, () => converted.next().value.text);
}

/**
 * Parses `toc.dat` in version 1.16, which PostgreSQL 17 to 19 write. The output of `pg_restore` would not do: there, the name or the body of
 * an object can imitate another owner.
 */
export function parseTableOfContents(file: Buffer, decode: (bytes: Buffer) => string): ArchiveEntry[] {
  if (file.toString("latin1", 0, 5) !== "PGDMP" || file[5] !== 1 || file[6] !== 16 || file[8] !== 4)
    throw new Error(`pg_dump has written an archive of the unknown version ${file[5]}.${file[6]}`);
  let position = 12;
  const integer = () => {
    position += 5;
    return (file[position - 5] ? -1 : 1) * file.readUInt32LE(position - 4);
  };
  const text = () => {
    const length = Math.max(0, integer()); // negative for null
    position += length;
    return decode(file.subarray(position - length, position));
  };
  const skip = (count: number, field: () => unknown) => void Array.from({ length: count }, field);

  skip(7, integer); // the time of the dump
  skip(3, text); // the database, and two versions
  let section: ArchiveEntry["section"] = "pre-data";
  return Array.from({ length: integer() }, () => {
    const id = integer();
    skip(1, integer); // whether the entry has data
    skip(2, text); // the OIDs of the catalog and of the object
    const [name, type] = [text(), text()];
    section = sections[integer() - 2] ?? section;
    const [sql, dropSql] = [text(), text()];
    skip(2, text); // the COPY statement and the schema
    const [tablespace, accessMethod] = [text(), text()];
    skip(1, integer); // relkind
    const owner = text();
    skip(1, text); // WITH OIDS
    const dependencies: number[] = [];
    for (let each = text(); each; each = text()) dependencies.push(Number(each));
    skip(1, text); // the name of the data file
    return { id, type, name, section, sql, dropSql, tablespace, accessMethod, owner, dependencies };
  });
}
