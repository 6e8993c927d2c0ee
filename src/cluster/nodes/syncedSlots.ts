import type { Client } from "pg";
import type { Container } from "../../docker/container.ts";
import type { Connections } from "../../postgres/connections.ts";
import { type Patroni, requestPatroni } from "../../postgres/patroni.ts";
import { until, untilOrTimeout } from "../../util/until.ts";
import { Unreadable } from "../../util/userError.ts";

/** For standbys to synchronise existing slots, which clients are reading from. */
const slotSyncTimeoutMs = 90_000;

/**
 * Waits until the switchover candidates have synchronised the primary's failover slots; a slot's client would otherwise
 * miss changes. Returns the slots that are still missing, or an empty string.
 */
export async function awaitSlotsForSwitchover(
  patroni: Patroni,
  primary: string,
  candidates: readonly string[],
  connections: Connections,
  say: (line: string) => void,
): Promise<string> {
  const onPrimary = <T>(work: (client: Client) => Promise<T>) => connections.use(patroni.container(primary), work);
  const wanted = await onPrimary((client) => readFailoverSlots(client, "true"));
  let reported = false;
  const unsynced = await awaitSyncedSlots(
    wanted,
    patroni,
    candidates,
    connections,
    slotSyncTimeoutMs,
    async (missing) => {
      if (!reported) say(`waiting for copies of replication slots: ${missing}`);
      reported = true;
      // Without a new snapshot record, clients cannot advance their slots to a position that a standby can synchronise.
      await onPrimary((client) => client.query("select pg_log_standby_snapshot()"));
    },
  );
  if (unsynced !== "" || wanted.length === 0) return unsynced;
  // That wait skips a standby that does not answer, which Patroni might still promote.
  const perNode = candidates.map(async (node) => {
    const copied = await connections.useIfUp(patroni.container(node), (client) => readFailoverSlots(client, "synced"));
    if (copied) return wanted.filter((name) => !copied.includes(name)).map((name) => `${name} on ${node}`);
    throw new Unreadable(
      `Cannot check whether ${node} has copies of the replication slots: it does not accept connections.`,
      "choose another standby with --to, or repair this one first",
    );
  });
  return (await Promise.all(perNode)).flat().join(", ");
}

/** The names of the logical slots that are meant to survive a failover. */
async function readFailoverSlots(client: Client, condition: string): Promise<readonly string[]> {
  const { rows } = await client.query<{ name: string }>(
    `select slot_name as name from pg_replication_slots
     where slot_type = 'logical' and failover and not temporary and wal_status <> 'lost' and ${condition}`,
  );
  return rows.map(({ name }) => name);
}

/**
 * Waits up to `timeoutMs` until the standbys have synchronised the `wanted` slots, and calls `onMissing` after each
 * poll that finds some missing. Returns the slots that are still missing, or an empty string.
 */
export async function awaitSyncedSlots(
  wanted: readonly string[],
  patroni: Patroni,
  standbys: readonly string[],
  connections: Connections,
  timeoutMs: number,
  onMissing: (missing: string) => Promise<void>,
): Promise<string> {
  const deadline = performance.now() + timeoutMs;
  const missingOn = (node: string) =>
    connections.useIfUp(patroni.container(node), async (client) => {
      const copied = await readFailoverSlots(client, "synced");
      const missing = wanted.filter((name) => !copied.includes(name));
      // A reload wakes the slot sync worker, which may otherwise sleep for half a minute.
      if (missing.length > 0) await client.query("select pg_reload_conf()");
      return missing.map((name) => `${name} on ${node}`);
    });
  const poll = async () => {
    const perNode = await Promise.all(standbys.map(missingOn));
    const missing = perNode.flatMap((each) => each ?? []).join(", ");
    if (missing === "" || performance.now() > deadline) return missing;
    await onMissing(missing);
    return undefined;
  };
  const onTimeout = () => new Error(`timed out while checking the copies of replication slots ${wanted.join(", ")}`);
  return until(poll, { timeout: 2 * timeoutMs, interval: 500, onTimeout });
}

/**
 * For a rolling update: waits until a standby has a copy of every failover slot of its primary. Returns the slots that
 * are still missing at the timeout, or why that is unknown; an empty string if none is missing.
 */
export async function awaitSlotsOnStandby(standby: Container, say: (line: string) => void): Promise<string> {
  let missing = "";
  const poll = async () => {
    const answer = await requestPatroni(standby, "GET", "/missing_slots");
    const { slots, error = "Patroni is not responding" }: { slots?: string[]; error?: string } =
      answer?.status === 200 ? JSON.parse(answer.body) : {};
    const current = slots ? slots.join(", ") : `unknown: ${error}`;
    if (slots?.length && current !== missing) say(`waiting for copies of replication slots: ${current}`);
    missing = current;
    return missing === "" || undefined;
  };
  await untilOrTimeout(poll, { timeout: slotSyncTimeoutMs, interval: 500 });
  return missing;
}
