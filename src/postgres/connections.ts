import { Duplex } from "node:stream";
import pg from "pg";
import { type Container, ContainerNotRunning } from "../docker/container.ts";
import { paths } from "../model/paths.ts";
import { shellQuote } from "../util/commandLine.ts";

/** A node's server doesn't accept connections (yet, or any more). */
export class ServerUnavailable extends Error {
  override name = "ServerUnavailable";

  constructor(container: string, reason: string, options?: ErrorOptions) {
    super(`${container}: PostgreSQL does not accept connections: ${reason}`, options);
  }
}

/**
 * Session settings that override any default of the cluster, the database or the role. For example, a standby refuses
 * queries under `serializable`, and a superuser must never run a user's function, operator or event trigger. Queries must
 * schema-qualify user objects.
 */
const sessionSettings = {
  client_connection_check_interval: 100,
  client_encoding: "UTF8",
  // Other styles print time zone abbreviations, which are ambiguous: any IST is read back as Israel's.
  datestyle: "ISO",
  default_transaction_isolation: "read\\ committed",
  default_transaction_read_only: "off",
  event_triggers: "off",
  idle_session_timeout: 0,
  lock_timeout: 0,
  // The cluster's own queries stay out of the slow statement log and the statement statistics.
  log_min_duration_statement: -1,
  "pg_stat_statements.track": "none",
  role: "none",
  // Otherwise temporary types would come first.
  search_path: "pg_catalog,pg_temp",
  standard_conforming_strings: "on",
  statement_timeout: 0,
  transaction_timeout: 0,
};

const superuserSettings = ["event_triggers", "log_min_duration_statement", "pg_stat_statements.track"];

const optionsFor = (user: string) =>
  Object.entries(sessionSettings)
    .filter(([name]) => user === "postgres" || !superuserSettings.includes(name))
    .map(([name, value]) => `-c ${name}=${value}`)
    .join(" ");

/** A shell statement that gives psql in a container the same session settings, and a statement timeout of 10 s. */
export const psqlSession = `export PGAPPNAME=postgres-cluster PGCONNECT_TIMEOUT=5 PGOPTIONS=${shellQuote(`${optionsFor("postgres")} -c statement_timeout=10s`)}`;

/**
 * Settings to apply before a statement that contains a password. Otherwise its text could reach pg_stat_statements and
 * the statement, duration, error and pgaudit logs, even as the context of a warning.
 */
export const noStatementLogging = ["log_min_messages = panic", "pg_stat_statements.track = none"];

/**
 * Connects as superuser `postgres` over the node's Unix socket, through a `docker exec` in its container, because
 * superusers can't log in over the network. If this process is killed, the server cancels the running query. The caller
 * must end the client. Only a temporary server admits another `user` there.
 */
export async function connect(container: Container, database = "postgres", user = "postgres"): Promise<pg.Client> {
  let stderr = "";
  const socket = `${paths.socketDirectory}/.s.PGSQL.5432`;
  const { input, output, errors } = await container.open(["socat", "-", `UNIX-CONNECT:${socket}`]);
  errors.setEncoding("utf8").on("data", (text) => {
    stderr += text;
  });
  const client = new pg.Client({
    user,
    database,
    application_name: "postgres-cluster",
    options: optionsFor(user),
    // A frozen server accepts the connection but never responds.
    connectionTimeoutMillis: 10_000,
    stream: () => new ExecSocket(input, output) as never,
  });
  // Otherwise a connection that breaks between two queries would end the process; the next query reports it.
  client.on("error", () => {});
  try {
    await client.connect();
  } catch (error) {
    input.destroy();
    const notRunning = /connect\(.*(No such file|refused)/.test(stderr) && "the server is not running";
    const reason = notRunning || stderr.trim() || (error as Error).message;
    throw new ServerUnavailable(container.name, reason, { cause: error });
  }
  return client;
}

/** Runs `work` on a new connection, and always closes it. */
export async function withConnection<T>(
  container: Container,
  work: (client: pg.Client) => Promise<T>,
  database?: string,
): Promise<T> {
  const client = await connect(container, database);
  try {
    return await work(client);
  } finally {
    await client.end();
  }
}

/**
 * A connection pool for one command, because opening a connection takes about 0.1 s. Each connection has one user at a
 * time. Create the pool with `await using`, so that it is closed.
 */
export class Connections implements AsyncDisposable {
  private readonly idle = new Map<string, pg.Client[]>();
  /** Includes connections in use: disposal closes them too, so a frozen server can't keep this process alive. */
  private readonly open = new Set<pg.Client>();
  private disposed = false;

  /** Runs `work` on a connection that has no session state from earlier use. Throws ServerUnavailable. */
  async use<T>(container: Container, work: (client: pg.Client) => Promise<T>, database = "postgres"): Promise<T> {
    const key = `${container.name} ${database}`;
    const idle = this.idle.get(key) ?? [];
    this.idle.set(key, idle);
    const client = (await this.takeIdle(idle)) ?? (await connect(container, database));
    this.open.add(client);
    if (this.disposed) await this.close(client);
    try {
      return await work(client);
    } finally {
      idle.push(client);
    }
  }

  /** Like `use`, but returns undefined if the server does not accept connections or its container has stopped. */
  async useIfUp<T>(container: Container, work: (client: pg.Client) => Promise<T>): Promise<T | undefined> {
    try {
      return await this.use(container, work);
    } catch (error) {
      if (error instanceof ServerUnavailable || error instanceof ContainerNotRunning) return undefined;
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.disposed = true;
    await Promise.all([...this.open].map((client) => this.close(client)));
  }

  /** Closes a connection gracefully, or by force after a second. */
  private async close(client: pg.Client): Promise<void> {
    this.open.delete(client);
    const timer = setTimeout(() => client.connection.stream.destroy(), 1_000);
    await client.end().finally(() => clearTimeout(timer));
  }

  private async takeIdle(idle: pg.Client[]): Promise<pg.Client | undefined> {
    for (let client = idle.pop(); client !== undefined; client = idle.pop()) {
      // Fails if a transaction was left open, or if the server has been replaced.
      const clean = await client.query({ text: "discard all", query_timeout: 5_000 } as pg.QueryConfig).then(
        () => true,
        () => false,
      );
      if (clean) return client;
      await this.close(client);
    }
    return undefined;
  }
}

/** A network socket for `pg` that carries the bytes over the stdin and stdout of a `docker exec`. */
class ExecSocket extends Duplex {
  private readonly input: Duplex;

  constructor(input: Duplex, output: Duplex) {
    super();
    this.input = input;
    output.on("data", (chunk) => this.push(chunk));
    input.on("end", () => this.push(null)).on("close", () => this.destroy());
    input.on("error", (error) => this.destroy(error));
  }

  connect(): this {
    process.nextTick(() => this.emit("connect"));
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error | null) => void): void {
    this.input.write(chunk, done);
  }

  override _final(done: () => void): void {
    this.input.end();
    done();
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.input.destroy();
    done(error);
  }
}
