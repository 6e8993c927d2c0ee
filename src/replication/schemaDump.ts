/** One entry of a schema dump: a table, an index, a comment, an ACL and so on. */
export interface DumpEntry {
  /** Schema-qualified: `public.orders`, or `public.TABLE orders` for its ACL. Entries of different types can share a name. */
  readonly name: string;
  readonly type: string;
  readonly owner: string;
  /** The entry's SQL, without `ALTER … OWNER TO`. */
  readonly text: string;
}

const header = /^--\n-- Name: ([^\n]*); Type: ([^\n]*); Schema: ([^\n]*); Owner: ([^\n]*)\n--\n\n/m;

/** Lines that set up the restoring session or assign an owner, and are no part of an object's definition. */
const ignoredLines =
  /^(?:SET [a-z_]+ = .*;|\\(?:connect|restrict|unrestrict) .*|SELECT pg_catalog\.set_config\('search_path', .*|ALTER .* OWNER TO .*;|-- \*not\* creating schema, .*)$/gm;

/** Splits a plain-text schema dump, as written by `pg_dump --create`, into its entries. */
export function parseSchemaDump(dump: string): DumpEntry[] {
  const [, ...parts] = dump.replace(/\n--\n-- PostgreSQL database dump complete\n[\s\S]*$/, "\n").split(header);
  return Array.from({ length: parts.length / 5 }, (_, index) => {
    const [name = "", type = "", schema = "", owner = "", text = ""] = parts.slice(5 * index, 5 * index + 5);
    const prefix = schema === "-" ? "" : `${schema}.`;
    const sql = text.replaceAll(ignoredLines, "").replaceAll(/\n{2,}/g, "\n");
    return { name: `${prefix}${name}`, type, owner, text: sql.trim() };
  });
}
