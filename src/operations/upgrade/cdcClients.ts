import { type Pair, slotPrefix } from "../../features/upgrade/sides.ts";
import { markLsn } from "../../features/upgrade/stream.ts";
import type { Server } from "../../postgres/server.ts";
import { subscriberSlotPrefix, waitForCatchUp } from "../../replication/subscription.ts";
import { formatBytes } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";

/** A logical replication slot that belongs to a CDC client. */
export interface CdcSlot {
  readonly name: string;
  readonly plugin: string;
  readonly database: string;
  readonly failover: boolean;
  readonly twoPhase: boolean;
  readonly active: boolean;
}

export const readCdcSlots = (server: Server): Promise<readonly CdcSlot[]> =>
  server.rows(`select slot_name as name, plugin, database, failover, two_phase as "twoPhase", active from pg_replication_slots
    where slot_type = 'logical' and not temporary and slot_name !~ '^(${slotPrefix}|${subscriberSlotPrefix}|pg_\\d+_sync_)' order by 1`);

/** Throws a UserError if a CDC client is disconnected, because the unread changes in its slot would be lost. */
export async function refuseInactiveSlots({ from }: Pair): Promise<void> {
  const inactive = (await readCdcSlots(from)).filter(({ active }) => !active).map(({ name }) => name);
  if (inactive.length === 0) return;
  throw new UserError(`No CDC client is connected to slot ${inactive.join(", ")}, so the cutover would lose the unread changes. Nothing was changed.
Start the client and repeat the command. To skip the unread changes instead, add --allow-data-loss`);
}

/** How much WAL clients may write between the creation of the target's slots and the pause. */
const headStartBytes = 256 * 2 ** 20;

/** Debezium confirms once a minute, and then only the position that it had reached before. */
const confirmTimeoutMs = 180_000;

const readWalPosition = async (server: Server) =>
  (await server.values<number>("select (pg_current_wal_lsn() - '0/0')::float8"))[0]!;

/**
 * Creates each CDC client's slot on the target, and waits until the client has confirmed all earlier changes. So the client misses nothing,
 * but may receive the last changes twice. Returns the step to run while writes are paused, which lists the slots with such duplicates.
 */
export async function prepareCdcSlots(
  pair: Pair,
  update: (detail: string) => void,
): Promise<(endLsn: string) => Promise<readonly string[]>> {
  const { from, to } = pair;
  const slots = await readCdcSlots(from);
  if (slots.length === 0) return async () => [];
  const start = await advanceTargetWal(pair, update);
  for (const { name, plugin, database, twoPhase, failover } of slots)
    await to.rows("select pg_create_logical_replication_slot($1, $2, false, $3, $4)", database, [
      name,
      plugin,
      twoPhase,
      failover,
    ]);
  for (const { name, database } of slots.filter(({ active }) => active)) {
    const advice = async () =>
      "The slot's CDC client must confirm the changes it has read before the cutover (docs/how-to/applications.md). Nothing was changed.";
    await waitForCatchUp(await from.client(database), name, advice, confirmTimeoutMs, () =>
      update(`waiting for the CDC client of slot ${name} to confirm`),
    );
  }
  return async (endLsn) => {
    if ((await readWalPosition(from)) > start)
      throw new UserError(
        `More than ${formatBytes(headStartBytes)} of WAL were written while waiting for CDC clients to confirm. Try again under less load.`,
      );
    const drained = await from.values(
      "select slot_name from pg_replication_slots where confirmed_flush_lsn >= $1",
      "postgres",
      [endLsn],
    );
    const targetLsn = await markLsn(to);
    for (const { name, database } of slots.filter(({ name }) => drained.includes(name)))
      await to.rows("select pg_replication_slot_advance($1, $2)", database, [name, targetLsn]);
    return slots.filter(({ name, active }) => active && !drained.includes(name)).map(({ name }) => name);
  };
}

/**
 * Advances the target's WAL beyond the source's, and returns the position reached. A CDC client resumes from its last LSN, and PostgreSQL
 * skips all earlier changes, even if that LSN came from another server. The image's initdb wrapper gives new nodes a first head start.
 */
function advanceTargetWal({ from, to }: Pair, update: (detail: string) => void): Promise<number> {
  let smallestGap = Number.POSITIVE_INFINITY;
  const step = async () => {
    const reached = await readWalPosition(to);
    const gap = (await readWalPosition(from)) + headStartBytes - reached;
    if (gap <= 0) return reached;
    smallestGap = Math.min(smallestGap, gap);
    update(`${formatBytes(gap)} of WAL to skip for CDC clients`);
    // Switch WAL files no faster than the standbys and the WAL archive keep up.
    await to.rows(`select pg_logical_emit_message(true, 'postgres-cluster', ''), pg_switch_wal()
      where (select count(*) from pg_ls_archive_statusdir() where name like '%.ready') < 32
        and not exists (select from pg_stat_replication where pg_current_wal_lsn() - flush_lsn > ${headStartBytes})`);
    return undefined;
  };
  const onTimeout = () =>
    new UserError(
      `The WAL of ${to.node} could not be advanced beyond that of ${from.node}, which CDC clients require. Nothing was changed.`,
    );
  return until(step, { timeout: 120_000, interval: 10, progress: () => smallestGap, onTimeout });
}
