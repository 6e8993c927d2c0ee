import { type Container, ignoreNotRunning } from "../docker/container.ts";
import type { Connections } from "../postgres/connections.ts";
import { parseServerLog } from "../postgres/serverLog.ts";

/**
 * A process that was killed by a signal, so that PostgreSQL restarted and every client lost its connection. Without a
 * `signal`: an "out of memory" error, which ended only one statement.
 */
export interface Crash {
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly process: string;
  readonly signal?: number;
  /** The statement that a client backend was running. */
  readonly statement?: string;
}

/** How long a crash is reported. */
const crashWindowMs = 3_600_000;

/**
 * A server's crashes of the last hour, oldest first. OOM kills are left out if the memory limit has been raised since.
 * `statsResetAt`: when the server's statistics were reset, in seconds since the epoch; undefined if it does not
 * respond. Crash recovery resets them, so the whole log, which can be long, is read only after a recent or unknown
 * reset.
 */
export async function readRecentCrashes(
  container: Container,
  statsResetAt: number | undefined,
): Promise<readonly Crash[]> {
  const since = Date.now() - crashWindowMs;
  const lines = statsResetAt !== undefined && statsResetAt * 1000 < since ? 2000 : undefined;
  const log = await container.logSince(Math.floor(since / 1000), lines).catch(ignoreNotRunning);
  const crashes = parseCrashes(log ?? "");
  const limitWasRaised = crashes.some(isOomKill) && (await hasMemoryHeadroom(container));
  const relevant = limitWasRaised ? crashes.filter((crash) => !isOomKill(crash)) : crashes;
  return [...relevant, ...parseOutOfMemoryErrors(log ?? "")].sort((one, other) => one.at - other.at);
}

/** Like `readRecentCrashes`, but first queries the server for the time of its statistics reset. */
export async function readCrashes(container: Container, connections: Connections): Promise<readonly Crash[]> {
  const query = "select extract(epoch from stats_reset)::float8 as since from pg_stat_bgwriter";
  const since = await connections
    .use(container, (client) => client.query(query))
    .then(
      ({ rows }) => rows[0].since,
      () => undefined, // the server may be about to crash again
    );
  return readRecentCrashes(container, since);
}

/** In a container, only the kernel's OOM killer sends SIGKILL, to the largest process. */
const isOomKill = ({ signal }: Crash) => signal === 9;
export const isOutOfMemory = (crash: Crash) => isOomKill(crash) || crash.signal === undefined;

/** Statements that exceeded the per-process memory limit that the image sets. `log` must have Docker's timestamps. */
export function parseOutOfMemoryErrors(log: string): readonly Crash[] {
  return parseServerLog(log).flatMap(({ at, severity, message, context = "", statement }) => {
    if (!/ERROR|FATAL/.test(severity) || message !== "out of memory") return [];
    const process = /replication origin/.test(context) ? "logical replication worker" : "server process";
    return [{ at, process, ...(statement && { statement: firstLine(statement) }) }];
  });
}

/** Processes that were terminated by a signal. `log` must have Docker's timestamps. */
export function parseCrashes(log: string): readonly Crash[] {
  return parseServerLog(log).flatMap(({ at, isFromClient, severity, message, detail = "" }) => {
    const [, process, signal] = /^([^\n]+?) \(PID \d+\) was terminated by signal (\d+)/.exec(message) ?? [];
    if (isFromClient || severity !== "LOG" || process === undefined) return [];
    const statement = /^Failed process was running: (.*)/s.exec(detail)?.[1];
    return [{ at, process, signal: Number(signal), ...(statement && { statement: firstLine(statement) }) }];
  });
}

const firstLine = (text: string) => text.split("\n")[0]!;

/** Whether the container's peak memory usage is below its current limit; false if unknown. */
export async function hasMemoryHeadroom(container: Pick<Container, "exec">): Promise<boolean> {
  const result = await container.exec(["sh", "-c", memoryScript]).catch(ignoreNotRunning);
  if (result?.exitCode !== 0) return false;
  const [peak, limit] = result.stdout.trim().split(/\s+/).map(Number);
  return peak! < limit!;
}

/** Prints peak usage and limit, from cgroup v2 or else v1. */
const memoryScript = `cd /sys/fs/cgroup
cat memory.peak memory.max 2>&- || cat memory/memory.max_usage_in_bytes memory/memory.limit_in_bytes`;

/** Whether crashes repeat, and the next one is not long overdue. `now` is in milliseconds since the epoch. */
export function isCrashLoop(crashes: readonly Crash[], now: number): boolean {
  const [first, last] = [crashes[0], crashes.at(-1)];
  if (first === last) return false;
  const interval = (last!.at - first!.at) / (crashes.length - 1);
  return now - last!.at < Math.max(60_000, 2 * interval);
}
