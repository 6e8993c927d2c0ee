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
  if (candidates.length === 0) return; // Patroni has not listed its members, so any standby may be promoted
  // sent_lsn would advance until the sockets' buffers are full, which can be during the shutdown. pg_basebackup has no replay_lsn.
  const readBehind = async () => {
    const query = `select pid, application_name as name, write_lsn from pg_stat_replication
      where usename = 'replicator' and application_name <> all($1)
        and replay_lsn is not null and write_lsn < pg_current_wal_flush_lsn()`;
    return (await primary.query<{ pid: number; name: string; write_lsn: string }>(query, [candidates])).rows;
  };
  let stalled = await readBehind();
  const haveAllAdvanced = async () => {
    const behind = await readBehind();
    stalled = stalled.filter((old) =>
      behind.some(({ pid, write_lsn }) => pid === old.pid && write_lsn === old.write_lsn),
    );
    return stalled.length === 0 || undefined;
  };
  await untilOrTimeout(haveAllAdvanced, { timeout: 2_000, interval: 100 });
  // After the first signal, the sender may block while it sends the error message.
  for (const { pid, name } of stalled) {
    await primary.query("select pg_terminate_backend($1, 500) or pg_terminate_backend($1, 2000)", [pid]);
    say(`${name} accepts no WAL, and was disconnected; that standby reconnects by itself`);
  }
}
