import type { Readable } from "node:stream";
import { hasSqlDetails, loadModule, type Node, parseSync, type RawStmt } from "libpg-query";
import type { Client } from "pg";
import type { Container } from "../../docker/container.ts";
import { paths } from "../../model/paths.ts";
import { readLines } from "../../util/readLines.ts";

// The server's log is the one source that sees every statement, whichever tool sends it: see ADR 0103.

/** One statement of the migration. Times are the server's, in milliseconds since the epoch. */
export interface LoggedStatement {
  readonly pid: number;
  /** The virtual id of its transaction. */
  readonly transaction: string;
  readonly text: string;
  readonly start: number;
  end: number;
  error?: string;
  /** The SQLSTATE of the error. */
  errorCode?: string;
  /** In seconds, and 0 for none. Known only for DDL. */
  lockTimeout?: number;
  /** The OIDs of the tables that it has rewritten. */
  readonly rewrites: number[];
  /** The locks that its session held when a DDL command ended. Sampling would miss those of a short statement. */
  readonly locks: LockSighting[];
}

export interface LockSighting {
  readonly pid: number;
  readonly transaction: string;
  readonly table: number;
  readonly mode: string;
  readonly at: number;
}

/** The columns of a `LockSighting` but `at`, for the locks that make others wait for tables or for rows. */
export const locksQuery = `select pid, virtualtransaction as transaction, relation::int8 as table, mode from pg_locks
  where locktype = 'relation' and granted and mode ~ '^(RowShare|RowExclusive|Share|ShareRowExclusive|Exclusive|AccessExclusive)Lock$'`;

/** With a lower `log_min_error_statement`, each line would repeat the whole query string, which may be a script of megabytes. */
export const loggingOptions = [
  ...["--logging_collector=on", "--log_destination=jsonlog", "--log_directory=..", "--log_filename=statements"],
  ...["--log_rotation_size=0", "--log_rotation_age=0", "--log_min_error_statement=panic"],
];

/** `log_parser_stats` writes `statementMark` when each statement of a query string begins. */
const roleSettings = ["log_statement = 'all'", "log_duration = on", "log_parser_stats = on"];
const statementMark = "PARSE ANALYSIS STATISTICS";
const firstLine = "start of the migration";
const prefix = "postgres-cluster event: ";
const events = ["ddl_command_start", "ddl_command_end", "table_rewrite"];

/** Logs the statements of `owner`. The function is in pg_catalog, where no tool takes it for drift; it runs with its caller's rights. */
export async function startLogging(client: Client, owner: string): Promise<void> {
  const lastOid = (await client.query("select max(oid) from pg_class")).rows[0].max;
  await client.query(`create function pg_catalog.postgres_cluster_log() returns event_trigger language plpgsql
    set search_path = pg_catalog, pg_temp as $$
    declare details jsonb = '{}';
    begin
      if tg_event = 'table_rewrite' then
        details = jsonb_build_object('rewrite', pg_event_trigger_table_rewrite_oid()::int8);
      elsif tg_event = 'ddl_command_end' then
        details = jsonb_build_object('lockTimeout', extract(epoch from current_setting('lock_timeout')::interval), 'locks', array(
          select to_jsonb(held) from (${locksQuery} and pid = pg_backend_pid() and relation <= ${lastOid}) held));
      end if;
      raise log '${prefix}%', details || jsonb_build_object('event', tg_event, 'tag', tg_tag);
    end $$;
    ${events.map((event) => `create event trigger postgres_cluster_${event} on ${event} execute function postgres_cluster_log()`).join(";")};
    ${roleSettings.map((each) => `alter role "${owner}" set ${each}`).join(";")};
    do $$ begin raise log '${firstLine}'; end $$`);
}

/** Ends the logging, and returns the statements in the order in which they began. */
export async function finishLogging(server: Container, client: Client, owner: string): Promise<LoggedStatement[]> {
  const lastLine = `end of the migration ${Math.random()}`;
  await client.query(`drop function pg_catalog.postgres_cluster_log cascade;
    ${roleSettings.map((each) => `alter role "${owner}" reset ${each.split(" ")[0]}`).join(";")};
    do $$ begin raise log '${lastLine}'; end $$`);
  const file = `${paths.dataVolume}/statements.json`;
  await server.run(["sh", "-c", `until tail -n 100 ${file} | grep -qF '${lastLine}'; do sleep 0.02; done`]);
  const { output, exitCode } = await server.session(["sed", "-n", `0,/${firstLine}/d; /"user":"${owner}"/p`, file], {});
  return (await Promise.all([readStatements(output), exitCode]))[0];
}

interface Session {
  current?: LoggedStatement | undefined;
  /** The statements of the query string that have not begun yet, and how many marks belong to the current one. */
  pending: readonly Part[];
  ownMarks: number;
  /** The statements of an extension's script have marks too. */
  isInExtension: boolean;
}

/** A statement of a query string, and the number of marks that it writes. */
type Part = Readonly<{ text: string; marks: number }>;

/** `input`: PostgreSQL's `jsonlog`. A line has a `context` if a function or a trigger has caused it. */
export async function readStatements(input: Readable): Promise<LoggedStatement[]> {
  await loadModule();
  const statements: LoggedStatement[] = [];
  const sessions = new Map<number, Session>();
  for await (const line of readLines(input)) {
    const entry = JSON.parse(line);
    const { timestamp, pid, vxid: transaction, error_severity: severity, message, detail, context } = entry;
    const at = Date.parse(timestamp.replace(" ", "T").replace(" UTC", "Z"));
    const session = sessions.get(pid) ?? { pending: [], ownMarks: 0, isInExtension: false };
    sessions.set(pid, session);
    const begin = ([part, ...pending]: readonly Part[], seenMarks = 0) => {
      const current = part && { pid, transaction, text: part.text, start: at, end: at, rewrites: [], locks: [] };
      if (current) statements.push(current);
      Object.assign(session, { current, pending, ownMarks: (part?.marks ?? 0) - seenMarks, isInExtension: false });
    };
    if (session.current) session.current.end = at;
    const isMark = message === statementMark && !session.isInExtension;
    if (severity === "ERROR" || (severity === "FATAL" && session.current)) {
      if (!session.current) begin([{ text: "(a statement that PostgreSQL could not parse)", marks: 0 }]);
      session.current!.error = [message, detail].filter(Boolean).join(": ").slice(0, 500);
      session.current!.errorCode = entry.state_code;
      begin([]);
    } else if (message.startsWith(prefix)) recordEvent(session, message.slice(prefix.length), at);
    else if (context !== undefined) continue;
    else if (message.startsWith("statement: ")) begin(split(message.slice("statement: ".length)));
    else if (message.startsWith("execute ")) begin([{ text: message.replace(/^.*?: /, "").trim(), marks: 0 }]);
    else if (message.startsWith("duration: ")) begin([]);
    else if (isMark && --session.ownMarks < 0 && session.pending.length > 0) begin(session.pending, 1);
  }
  return statements;
}

/** The migration can write such a line itself. That can mislead the report, but must not break it. */
function recordEvent(session: Session, json: string, at: number): void {
  const { current } = session;
  if (!current) return;
  try {
    const { event, tag, rewrite, lockTimeout, locks = [] } = JSON.parse(json);
    if (/^(CREATE|ALTER) EXTENSION$/.test(tag)) session.isInExtension = event === "ddl_command_start";
    if (rewrite) current.rewrites.push(rewrite);
    if (typeof lockTimeout === "number") current.lockTimeout = Math.min(lockTimeout, current.lockTimeout ?? Infinity);
    for (const { table, mode, transaction } of locks)
      current.locks.push({ pid: current.pid, table, mode: `${mode}`, transaction: `${transaction}`, at });
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error;
  }
}

/** Splits a query string into its statements. One with syntax that is newer than the parser stays whole. */
function split(sql: string): Part[] {
  const whole = sql.trim() ? [{ text: sql.trim().replace(/;$/, ""), marks: 1 }] : [];
  try {
    const statements: readonly RawStmt[] = /;\s*\S/.test(sql) ? (parseSync(sql).stmts ?? []) : [];
    const bytes = Buffer.from(sql);
    const parts = statements.map(({ stmt = {} as Node, stmt_location: start = 0, stmt_len: length }) => ({
      text: bytes.toString("utf8", start, length ? start + length : undefined).trim(),
      // These two also analyze the query that they contain.
      marks: "PrepareStmt" in stmt || ("CopyStmt" in stmt && stmt.CopyStmt.query) ? 2 : 1,
    }));
    return parts.length > 0 ? parts : whole;
  } catch (error) {
    if (!hasSqlDetails(error)) throw error;
    return whole;
  }
}
