import type { Client } from "pg";
import { untilOrTimeout } from "../../util/until.ts";

/**
 * Disconnects the standbys that accept no WAL for two seconds, except the `candidates` for promotion. A primary cannot begin its
 * shutdown checkpoint while a WAL sender's socket is full, so writes would be down until wal_sender_timeout.
 */
export async function disconnectStalledStandbys(
  primary: Client,
  candidates: readonly string[],
  say: (line: string) => void,
): Promise<void> {
  const readBehind = async () => {
    const query = `select pid, application_name as name, sent_lsn from pg_stat_replication
      where usename = 'replicator' and application_name <> all($1) and sent_lsn < pg_current_wal_flush_lsn()`;
    return (await primary.query<{ pid: number; name: string; sent_lsn: string }>(query, [candidates])).rows;
  };
  let stalled = await readBehind();
  const haveAllAdvanced = async () => {
    const behind = await readBehind();
    stalled = stalled.filter((old) => behind.some(({ pid, sent_lsn }) => pid === old.pid && sent_lsn === old.sent_lsn));
    return stalled.length === 0 || undefined;
  };
  await untilOrTimeout(haveAllAdvanced, { timeout: 2_000, interval: 100 });
  // After the first signal, the sender may block while it sends the error message.
  for (const { pid, name } of stalled) {
    await primary.query("select pg_terminate_backend($1, 500) or pg_terminate_backend($1, 2000)", [pid]);
    say(`${name} accepts no WAL, and was disconnected; that standby reconnects by itself`);
  }
}
