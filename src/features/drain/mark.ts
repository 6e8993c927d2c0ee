import { containerOf, findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { RecordConflict, writeHostRecord } from "../../docker/hostRecord.ts";
import { Shell } from "../../docker/shell.ts";
import { findHost, isMultiHost } from "../../model/addresses.ts";
import { type ClusterPlan, containersWithRole } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { UserError } from "../../util/userError.ts";

/** The drained hosts. Each database host has a copy beside its config files, where the containers read it: see ADR 0097. */
export interface DrainMark {
  /** The copy with the highest revision counts. */
  readonly revision: number;
  readonly hosts: readonly DrainedHost[];
}

export interface DrainedHost {
  readonly name: string;
  readonly address: string;
  /** In milliseconds since the epoch. */
  readonly since: number;
  readonly containers: readonly string[];
}

export const drainMarkFile = "drained.json";
const file = `${paths.config}/${drainMarkFile}`;
const noMark: DrainMark = { revision: 0, hosts: [] };

async function readCopy(plan: ClusterPlan, arbiter: string): Promise<DrainMark | undefined> {
  const read = Shell.in(containerOf(plan, arbiter)).run(`[ ! -e ${file} ] || cat ${file}`);
  const result = await read.catch(ignoreNotRunning);
  if (result?.exitCode !== 0) return undefined;
  return result.stdout ? JSON.parse(result.stdout) : noMark;
}

/**
 * Waits only for a majority of the hosts, or until all that are not drained have answered. Leaves out a host that was removed or
 * replaced. If no arbiter answers, no host counts as drained: the cluster is down then, `status` checks every host, and `up` needs
 * them all.
 */
export async function readDrainMark(plan: ClusterPlan): Promise<DrainMark> {
  if (!isMultiHost(plan)) return noMark;
  const arbiters = containersWithRole(plan, "arbiter");
  const { promise: enough, resolve } = Promise.withResolvers<void>();
  const revisions = new Map<string, number>();
  let newest = noMark;
  const reads = arbiters.map(async ({ name }) => {
    const copy = await readCopy(plan, name);
    if (!copy) return;
    revisions.set(name, copy.revision);
    if (copy.revision > newest.revision) newest = copy;
    // A host that lacks the mark of the others is new. Like one that does not answer, it cannot rule out a later revision.
    const hasAnswered = (each: string) => revisions.has(each) && (revisions.get(each)! > 0 || newest === noMark);
    const pending = arbiters.filter((each) => !hasAnswered(each.name));
    if (2 * pending.length < arbiters.length || pending.every(({ host }) => findHost(newest.hosts, host))) resolve();
  });
  await Promise.race([enough, Promise.all(reads)]);
  return {
    ...newest,
    hosts: newest.hosts.filter(({ name, address }) => findHost(plan.hosts, name)?.address === address),
  };
}

/** Replaces `previous` on all reachable hosts. Of two commands that have read the same mark, one fails at the first host. */
export async function writeDrainMark(
  plan: ClusterPlan,
  previous: DrainMark,
  hosts: readonly DrainedHost[],
): Promise<void> {
  const mark: DrainMark = { revision: previous.revision + 1, hosts };
  await writeHostRecord(plan, { file, volume: plan.configVolume }, JSON.stringify(mark), mark.revision).catch(
    (error) => {
      if (!(error instanceof RecordConflict)) throw error;
      throw new UserError("Another `drain` or `undrain` has run meanwhile. Run this command again.");
    },
  );
}

/** For `up`: updates the copies on hosts that are new or were down, and drops the hosts that are no longer declared. */
export async function reconcileDrainMark(plan: ClusterPlan): Promise<void> {
  const mark = await readDrainMark(plan);
  if (mark.revision === 0) return;
  const unreachable = await findUnreachableHosts(plan);
  const arbiters = containersWithRole(plan, "arbiter").filter(({ host }) => !unreachable.has(host));
  const copies = await Promise.all(arbiters.map(({ name }) => readCopy(plan, name)));
  if (copies.some((copy) => copy && JSON.stringify(copy) !== JSON.stringify(mark)))
    await writeDrainMark(plan, mark, mark.hosts);
}
