import type { Client, QueryResultRow } from "pg";
import type { Container } from "../docker/container.ts";
import { connect } from "./connections.ts";

/**
 * A PostgreSQL server with one superuser session per database. Sessions never reconnect: what was read from the server stays valid as long
 * as queries succeed, and a failover aborts the work.
 */
export class Server implements AsyncDisposable {
  readonly container: Container;
  private readonly clients = new Map<string, Promise<Client>>();

  constructor(container: Container) {
    this.container = container;
  }

  client(database = "postgres"): Promise<Client> {
    const client = this.clients.get(database) ?? connect(this.container, database);
    this.clients.set(database, client);
    return client;
  }

  /** The session in `database`, watched from the one in `postgres`. */
  async watched(database: string, node: string, say: (line: string) => void) {
    return { client: await this.client(database), watcher: await this.client(), node, say };
  }

  async rows<Row extends QueryResultRow>(sql: string, database?: string, values?: unknown[]): Promise<Row[]> {
    return (await (await this.client(database)).query<Row>(sql, values)).rows;
  }

  /** Returns the first column of each row. */
  async values<T = string>(sql: string, database?: string, values?: unknown[]): Promise<T[]> {
    return (await this.rows(sql, database, values)).map((row) => Object.values(row)[0]);
  }

  /** Lists the user databases that accept connections. A connection limit of -2 marks an interrupted `drop database`. */
  databases(): Promise<readonly string[]> {
    return this.values(
      `select datname from pg_database where datallowconn and datconnlimit <> -2 and ${isUserDatabase} order by 1`,
    );
  }

  /** Closes the session in one database, as is needed before that database is dropped. */
  async disconnect(database: string): Promise<void> {
    const [opened] = await Promise.allSettled([this.clients.get(database)]);
    this.clients.delete(database);
    if (opened.status === "fulfilled") await opened.value?.end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.clients.keys()].map((database) => this.disconnect(database)));
  }
}

/** SQL condition on `pg_database`. */
export const isUserDatabase = "datname not in ('postgres', 'template0', 'template1')";
