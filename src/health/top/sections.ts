import { superuserPsql } from "../../util/commandLine.ts";
import { formatBytes, formatCount, formatMinute, formatSpan } from "../../util/units.ts";
import type { Top } from "./readTop.ts";

/** One table of `top`, as plain text, for the terminal and for the status page. */
export interface TopSection {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  readonly note?: string;
}

export function topSections(stack: string, top: Top): TopSection[] {
  const errors = {
    title: "Databases that could not be read",
    head: ["database", "error"],
    rows: top.errors.map(({ database, message }) => [database, message]),
  };
  return [statements(top), locks(stack, top), ...tables(top), ...(errors.rows.length > 0 ? [errors] : [])].map(
    (section) => ({ ...section, rows: section.rows.map((row) => row.map(oneLine)) }),
  );
}

/** Names and statements are users' text: control characters could drive a terminal, or reverse the direction of a line. */
function oneLine(text: string): string {
  const line = text.replaceAll(/[\s\p{Cc}\p{Bidi_Control}]+/gu, " ").trim();
  return line.length > 200 ? `${line.slice(0, 199).toWellFormed()}…` : line;
}

const formatSeconds = (seconds: number) =>
  seconds < 1
    ? `${(seconds * 1000).toFixed(2)} ms`
    : seconds < 120
      ? `${seconds.toFixed(1)} s`
      : formatSpan(seconds * 1000);

const statements = ({ node, statements }: Top): TopSection => ({
  title: `Busiest statements on ${node}${statements ? `, since ${formatMinute(Date.parse(statements.since))}` : ""}`,
  head: ["share", "total", "calls", "mean", "database", "role", "statement"],
  rows: (statements?.list ?? []).map(({ share, totalSeconds, calls, database, role, query }) => [
    `${Math.round(100 * share)} %`,
    formatSeconds(totalSeconds),
    formatCount(calls),
    formatSeconds(totalSeconds / calls),
    database,
    role,
    query,
  ]),
  ...(!statements && {
    note: "pg_stat_statements is not available. Set `postgres-cluster:tuning: auto` in the stack file, and run `up`.",
  }),
});

function locks(stack: string, { node, locks }: Top): TopSection {
  const blocker = locks.find(({ blockedBy, database }) => blockedBy.length === 0 && database !== null);
  return {
    title: "Lock queues",
    head: ["pid", "state", "for", "database", "role", "statement"],
    rows: locks.map(({ pid, blockedBy, state, seconds, database, role, query }) => [
      `${pid}`,
      blockedBy.length > 0 ? `waits for ${describeBlockers(blockedBy)}` : `blocks others${state ? `, ${state}` : ""}`,
      seconds === null ? "" : formatSpan(seconds * 1000),
      database ?? "",
      role,
      query,
    ]),
    ...(blocker && {
      note: `To end session ${blocker.pid} and roll back its transaction: \`${superuserPsql(stack, node)} -c 'select pg_terminate_backend(${blocker.pid})'\``,
    }),
  };
}

function describeBlockers(pids: readonly number[]): string {
  const named = pids.slice(0, 3).map((pid) => (pid === 0 ? "a prepared transaction" : pid));
  return `${named.join(", ")}${pids.length > 3 ? ` and ${pids.length - 3} more` : ""}`;
}

const tables = ({ largestTables, bloatedTables }: Top): TopSection[] => [
  {
    title: "Largest tables",
    head: ["size", "indexes", "rows", "database", "table"],
    rows: largestTables.map(({ tableBytes, indexBytes, rows, database, table }) => [
      formatBytes(tableBytes),
      formatBytes(indexBytes),
      rows === null ? "?" : formatCount(rows),
      database,
      table,
    ]),
  },
  {
    title: "Most bloated tables (estimated)",
    head: ["unused", "size", "database", "table"],
    rows: bloatedTables.map(({ bloatBytes, tableBytes, database, table }) => [
      formatBytes(bloatBytes!),
      formatBytes(tableBytes),
      database,
      table,
    ]),
  },
];
