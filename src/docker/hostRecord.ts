import { dirname } from "node:path/posix";
import { type ClusterPlan, containersWithRole } from "../model/clusterPlan.ts";
import { labels } from "../model/labels.ts";
import { UserError } from "../util/userError.ts";
import { containerOf, findUnreachableHosts } from "./clusterContainers.ts";
import { type Container, ignoreNotFound, ignoreUnreachableHost } from "./container.ts";
import { JobContainer } from "./job.ts";

/** A small JSON file, of which each database host has a copy. */
export interface HostRecord {
  /** The path in an arbiter's container. */
  readonly file: string;
  /** The volume of that file's folder, if the arbiter mounts it read-only or not at all. */
  readonly volume?: string;
  /** Whether a write syncs the whole file system, which takes long on a busy host. */
  readonly syncsFileSystem?: boolean;
}

/** The copies on the reachable hosts, by arbiter. An arbiter need not be running. */
export const readHostRecords = (plan: ClusterPlan, { file }: HostRecord): Promise<Map<string, string>> =>
  readOnEachHost(plan, (arbiter) => arbiter.readFile(file));

/** The same for a volume that the arbiters do not mount. */
export const readUnmountedRecords = (plan: ClusterPlan, { file, volume }: HostRecord): Promise<Map<string, string>> =>
  readOnEachHost(plan, async (arbiter) => {
    const info = await arbiter.inspect();
    if (!info || !(await arbiter.engine.getVolume(volume!).inspect().catch(ignoreNotFound))) return undefined;
    const options = { stack: plan.stack, purpose: "record", image: info.Image, volumes: { [dirname(file)]: volume! } };
    await using job = await JobContainer.start(options, arbiter.engine);
    return await job.container.readFile(file);
  });

async function readOnEachHost(plan: ClusterPlan, read: (arbiter: Container) => Promise<string | undefined>) {
  const reads = (await findArbiters(plan)).map(async (name) => {
    const text = await read(containerOf(plan, name)).catch(ignoreUnreachableHost);
    return text ? [[name, text] as const] : [];
  });
  return new Map((await Promise.all(reads)).flat());
}

/** Another command has written the same revision of a record, or a later one. */
export class RecordConflict extends UserError {}

const conflictExitCode = 3;

/** Arguments: the file, the size of the input, since a connection that breaks looks like its end, and a revision. */
const writeScript = `umask 077; cd "\${1%/*}"; exec 9< .; flock 9
[ -z "$3" ] || [ "0$(grep -oPs '^{"revision":\\K\\d+' "$1")" -lt "$3" ] || exit ${conflictExitCode}
cat > "$1.new"; [ "$(wc -c < "$1.new")" = "$2" ]; sync "$1.new"; mv "$1.new" "$1"`;

/**
 * Replaces the copy on each reachable host that has an arbiter, running or not, and returns whether there was one.
 * With `revision`, it throws RecordConflict if a copy is not older. Of two concurrent writers, one fails at the first host.
 */
export async function writeHostRecord(
  plan: ClusterPlan,
  { file, volume, syncsFileSystem }: HostRecord,
  text: string,
  revision?: number,
): Promise<boolean> {
  const script = `${writeScript}; sync ${syncsFileSystem ? "--file-system" : ""} .`;
  const command = ["bash", "-ec", script, "write", file, `${Buffer.byteLength(text)}`, `${revision ?? ""}`];
  const writeIn = async (container: Container) => {
    const result = await container.exec(command, text);
    if (result.exitCode === conflictExitCode) throw new RecordConflict(`${file} has changed meanwhile.`);
    container.stdoutOrThrow([`writing ${file}`], result);
  };
  const write = async (arbiter: Container) => {
    const info = await arbiter.inspect();
    if (!info) return false; // the `up` that creates the container writes its copy
    if (info.State.Status === "running" && !volume) await writeIn(arbiter);
    else {
      // Docker would create a missing volume without labels.
      const own = Object.entries(info.Config.Labels).filter(
        ([name]) => name === labels.stack || name === labels.project,
      );
      if (volume) await arbiter.engine.createVolume({ Name: volume, Labels: Object.fromEntries(own) });
      const mounts = volume ? { volumes: { [dirname(file)]: volume } } : { beside: arbiter.name };
      const options = { stack: plan.stack, purpose: "record", image: info.Image, ...mounts };
      await using job = await JobContainer.start(options, arbiter.engine);
      await writeIn(job.container);
    }
    return true;
  };
  const [first, ...others] = (await findArbiters(plan)).map(
    (name) => async () => (await write(containerOf(plan, name)).catch(ignoreUnreachableHost)) ?? false,
  );
  return [await first?.(), ...(await Promise.all(others.map((each) => each())))].includes(true);
}

async function findArbiters(plan: ClusterPlan): Promise<string[]> {
  const unreachable = await findUnreachableHosts(plan);
  return containersWithRole(plan, "arbiter").flatMap(({ name, host }) => (unreachable.has(host) ? [] : name));
}
