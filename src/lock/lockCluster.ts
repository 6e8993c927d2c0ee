import { describeError } from "../docker/describeError.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { killTree } from "../util/processes.ts";
import { say } from "../util/progress.ts";
import { ClusterLock, lockId, lockVariable } from "./clusterLock.ts";
import { describeHolder } from "./leases.ts";

type Cluster = Pick<ClusterSpec, "stack" | "hosts">;

/** The locks of this command, by stack. */
const held = new Map<string, ClusterLock>();

/** Undefined if this process does not hold the stack's lock. */
export const heldLock = (stack: string): ClusterLock | undefined => held.get(stack);

/**
 * Takes the lock that every command needs before its first change of a cluster, until the result is disposed of. Throws a
 * UserError that names the holder. Does nothing if this command has the lock already, as when `rotate` runs `up`.
 */
export async function lockCluster(
  cluster: Cluster,
  command: string,
  { excludesCopies = false } = {},
): Promise<AsyncDisposable | undefined> {
  if (held.has(cluster.stack)) return undefined;
  const lock = await ClusterLock.of(cluster, { command, excludesCopies, say, onLapse: exitWithChildren });
  await lock.acquire();
  process.env[lockVariable] = lockId;
  held.set(cluster.stack, lock);
  return {
    async [Symbol.asyncDispose]() {
      held.delete(cluster.stack);
      await lock[Symbol.asyncDispose]();
    },
  };
}

/** For `failover`: keeps later commands out, but waits neither for the holder nor for the hosts. */
export function lockWithoutWaiting(cluster: Cluster, command: string): AsyncDisposable {
  const warn = (error: unknown) => void say(`Warning: ${describeError(error)}`);
  const locking = ClusterLock.of(cluster, { command, say, onLapse: () => {} }).then(async (lock) => {
    const other = await lock.announce().catch(warn);
    if (other) say(`Warning: ${describeHolder(other)}, is changing ${cluster.stack} too.`);
    return lock;
  }, warn);
  return { [Symbol.asyncDispose]: async () => (await locking)?.[Symbol.asyncDispose]() };
}

function exitWithChildren(message: string): never {
  killTree(process.pid);
  say(message);
  process.exit(1);
}
