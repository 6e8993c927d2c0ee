import { type Relations, rowLocksMode, type Sample } from "./observeCopy.ts";
import type { LockSighting, LoggedStatement } from "./statementLog.ts";

/** What one statement of a migration did to the tables that existed before. `--json` prints these fields. */
export interface Statement {
  readonly text: string;
  readonly seconds: number;
  readonly error?: string;
  /** The strongest lock that it took on each table. */
  readonly locks: readonly Lock[];
  readonly rewrites: readonly string[];
  /** By how much the database grew while it ran, at the peak. */
  readonly growthBytes: number;
  /** In seconds, and 0 for none. Known only for DDL. */
  readonly lockTimeout?: number;
  /** Whether it is DDL that would wait for a blocking lock indefinitely, while other sessions queue behind it. */
  readonly lacksLockTimeout: boolean;
}

export interface Lock {
  readonly table: string;
  readonly mode: string;
  /** Who waits for the lock. */
  readonly blocks: (typeof waiters)[keyof typeof waiters];
  /** Until its transaction ended. */
  readonly seconds: number;
}

/** From the weakest mode to the strongest. See "Table-Level Locks" in PostgreSQL's manual. */
const waiters = {
  RowExclusiveLock: "writes to the same rows",
  [rowLocksMode]: "writes to many rows",
  ShareLock: "writes",
  ShareRowExclusiveLock: "writes",
  ExclusiveLock: "writes",
  AccessExclusiveLock: "reads and writes",
} as const;

const strengthOf = ({ mode }: Lock) => Object.keys(waiters).indexOf(mode);

export const blocksTable = (lock: Lock): boolean => strengthOf(lock) > 0;

/** Combines the log with the samples, which are in the order of time. Pure. */
export function describeStatements(
  logged: readonly LoggedStatement[],
  samples: readonly Sample[],
  tables: Relations,
): Statement[] {
  const locks = assignLocks(logged, samples, tables);
  return logged.map((statement) => {
    const { text, start, end, error, rewrites, lockTimeout } = statement;
    const byTable = Map.groupBy(locks.get(statement) ?? [], ({ table }) => table);
    const strongest = [...byTable.values()].map(
      (all) => all.toSorted((a, b) => strengthOf(b) - strengthOf(a) || b.seconds - a.seconds)[0]!,
    );
    const first = countUntil(samples, start);
    const during = samples.slice(first, countUntil(samples, end));
    const before = samples[Math.max(0, first - 1)]!.bytes;
    return {
      text,
      seconds: (end - start) / 1000,
      ...(error !== undefined && { error }),
      locks: strongest,
      rewrites: [...new Set(rewrites.flatMap((oid) => tables.get(oid)?.name ?? []))],
      growthBytes: during.reduce((peak, { bytes }) => Math.max(peak, bytes - before), 0),
      ...(lockTimeout !== undefined && { lockTimeout }),
      lacksLockTimeout: lockTimeout === 0 && strongest.some((lock) => strengthOf(lock) > 1),
    };
  });
}

/** A lock counts for the statement during which it was first seen, from the last sample without it to the first one after it. */
function assignLocks(logged: readonly LoggedStatement[], samples: readonly Sample[], tables: Relations) {
  const sessions = Map.groupBy(logged, ({ pid }) => pid);
  const transactionEnds = new Map(logged.map(({ pid, transaction, end }) => [`${pid} ${transaction}`, end]));
  const sightings: (LockSighting & { statement?: LoggedStatement })[] = [
    ...logged.flatMap((statement) => statement.locks.map((lock) => ({ ...lock, statement }))),
    ...samples.flatMap(({ at, locks }) => locks.map((lock) => ({ ...lock, at }))),
  ];
  const relevant = sightings
    .filter(({ table, mode }) => tables.has(table) && mode in waiters)
    .sort((a, b) => a.at - b.at);
  const assigned = new Map<LoggedStatement, Lock[]>();
  for (const seen of Map.groupBy(relevant, (each) => `${each.transaction} ${each.table} ${each.mode}`).values()) {
    const [first, last] = [seen[0]!, seen.at(-1)!];
    const { pid, mode } = first;
    const statement = first.statement ?? sessions.get(pid)?.findLast(({ start }) => start <= first.at);
    if (!statement) continue;
    const start = Math.max(statement.start, samples[countUntil(samples, first.at - 1) - 1]?.at ?? 0);
    const transactionEnd = Math.max(last.at, transactionEnds.get(`${pid} ${statement.transaction}`)!);
    const end = Math.min(transactionEnd, samples[countUntil(samples, last.at + 1)]?.at ?? Infinity);
    const lock = {
      table: tables.get(first.table)!.name,
      mode,
      blocks: waiters[mode as keyof typeof waiters],
      seconds: Math.round(end - start) / 1000,
    };
    assigned.set(statement, [...(assigned.get(statement) ?? []), lock]);
  }
  return assigned;
}

/** The number of samples up to a time, by binary search. */
function countUntil(samples: readonly Sample[], time: number): number {
  let [low, high] = [0, samples.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (samples[middle]!.at <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}
