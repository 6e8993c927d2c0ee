import { etcdctl } from "../../cluster/etcdMembers.ts";
import { awaitSyncedSlots } from "../../cluster/nodes/syncedSlots.ts";
import { readUpgradeState } from "../../cluster/upgradeState.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ensureRestoreTest } from "../../features/backups/temporaryCopy.ts";
import {
  findPairs,
  linksOf,
  nameOf,
  openClientTools,
  type Pair,
  slotFor,
  upgradeCommand,
} from "../../features/upgrade/sides.ts";
import { heldLock } from "../../lock/lockCluster.ts";
import { type ClusterPlan, containersWithRole } from "../../model/clusterPlan.ts";
import { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import type { Progress } from "../../util/progress.ts";
import { interruptibly } from "../../util/signals.ts";
import { UserError } from "../../util/userError.ts";
import { refuseInactiveSlots } from "./cdcClients.ts";
import { type CutoverResult, prepareCutover, reconcileReplication, type VerifiedLink } from "./cutover.ts";
import { findObstacles } from "./obstacles.ts";
import { dropStaleCopies, findDifference, replicateDatabases } from "./replicate.ts";
import { refuseUnsyncedSubscribers } from "./subscribers.ts";

/** Runs `work` on the current primaries of both versions, under a lock that excludes other runs and ends with the sessions. */
export async function withPairs<T>(plan: ClusterPlan, work: (pairs: readonly Pair[]) => Promise<T>): Promise<T> {
  await using resources = new AsyncDisposableStack();
  const pairs = await findPairs(plan, resources);
  const { from, to } = pairs.at(-1)!;
  for (const side of [from, to]) await side.lock();
  return await work(pairs);
}

/** Deletes the etcd keys of the new nodes' scopes before those nodes start: an earlier attempt may have used the same scope names. */
export async function clearPatroniState(plan: ClusterPlan): Promise<void> {
  const scopes = plan.scopes.filter(({ replicatesFrom }) => replicatesFrom);
  const arbiter = containerOf(plan, containersWithRole(plan, "arbiter")[0]!.name);
  for (const { name } of scopes) await arbiter.run([...etcdctl, "del", "--prefix", `/service/${name}/`]);
}

/** Returns once every database is replicating, in a way that survives a failover, and a backup of the target has passed a restore test. */
export async function startReplication(pairs: readonly Pair[], progress: Progress): Promise<void> {
  await refuseObstacles(pairs);
  await reconcileReplication(pairs);
  for (const pair of pairs) await replicateDatabases(pair, progress);
  await runRestoreTests(pairs, progress);
  await awaitSlotsOnStandbys(pairs, progress);
}

/** Verifies that both sides are identical, and then cuts over. */
export async function verifyAndCutOver(
  pairs: readonly Pair[],
  allowDataLoss: boolean,
  progress: Progress,
): Promise<CutoverResult> {
  await refuseObstacles(pairs);
  await refuseUnsyncedSubscribers(pairs);
  if (!allowDataLoss) for (const pair of pairs) await refuseInactiveSlots(pair);
  await reconcileReplication(pairs);
  const lock = heldLock(pairs[0]!.from.plan.stack);
  await lock?.beginCopy(); // the restore test and the comparison read all rows
  await runRestoreTests(pairs, progress);
  await using resources = new AsyncDisposableStack();
  const verified: VerifiedLink[] = [];
  for (const pair of pairs) {
    await dropStaleCopies(pair);
    for (const link of await linksOf(pair)) {
      const tools = resources.use(await openClientTools(link));
      const difference = await findDifference(link, tools, progress);
      if (difference)
        throw new UserError(
          `${nameOf(link)}: ${difference}\nTo copy this database again, without downtime: ${recopyCommand(pair)}`,
        );
      verified.push({ ...link, tools });
    }
  }
  await lock?.endCopy();
  // Ctrl-C must not leave clients waiting: once writes are paused, the cutover runs to its end.
  return await interruptibly(await prepareCutover(pairs, verified, progress));
}

const recopyCommand = ({ to }: Pair) => `${upgradeCommand(to.plan.stack)} --to ${to.version}`;

async function refuseObstacles(pairs: readonly Pair[]): Promise<void> {
  const obstacles = (await Promise.all(pairs.map(({ from }) => findObstacles(from)))).flat();
  if (obstacles.length > 0) throw new UserError(["The upgrade is blocked by:", ...obstacles].join("\n  "));
}

async function runRestoreTests(pairs: readonly Pair[], progress: Progress): Promise<void> {
  for (const { to } of pairs) {
    const { copied = 0 } = await readUpgradeState(await to.client());
    await progress.step(`Running a restore test for ${to.scope.nodes.join(", ")}`, (update) =>
      ensureRestoreTest(to.plan, to.scope, Number(copied), update),
    );
  }
}

/** Waits until the source's standbys have synchronized the upgrade's slots. Without them, a failover ends replication. */
export async function awaitSlotsOnStandbys(pairs: readonly Pair[], progress: Progress): Promise<void> {
  await using connections = new Connections();
  for (const { from } of pairs) {
    const { plan, scope, node } = from;
    const standbys = scope.nodes.filter((each) => each !== node);
    const slots = (await from.databases()).map(slotFor);
    // A standby can only synchronize a slot that has advanced far enough, and a snapshot record lets the slot advance.
    const logSnapshot = async () => void (await from.rows("select pg_log_standby_snapshot()"));
    const missing = await progress.step(`Waiting for standbys to synchronize the slots of ${node}`, () =>
      awaitSyncedSlots(slots, new Patroni(plan, scope), standbys, connections, 90_000, logSnapshot),
    );
    if (missing)
      progress.note(`Slot ${missing} is not synchronized yet: after a failover, its database would be copied again.`);
  }
}
