import { setTimeout as delay } from "node:timers/promises";
import type { Container } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import { withConnection } from "../postgres/connections.ts";
import { commandName } from "../util/commandLine.ts";
import { say } from "../util/progress.ts";
import { formatBytes, formatSpan } from "../util/units.ts";
import { UserError } from "../util/userError.ts";

/**
 * The receiver of WAL for which a bulk load has to wait, if any: one that has used a quarter of its limit, well before any alert. Clients'
 * commits queue behind the load's WAL, so the fastest synchronous standby must be closer. A standby that is down cannot catch up.
 */
const backlogQuery = `with standbys as (
    select application_name as name, sync_state, pg_current_wal_lsn() - flush_lsn as bytes, flush_lsn::text as position
      from pg_stat_replication where usename = 'replicator' and flush_lsn is not null)
  select name, bytes::float8, position from (
      select name, bytes, position, nullif(pg_size_bytes(current_setting('max_slot_wal_keep_size')), -1) / 4 as allowed from standbys
      union all (select name, bytes, position, 2 ^ 27 from standbys where sync_state in ('sync', 'quorum') order by bytes limit 1)
      union all select 'WAL archiving', count(*) * 2 ^ 24, min(name), current_setting('postgres_cluster.archive_queue_max', true)::int8 / 4
        from pg_ls_archive_statusdir() where name ~ '^.{24}.ready') receivers
   where bytes > allowed order by name limit 1`;

interface Backlog {
  readonly name: string;
  readonly bytes: number;
  readonly position: string;
}

const pollIntervalMs = 200;
/** Long enough to repair a receiver, since giving up discards the load. */
const stallTimeoutMs = 60 * 60_000;

/**
 * Runs `work`, and suspends the pg_restore processes in `loader` while a standby of `primary` or its WAL archiving falls behind. A
 * statement that the server has received, such as an index build, still runs to its end. `work` calls its argument before each such
 * statement that it sends itself.
 */
export async function withThrottle<T>(
  primary: Container,
  loader: Container,
  work: (awaitReceivers: () => Promise<void>) => Promise<T>,
): Promise<T> {
  const signal = (name: string) => Shell.in(loader).run(`pkill -${name} -x pg_restore`);
  let isRunning = true;
  let state: "loading" | "paused" | "failed" = "loading";
  const awaitReceivers = async () => {
    while (isRunning && state === "paused") await delay(pollIntervalMs);
    if (state === "failed") throw new UserError("The load was stopped.");
  };
  const result = work(awaitReceivers).finally(() => {
    isRunning = false;
  });
  const throttling = withConnection(primary, async (client) => {
    const watch = watchBacklog();
    for (; isRunning; await delay(pollIntervalMs)) {
      const [backlog] = (await client.query<Backlog>(backlogQuery)).rows;
      // Repeated, because each step of the load starts new processes.
      if (backlog || state === "paused") await signal(backlog ? "STOP" : "CONT");
      state = backlog ? "paused" : "loading";
      watch(backlog);
    }
  }).catch(async (error) => {
    state = "failed";
    if (!isRunning) return;
    await signal("KILL");
    throw new UserError(`The load into ${primary.name} was stopped: ${error.message}`);
  });
  await Promise.allSettled([result, throttling]);
  await throttling;
  return result;
}

/** Returns a function that reports a backlog once a minute, and throws if its receiver does not advance. */
function watchBacklog(): (backlog: Backlog | undefined) => void {
  let reportedAt = Number.NEGATIVE_INFINITY;
  let advancedAt = 0;
  let position: string | undefined;
  return (backlog) => {
    const now = performance.now();
    if (backlog?.position !== position) advancedAt = now;
    position = backlog?.position;
    if (!backlog || now - reportedAt < 60_000) return;
    reportedAt = now;
    const stalledMs = now - advancedAt;
    const stall = `${backlog.name} has not advanced for ${formatSpan(stalledMs)}. \`${commandName("status")}\` shows the cause.`;
    if (stalledMs > stallTimeoutMs) throw new UserError(stall);
    say(
      stalledMs > 30_000
        ? `Paused: ${stall}`
        : `Slowing down: ${backlog.name} is ${formatBytes(backlog.bytes)} behind.`,
    );
  };
}
