import { readFileSync } from "node:fs";
import type { Client } from "pg";

/** SQL that creates the functions of asOwner.sql in `schema`. In `pg_temp`, all but `run_as` and `write_as_owner` work. */
export const asOwnerSql = (schema: string): string =>
  readFileSync(new URL("asOwner.sql", import.meta.url), "utf8").replaceAll("postgres_cluster.", `${schema}.`);

/** Creates those functions for one session. Code that has run in it before may have left functions of the same names. */
export const temporaryAsOwnerSql = (): string => `discard temp; ${asOwnerSql("pg_temp")}`;

export interface TableQuery {
  /** Schema-qualified and quoted. */
  readonly table: string;
  readonly query: string;
}

/** Queries users' tables from a superuser's session, each with the rights of its owner. Rows arrive as JSON. */
export class OwnerReader {
  private readonly client: Client;

  private constructor(client: Client) {
    this.client = client;
  }

  /** `client`: connected to a primary. */
  static async of(client: Client): Promise<OwnerReader> {
    await client.query(temporaryAsOwnerSql());
    return new OwnerReader(client);
  }

  /** `$1[1]`, `$1[2]` and so on refer to `values`. */
  read<Row>(table: string, query: string, ...values: readonly string[]): Promise<Row[]> {
    return this.readAll([{ table, query }], values);
  }

  /** Returns the rows of all queries, in one round trip. */
  async readAll<Row>(queries: readonly TableQuery[], values: readonly string[] = []): Promise<Row[]> {
    const { rows } = await this.client.query(
      `select found from json_to_recordset($1) each("table" regclass, query text),
         pg_temp.read_as_owner("table", query, $2::text[], ''::text) found`,
      [JSON.stringify(queries), values],
    );
    return rows.map(({ found }) => found);
  }
}

/** Runs a statement with the rights of `role`, in a database of mode logical. */
export async function runAs(client: Client, role: string, statement: string): Promise<void> {
  await client.query("select postgres_cluster.run_as(quote_ident($1)::regrole, array[$2])", [role, statement]);
}
