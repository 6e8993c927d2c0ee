/** One message of PostgreSQL's log, with the lines that belong to it. */
export interface LogEntry {
  /** Docker's timestamp, in milliseconds since the epoch; NaN for a log without timestamps. */
  readonly at: number;
  /** Whether a client's session has written the entry. Such a session can log any text that its client chooses. */
  readonly isFromClient: boolean;
  readonly severity: string;
  readonly message: string;
  readonly detail?: string;
  readonly hint?: string;
  readonly context?: string;
  readonly statement?: string;
}

const timestampPattern = /^(?:(\d{4}-[\d-]+T[\d:.]+Z) )?(.*)$/s;

/** The first label of a line counts, since the text after it may quote anything. */
const linePattern =
  /^(.*?\s)??(LOG|INFO|NOTICE|WARNING|ERROR|FATAL|PANIC|DETAIL|HINT|QUERY|CONTEXT|STATEMENT): {2}(.*)$/s;

const partPattern = /^(DETAIL|HINT|QUERY|CONTEXT|STATEMENT)$/;

/**
 * Parses a node's log, oldest entry first, and skips the lines of other programs. PostgreSQL puts a tab after each
 * newline within a text, so quoted values and statements cannot begin an entry.
 */
export function parseServerLog(log: string): LogEntry[] {
  type Draft = Record<string, string | number | boolean>;
  const entries: Draft[] = [];
  const lastOfProcess = new Map<string | undefined, Draft>();
  let open: { readonly entry: Draft; readonly field: string } | undefined;
  for (const text of log.split("\n")) {
    const [, timestamp = "", line = ""] = timestampPattern.exec(text)!;
    if (line.startsWith("\t")) {
      if (open) open.entry[open.field] += `\n${line.slice(1)}`;
      continue;
    }
    const [, prefix = "", label, message = ""] = linePattern.exec(line) ?? [];
    // `log_line_prefix` has the process ID and, for a client's session, `role@database`.
    const [, pid, session = ""] = /\[(\d+)\] (.*)/s.exec(prefix) ?? [];
    open = undefined;
    if (label === undefined) continue;
    if (partPattern.test(label)) {
      const entry = lastOfProcess.get(pid);
      open = entry && { entry, field: label.toLowerCase() };
    } else {
      const entry = { at: Date.parse(timestamp), isFromClient: /.@/s.test(session), severity: label };
      entries.push(entry);
      lastOfProcess.set(pid, entry);
      open = { entry, field: "message" };
    }
    if (open) open.entry[open.field] = message;
  }
  return entries as unknown as LogEntry[];
}
