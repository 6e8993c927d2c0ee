import { type Container, ignoreNotRunning } from "../docker/container.ts";
import type { Connections } from "../postgres/connections.ts";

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
  const line = /^(\S+Z) (?:\S+ \S+ \S+ )?\[(\d+)\] .{0,300}?(ERROR|FATAL|DETAIL|CONTEXT|STATEMENT): {2}(.*)$/;
  const lines = log.split("\n").flatMap((text) => {
    const [, at = "", pid = "", kind = "", message = ""] = line.exec(text) ?? [];
    return pid ? [{ at, pid, kind, message }] : [];
  });
  return lines.flatMap(({ at, pid, kind, message }, index) => {
    if (!/ERROR|FATAL/.test(kind) || message !== "out of memory") return [];
    // The error's details follow under the same pid, possibly interleaved with lines of other processes.
    const following = lines.slice(index + 1, index + 50).filter((each) => each.pid === pid);
    const end = following.findIndex((each) => /ERROR|FATAL/.test(each.kind));
    const details = end === -1 ? following : following.slice(0, end);
    const statement = details.find((each) => each.kind === "STATEMENT")?.message;
    const isApplyWorker = details.some((each) => each.kind === "CONTEXT" && /replication origin/.test(each.message));
    const process = isApplyWorker ? "logical replication worker" : "server process";
    return [{ at: Date.parse(at), process, ...(statement && { statement }) }];
  });
}

/** Processes that were terminated by a signal. `log` must have Docker's timestamps. */
export function parseCrashes(log: string): readonly Crash[] {
  const pattern =
    /(\d{4}-[\d-]+T[\d:.]+Z) [^\n]*LOG: {2}([^\n]+?) \(PID \d+\) was terminated by signal (\d+)[^\n]*(?:\n[^\n]*DETAIL: {2}Failed process was running: ([^\n]*))?/g;
  return [...log.matchAll(pattern)].map(([, at, process, signal, statement]) => ({
    at: Date.parse(at!),
    process: process!,
    signal: Number(signal),
    ...(statement && { statement }),
  }));
}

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
