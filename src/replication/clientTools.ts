import { readFileSync } from "node:fs";
import type { Duplex } from "node:stream";
import type Docker from "dockerode";
import pg from "pg";
import type { Container, Streams } from "../docker/container.ts";
import { JobContainer, type JobOptions } from "../docker/job.ts";
import { Shell } from "../docker/shell.ts";
import type { DelegateLogin } from "../postgres/delegates.ts";
import { readLines } from "../util/readLines.ts";
import { UserError } from "../util/userError.ts";
import { type Conninfo, fileParameters, renderPassword, renderService } from "./conninfo.ts";

/** The two databases of a copy. Each is a libpq service in the container: `service=source`. */
export type Side = "source" | "target";

const runDir = "/run/postgresql"; // a tmpfs

/** Scratch directory that the containers of `withProgramsOf` share. */
export const sharedDir = "/var/lib/postgresql";

/** Overrides the defaults of databases and roles. This search_path keeps a user's function from being called by mistake. */
const sessionOptions =
  "-c search_path=pg_catalog,pg_temp -c standard_conforming_strings=on -c client_min_messages=error -c default_transaction_read_only=off -c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 -c row_security=off -c timezone=UTC -c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=1 -c bytea_output=hex";

/**
 * PostgreSQL's client programs (psql, pg_dump, pg_restore) of the cluster's version, in a job container. They read addresses and passwords
 * from private files, so no secret appears on a command line or in the environment.
 */
export class ClientTools implements AsyncDisposable {
  readonly container: Container;
  private readonly job: JobContainer;
  private readonly options: JobOptions;
  private interruption: Promise<unknown> | undefined;

  private constructor(job: JobContainer, options: JobOptions) {
    this.options = options;
    this.job = job;
    this.container = job.container;
  }

  /** Starts the container. With `network` set to `host`, it reaches the same servers as a user on that machine. */
  static async open(stack: string, image: string, network: string, engine: Docker): Promise<ClientTools> {
    const options = { stack, purpose: "import", image, network };
    return new ClientTools(await JobContainer.start({ ...options, scratch: sharedDir }, engine), options);
  }

  /** Starts the client programs of another image, with the same libpq services and the same `sharedDir`. */
  async withProgramsOf(image: string): Promise<ClientTools> {
    const options = { ...this.options, image, beside: this.container.name };
    const other = new ClientTools(await JobContainer.start(options, this.container.engine), options);
    await other.run(
      `printf %s "$1" | base64 -d | tar -C ${runDir} -x`,
      await this.run(`cd ${runDir} && tar -c * | base64`),
    );
    return other;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.job[Symbol.asyncDispose]();
  }

  parallelJobCount(): Promise<number> {
    return parallelJobCount(this.container);
  }

  /** Terminates every running program and refuses to start new ones until `resume`. The container keeps running. */
  async interrupt(): Promise<void> {
    this.interruption ??= this.container.exec(["bash", "-c", "kill -TERM -1; kill -CONT -1"]); // see `withThrottle`
    await this.interruption;
  }

  /** Allows programs to run again after `interrupt`, so that the caller can clean up. */
  async resume(): Promise<void> {
    await this.interruption;
    this.interruption = undefined;
  }

  private throwIfInterrupted(): void {
    if (this.interruption) throw new UserError("The command was interrupted.");
  }

  /** Writes the libpq service for one side. `tlsFiles`: the contents of the files that `conninfo` names, by parameter. */
  async define(side: Side, conninfo: Conninfo, tlsFiles: Readonly<Record<string, string>> = {}): Promise<void> {
    const tlsPaths = Object.fromEntries(Object.keys(tlsFiles).map((name) => [name, `${runDir}/${side}.${name}`]));
    for (const [name, path] of Object.entries(tlsPaths)) await this.write(path, tlsFiles[name]!);
    const passwordFile = `${runDir}/${side}.passwords`;
    const options = [conninfo.options, sessionOptions].filter(Boolean).join(" ");
    const defaults = { application_name: "postgres-cluster import", connect_timeout: "10" };
    const service = { ...defaults, ...conninfo, ...tlsPaths, options };
    await this.write(passwordFile, renderPassword(conninfo.password ?? ""));
    await this.write(`${runDir}/${side}.service`, renderService(side, service, passwordFile));
    await this.run(`cat ${runDir}/*.service > ${runDir}/services`);
  }

  /** Stores a login's password, and returns what to append to a side's service name to log in with it. */
  async addLogin({ user, password }: DelegateLogin): Promise<string> {
    await this.write(`${runDir}/${user}.passwords`, renderPassword(password));
    return ` user=${user} passfile=${runDir}/${user}.passwords`;
  }

  async write(path: string, text: string): Promise<void> {
    await this.run('umask 077; printf %s "$2" > "$1"', path, text);
  }

  /** Runs a bash script and returns its output. If the script fails, throws a UserError with the last lines of its error output. */
  async run(script: string, ...args: readonly string[]): Promise<string> {
    this.throwIfInterrupted();
    const { exitCode, stdout, stderr } = await Shell.in(this.container).run(`${scriptPrelude}; ${script}`, ...args);
    if (exitCode === 0) return stdout;
    const errors = errorTail(stderr || stdout);
    throw new UserError([errors, ...adviseOnDisabledTriggers(errors)].join("\n"));
  }

  /** Runs SQL and returns psql's unaligned output. `options` is appended to the service name in the connection string. */
  text(side: Side, sql: string, options = ""): Promise<string> {
    return this.run(`printf %s "$1" | ${psql} -d "service=${side}${options}"`, sql);
  }

  async rows<Row>(side: Side, query: string, options?: string): Promise<Row[]> {
    return JSON.parse(await this.text(side, `select coalesce(json_agg(q), '[]') from (${query}) q`, options));
  }

  /** Returns the first column of each row. */
  async values(side: Side, query: string): Promise<string[]> {
    return (await this.rows<Record<string, string>>(side, query)).map((row) => Object.values(row)[0]!);
  }

  async row<Row>(side: Side, query: string): Promise<Row> {
    return (await this.rows<Row>(side, query))[0]!;
  }

  /** Opens a psql session that stays connected until it is disposed of. */
  async session(side: Side, options = ""): Promise<PsqlSession> {
    this.throwIfInterrupted();
    const script = `${psql} -f - -d 'service=${side}${options}' 2>&1`;
    return new PsqlSession(await this.container.open(["bash", "-c", `${scriptPrelude}; ${script}`]));
  }
}

/** How many tables to copy in parallel on a container's host. */
export const parallelJobCount = async ({ engine }: Container): Promise<number> =>
  Math.min(8, Math.max(2, (await engine.info()).NCPU));

/** Prints one row per line, without headers. */
export const psql = "psql -XAtq -v ON_ERROR_STOP=1";

const scriptPrelude = `set -o pipefail; export PGSERVICEFILE=${runDir}/services`;

/** A running psql that answers each statement with one line. It exits when this process does. */
export class PsqlSession implements Disposable {
  private readonly input: Duplex;
  private readonly lines: AsyncIterator<string>;

  constructor({ input, output }: Streams) {
    this.input = input;
    this.lines = readLines(output);
  }

  /** Runs `sql`, which must return exactly one row, without line breaks. */
  async queryValue(sql: string): Promise<string> {
    this.input.write(`${sql}\n`);
    const { value, done } = await this.lines.next();
    if (done || /^psql:(<stdin>:\d+:)? |^(error|ERROR|FATAL):/.test(value))
      throw new UserError(value ?? "The connection to the database was lost.");
    return value;
  }

  [Symbol.dispose](): void {
    this.input.destroy();
  }
}

/** The last lines of a program's output, which hold PostgreSQL's error, without the prefixes that the client programs add. */
const errorTail = (text: string): string =>
  text
    .trim()
    .split("\n")
    .slice(-12)
    .map((line) => line.replace(/^(?:psql|pg_dump|pg_restore)(?::<stdin>:\d+)?: (?:error: )?/, ""))
    .join("\n");

/** Advice for a dump that names a foreign key's internal trigger: the name contains an OID, so it exists on no other server. */
export function adviseOnDisabledTriggers(errors: string): string[] {
  const table = /trigger "RI_ConstraintTrigger_\w+" for table "(.+)" does not exist/.exec(errors)?.[1];
  if (table === undefined) return [];
  return [
    `The triggers of a foreign key are disabled on the partition ${table}, so its dump cannot be restored. On the source, run as a superuser: \`alter table … enable trigger all\`. If you only have the dump, convert it to SQL (pg_restore -f old.sql) and remove the lines with RI_ConstraintTrigger.`,
  ];
}

/** Reads the TLS files that `conninfo` names from the local machine. Returns their contents by parameter. */
export function readTlsFiles(conninfo: Conninfo): Record<string, string> {
  const read = (name: string) => {
    try {
      return [name, readFileSync(conninfo[name]!, "utf8")];
    } catch (error) {
      throw new UserError(`Cannot read the ${name} file of the --from URL: ${(error as Error).message}`);
    }
  };
  return Object.fromEntries(fileParameters.filter((name) => (conninfo[name] ?? "system") !== "system").map(read));
}

/** Begins a transaction and exports its snapshot. Other sessions can import the snapshot while `session` stays open. */
export const exportSnapshot = (session: PsqlSession): Promise<string> =>
  session.queryValue("begin isolation level repeatable read read only; select pg_export_snapshot();");

/**
 * Settings that not every server supports. With `client_connection_check_interval` (PostgreSQL 14 and newer, not on Windows), the server
 * aborts a query whose client is gone, even while the query computes or waits for a lock.
 */
const optionalSettings = { client_connection_check_interval: 2000, idle_session_timeout: 0, transaction_timeout: 0 };

/** Defines the `source` service, with the `optionalSettings` that the server accepts. Returns the resulting connection parameters. */
export async function defineSource(
  tools: ClientTools,
  conninfo: Conninfo,
  tlsFiles: Readonly<Record<string, string>>,
): Promise<Conninfo> {
  await tools.define("source", conninfo, tlsFiles);
  const accepted = Object.entries(optionalSettings).map(([name, value]) =>
    tools.text("source", `set ${name} = ${value}`).then(
      () => `-c ${name}=${value}`,
      (error) => {
        if (error instanceof UserError) return undefined;
        throw error;
      },
    ),
  );
  const options = [conninfo.options, ...(await Promise.all(accepted))].filter(Boolean).join(" ");
  await tools.define("source", { ...conninfo, options }, tlsFiles);
  return { ...conninfo, options };
}

/**
 * A scalar subquery for a search_path under which the source's functions resolve unqualified names: the database's own setting (or
 * PostgreSQL's default), followed by every other schema that contains functions.
 */
export const searchPathQuery = `(select concat_ws(', ', own, (select string_agg(distinct quote_ident(nspname), ', ')
      from pg_proc join pg_namespace n on n.oid = pronamespace
      where nspname !~ '^pg_' and nspname <> 'information_schema' and quote_ident(nspname) <> all(string_to_array(own, ', '))))
  from (select coalesce((select substr(config, 13) from pg_db_role_setting, unnest(setconfig) config where setrole = 0
      and setdatabase = (select oid from pg_database where datname = current_database()) and config like 'search\\_path=%'), '"$user", public')) path(own))`;

/** A psql command that sets search_path and prints nothing. */
export const setSearchPath = (path: string): string =>
  `select pg_catalog.set_config('search_path', ${pg.escapeLiteral(path)}, false) \\g /dev/null\n`;

/** Runs `work`, and passes the result of `readProgress` to `report` every second. */
export async function withProgressPolling<T>(
  readProgress: () => Promise<string>,
  report: (detail: string) => void,
  work: () => Promise<T>,
): Promise<T> {
  let polling = false;
  const poll = async () => {
    if (polling) return;
    polling = true;
    // A failed poll is ignored: `work` reports real errors.
    const detail = await readProgress().catch(() => undefined);
    if (detail && polling) report(detail);
    polling = false;
  };
  const timer = setInterval(poll, 1000);
  try {
    return await work();
  } finally {
    clearInterval(timer);
    polling = false;
  }
}
