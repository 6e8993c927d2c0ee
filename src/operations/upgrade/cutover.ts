import { isDeepStrictEqual } from "node:util";
import { openToClients, readUpgradeState, setUpgradeState } from "../../cluster/upgradeState.ts";
import { schema, updateDdlCapture } from "../../features/upgrade/publish.ts";
import { type Link, nameOf, type Pair, type Side, slotFor } from "../../features/upgrade/sides.ts";
import { catchUp, isSubscribed, markLsn, readLagBytes, subscribe, unsubscribe } from "../../features/upgrade/stream.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { addEqualityOperators } from "../../replication/equality.ts";
import { dropSlot, recreateSlot } from "../../replication/subscription.ts";
import type { Progress } from "../../util/progress.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { prepareCdcSlots } from "./cdcClients.ts";
import { awaitLongTransactions, awaitReportedRole, disconnectClients, holdClients } from "./clients.ts";
import { analyze } from "./copy.ts";
import { syncGlobalObjects } from "./globalObjects.ts";
import { readDdlFailures } from "./replicate.ts";
import { routeSubscribers, slotsOfSubscribers, switchSubscribers } from "./subscribers.ts";
import { deleteCronJobs, restartCronLauncher, syncUnreplicatedData } from "./unreplicatedData.ts";

// Invariant: no target is opened to clients before every source is closed and fully replicated. So a run that finds one target open must
// open the others, and a run that finds none open may reopen the sources.

/** A database that has just been verified to be identical on both sides. */
export interface VerifiedLink extends Link {
  readonly tools: ClientTools;
}

export interface CutoverResult {
  readonly pauseMs: number;
  /** Slots whose CDC clients may receive the last changes twice. */
  readonly slotsWithDuplicates: readonly string[];
}

/** Maps in parallel like Promise.all, but rejects only after all work has ended. */
async function inParallel<T, R>(items: readonly T[], work: (item: T, index: number) => Promise<R>): Promise<R[]> {
  const running = items.map(work);
  await Promise.allSettled(running);
  return Promise.all(running);
}

/**
 * Does the part of a cutover that needs no downtime. Returns the function that pauses writes and moves all databases to the target at once.
 * `reopenOneSide` must run afterwards, whether either part succeeds or fails.
 */
export async function prepareCutover(
  pairs: readonly Pair[],
  links: readonly VerifiedLink[],
  progress: Progress,
): Promise<() => Promise<CutoverResult>> {
  const publisher = pairs.at(-1)!;
  const [finalSyncs, slotHandovers] = await progress.step("Preparing the cutover", async (update) => {
    await inParallel(pairs, ({ from, to }) => syncGlobalObjects(from, to, "rollback"));
    const finalSyncs = await inParallel(links, (link) => syncUnreplicatedData(link, link.tools));
    // Autovacuum never analyzes an index or a partitioned table that was created since the copy, and other tables only after a delay.
    update("updating planner statistics");
    for (const { tools } of links) await analyze(tools, "target");
    const slotHandovers = await inParallel(pairs, (pair) => prepareCdcSlots(pair, update));
    const reserveSlot = async (to: Side, database: string, slot: string) =>
      recreateSlot(await to.watched(database, to.node, progress.note), slot);
    for (const { to, database } of links) await reserveSlot(to, database, slotFor(database));
    for (const slot of slotsOfSubscribers(pairs, "to"))
      await reserveSlot(publisher.to, publisher.to.plan.database, slot);
    await routeSubscribers(pairs, "direct");
    await awaitLowLag(pairs, links, update);
    return [finalSyncs, slotHandovers] as const;
  });
  const handOver = async () => {
    await inParallel(pairs, ({ from }) => holdClients(from));
    const start = performance.now();
    await inParallel(pairs, ({ from }) => disconnectClients(from));
    await drain(publisher.from, slotsOfSubscribers(pairs, "from"));
    const endLsns = await inParallel(pairs, ({ from }) => drainAll(from, links));
    await inParallel(pairs, ({ from, to }) => syncGlobalObjects(from, to, "commit"));
    await inParallel(finalSyncs, (sync) => sync());
    const duplicates = await inParallel(slotHandovers, (finish, index) => finish(endLsns[index]!));
    await inParallel(pairs, async ({ to }) => setUpgradeState(await to.client(), "since", await markLsn(to)));
    return { start, duplicates };
  };
  return async () => {
    progress.note("Cutover: pausing writes …");
    const { start, duplicates } = await handOver().catch(async (error) => {
      // Reopen the source at once, even if the target is down. If that fails, `reopenOneSide` finds the new primary.
      await Promise.allSettled(pairs.map(async ({ from }) => openToClients(await from.client())));
      throw error;
    });
    for (const { to } of pairs) await openToClients(await to.client());
    await inParallel(pairs, ({ to }) => awaitReportedRole(to, "primary"));
    return { pauseMs: Math.round(performance.now() - start), slotsWithDuplicates: duplicates.flat() };
  };
}

/** The cutover starts only when replication catches up this fast, because the remaining lag adds to the pause. */
const maxCatchUpMs = 300;

async function awaitLowLag(
  pairs: readonly Pair[],
  links: readonly Link[],
  update: (detail: string) => void,
): Promise<void> {
  const isLagLow = async () => {
    await inParallel(pairs, ({ from }) => awaitLongTransactions(from, update));
    const start = performance.now();
    await drain(pairs.at(-1)!.from, slotsOfSubscribers(pairs, "from"), 120_000);
    for (const link of links) await catchUp(link, update);
    return performance.now() - start < maxCatchUpMs + 20 * links.length || undefined;
  };
  const tooFast =
    "Clients write faster than replication catches up, so the cutover would pause writes for too long. Try again under less load.";
  await until(isLagLow, { timeout: 120_000, onTimeout: () => new UserError(tooFast) });
}

/** Waits until the subscribers of these slots have applied everything that is committed. Returns the LSN that they have reached. */
async function drain(from: Side, slots: readonly string[], timeout = 5000): Promise<string> {
  const endLsn = await markLsn(from);
  for (const slot of slots) {
    const onTimeout = () =>
      new UserError(`Replication through slot ${slot} did not catch up within ${timeout / 1000} s.`);
    await until(async () => (await readLagBytes(from, slot, endLsn)) === 0 || undefined, {
      timeout,
      interval: 5,
      onTimeout,
    });
  }
  return endLsn;
}

/** Drains the slots of all databases of `from`. Throws a UserError if a change since the comparison was not replicated. */
async function drainAll(from: Side, allLinks: readonly Link[]): Promise<string> {
  const links = allLinks.filter((link) => link.from === from);
  const databases = links.map(({ database }) => database);
  if (!isDeepStrictEqual(await from.databases(), databases))
    throw new UserError("A database was created or dropped during the cutover.");
  const endLsn = await drain(from, databases.map(slotFor));
  await inParallel(links, async (link) => {
    const [failure] = await readDdlFailures(link);
    if (failure) throw new UserError(`A schema change in ${nameOf(link)} was not replicated: ${failure.what}`);
  });
  return endLsn;
}

/** Opens exactly one side to clients, wherever a cutover has stopped. Returns true if that side is the target. */
export async function reopenOneSide(pairs: readonly Pair[]): Promise<boolean> {
  const clientAccessOf = async (side: Side) => (await readUpgradeState(await side.client())).entrance;
  const hasCutOver = (await inParallel(pairs, ({ to }) => clientAccessOf(to))).includes("open");
  if (hasCutOver && (await inParallel(pairs, ({ from }) => clientAccessOf(from))).some((access) => access !== "closed"))
    throw new UserError(
      "Split brain: nodes of both PostgreSQL versions accept clients, because one side was reverted to an earlier state. Stop the containers of that side.",
    );
  for (const { from, to } of pairs) await openToClients(await (hasCutOver ? to : from).client());
  return hasCutOver;
}

/**
 * Brings the target, which serves no clients, into its replicating role. After a cutover (`since` is set), this starts reverse replication.
 * Also removes from the target what only the serving side may have: pg_cron jobs and logical slots. Idempotent.
 */
export async function reconcileReplication(pairs: readonly Pair[]): Promise<void> {
  for (const pair of pairs.toReversed()) {
    const { from, to } = pair;
    for (const side of [to, from]) await updateDdlCapture(side);
    const { since } = await readUpgradeState(await from.client());
    if (since) await restartCronLauncher(from);
    if (since && pair === pairs.at(-1)) await switchSubscribers(pairs, since);
    for (const database of await to.databases()) {
      if (since) await unsubscribe({ from: to, to: from, database });
      if (await isSubscribed(to, database)) {
        await to.rows(`select ${schema}.let_owners_write()`, database);
        await addEqualityOperators(await to.client(database));
      } else if (since) await subscribe({ from, to, database }, since);
      await deleteCronJobs(to, database);
    }
    const slots = await to.values("select slot_name from pg_replication_slots where slot_type = 'logical'");
    if (slots.length > 0) await dropSlot(await to.client(), ...slots);
    for (const side of [to, from]) await setUpgradeState(await side.client(), "since");
  }
  await routeSubscribers(pairs, "proxy");
}
