import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import type Docker from "dockerode";
import { runInSubfolder, takeOwnership } from "../../cluster/nodes/dataFolder.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreNotFound } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import { Shell } from "../../docker/shell.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { labels } from "../../model/labels.ts";
import { paths } from "../../model/paths.ts";
import { shellQuote, upRepairsText } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import type { AppliedRule } from "./appliedRules.ts";
import { copyCommand, type PlanWithCopies } from "./feature.ts";

/** What a refresh records about the masked base. Tables are named as in the rules file. */
export interface Base {
  /** Of its data, in milliseconds since the epoch. */
  readonly time: number;
  readonly version: number;
  /** Also the name of its owner. */
  readonly database: string;
  /** The tables that have rows only in production. */
  readonly emptyTables: readonly string[];
  /** For each `table.column` whose values are not production's: whether it is null in the same rows. */
  readonly keepsNulls: Readonly<Record<string, boolean>>;
  /** Missing in a base of format 5. */
  readonly rules?: readonly AppliedRule[];
}

/** A bash script that calls the function of store.sh that its arguments name. */
export const storeScript = (): string => `${readFileSync(`${import.meta.dirname}/store.sh`, "utf8")}\n"$@"`;

export const storeVolume = (stack: string): string => `${stack}-copies`;

/** Under contention, the nodes get eight times the CPU time. */
export const cpuShares = 128;

export const noRoom =
  "There is not enough disk space: copies leave 15 % of their disk free. Delete some, or set `copies.folder` to another disk.";

/** `status` must not start a container, so the backup container, which is on the same host, has the time and the rules of the base. */
const summaryFile = `${paths.backups}/.copies-base`;

export type BaseSummary = Pick<Base, "time" | "rules">;

/** Null if there is no base. Throws ContainerNotRunning. */
export async function readBaseSummary(plan: ClusterPlan): Promise<BaseSummary | null> {
  const backup = containerOf(plan, "backup");
  const [storeId, time, ...rules] = (await Shell.in(backup).run(`cat ${summaryFile}`)).stdout.split(" ");
  const volume = await backup.engine.getVolume(storeVolume(plan.stack)).inspect().catch(ignoreNotFound);
  if (!time || volume?.Labels?.[labels.copies] !== storeId) return null;
  return { time: Number(time), ...(rules.length > 0 && { rules: JSON.parse(rules.join(" ")) }) };
}

export type Store = Awaited<ReturnType<typeof openStore>>;

/** Opens the volume with the base and the copies, on the host of the backups. Claimed folders are kept until it is disposed of. */
export async function openStore(plan: PlanWithCopies) {
  const { stack } = plan;
  const backup = containerOf(plan, "backup");
  const { engine } = backup;
  const image = (await backup.inspect())?.Image;
  if (!image) throw new UserError(`Copies need the container ${backup.name}: ${upRepairsText(plan)}.`);
  const volume = await provideVolume(plan, engine, image);
  const volumes = { [paths.dataVolume]: volume.Name };
  const job = await JobContainer.start({ stack, purpose: "store", image, volumes, cpuShares }, engine);
  /** Calls a function of store.sh, and returns its output. */
  async function call(name: string, ...args: readonly string[]): Promise<string> {
    const result = await Shell.in(job.container).run(storeScript(), name, ...args);
    if (result.exitCode === 3) throw new UserError(noRoom);
    if (result.exitCode === 4) throw new UserError(`Another refresh of ${stack}'s base is running.`);
    return job.container.stdoutOrThrow([name], result);
  }
  return {
    plan,
    engine,
    image,
    call,
    /** Creates an empty folder. `hostPath` is for a bind mount, so that a container sees nothing else of the store. */
    async claimFolder(prefix: string) {
      const name = `${prefix}-${randomBytes(4).toString("hex")}`;
      await call("claim_folder", name);
      return { name, hostPath: `${volume.Options?.device ?? volume.Mountpoint}/${name}` };
    },
    readBase: async (): Promise<Base | null> => JSON.parse(await call("read_base")),
    /** Makes `folder` the base, atomically and durably. */
    async publishBase(folder: string, base: Base): Promise<void> {
      await job.container.run(["bash", "-c", storeScript(), "store", "publish_base", folder], JSON.stringify(base));
      const write = `cat > $0.new; sync $0.new; mv $0.new $0; sync ${paths.backups}`;
      const summary = `${volume.Labels[labels.copies]} ${base.time} ${JSON.stringify(base.rules)}`;
      await backup.run(["sh", "-ec", write, summaryFile], summary);
    },
    [Symbol.asyncDispose]: () => job[Symbol.asyncDispose](),
  };
}

/** Deletes the folders that nothing uses any more. */
export async function removeLeftovers(plan: PlanWithCopies): Promise<void> {
  await using store = await openStore(plan);
  await store.call("remove_leftovers");
}

/** The volume lacks the stack's label, which would count it as part of the cluster. */
async function provideVolume(plan: PlanWithCopies, engine: Docker, image: string): Promise<Docker.VolumeInspectInfo> {
  const { folder } = plan.copies;
  const name = storeVolume(plan.stack);
  const existing = await engine.getVolume(name).inspect().catch(ignoreNotFound);
  if (existing && !existing.Labels?.[labels.copies])
    throw new UserError(
      `Copies need the volume name ${name}, but another program has created that volume. Nothing was changed.`,
    );
  if (existing && existing.Labels[labels.folder] === folder) return existing;
  if (existing) throw new UserError(`\`copies.folder\` has changed. First: ${copyCommand(plan)} --delete-all`);
  const context = { engine, stack: plan.stack, image };
  if (folder && !(await runInSubfolder(context, folder, name, takeOwnership, 'mkdir -p "$1"')))
    throw new UserError(`copies.folder does not exist. Mount its disk, then: sudo mkdir -p ${shellQuote(folder)}`);
  await engine.createVolume({
    Name: name,
    Labels: { [labels.copies]: randomBytes(8).toString("hex"), ...(folder && { [labels.folder]: folder }) },
    ...(folder && { DriverOpts: { type: "none", o: "bind", device: `${folder}/${name}` } }),
  });
  return engine.getVolume(name).inspect();
}
