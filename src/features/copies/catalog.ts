import { readFileSync } from "node:fs";
import type { Client } from "pg";
import { temporaryAsOwnerSql } from "../../postgres/asOwner.ts";

/** A table or a materialized view. Each `sql` is a name that is quoted and qualified. */
export interface Table {
  /** As in the rules file: with the schema, unless that is `public`. */
  readonly name: string;
  readonly sql: string;
  /** The quoted name without the schema. */
  readonly alias: string;
  readonly owner: string;
  readonly isPartitioned: boolean;
  readonly isView: boolean;
  readonly isUnlogged: boolean;
  readonly columns: readonly Column[];
  /** The relations that have the rows: the leaf partitions, or the table itself. `totalBytes` includes indexes and TOAST. */
  readonly parts: readonly Readonly<{
    sql: string;
    owner: string;
    bytes: number;
    totalBytes: number;
    bounds: string | null;
  }>[];
  /** The columns that choose a row's partition, at any level. */
  readonly partitionKey: readonly string[];
  /** The columns that a unique index reads. */
  readonly uniqueColumns: readonly string[];
  /** The names of its constraints, and of those of its columns' domains. */
  readonly constraints: readonly string[];
  /** `parent`: the `sql` of the referenced table. */
  readonly foreignKeys: readonly Readonly<{ name: string; parent: string; columns: [own: string, parent: string][] }>[];
}

export interface Column {
  readonly name: string;
  readonly sql: string;
  /** For a cast. It has no length, because a cast would truncate a value that does not fit. */
  readonly type: string;
  /** The name of the type, or of a domain's base type. */
  readonly baseType: string;
  /** That type as people write it, such as `text[]` for `_text`. */
  readonly typeName: string;
  /** `pg_type.typcategory`, which is S for text. */
  readonly category: string;
  readonly isNotNull: boolean;
  readonly maxLength: number | null;
  readonly isGenerated: boolean;
  readonly isIdentity: boolean;
  /** The definitions of the check constraints that read only this column, including those of its domain. */
  readonly checks: readonly string[];
  /** The expression of the default, or of a generated column. */
  readonly default: string | null;
}

/** Lists the user's tables and materialized views, without those of extensions. */
export async function readCatalog(client: Client): Promise<readonly Table[]> {
  await client.query(temporaryAsOwnerSql());
  return (await client.query<Table>(readFileSync(`${import.meta.dirname}/catalog.sql`, "utf8"))).rows;
}

/** The table in a `from` clause. A table that inherits from it has rules of its own. */
export const rowsOf = ({ sql, isPartitioned }: Table): string => (isPartitioned ? sql : `only ${sql}`);

export const bytesOf = ({ parts }: Table): number => parts.reduce((sum, { bytes }) => sum + bytes, 0);
