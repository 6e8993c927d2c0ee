import { containerOf } from "../../docker/clusterContainers.ts";
import { JobContainer } from "../../docker/job.ts";
import { type ClusterPlan, containerPlanOf, type ScopePlan } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { findActiveService, readBackups } from "./readBackups.ts";
import { runRestore } from "./runRestore.ts";
import { type BackupService, backupContainerFor, namesOf } from "./services.ts";

type Report = (detail: string) => void;

interface CopyOptions {
  readonly cpuShares?: number;
  /** A folder of the host, instead of a volume that is removed with the container. */
  readonly dataFolder?: string | undefined;
  readonly repositoryAt?: string | undefined;
}

/** Returns once a backup that started after `sinceMs` (epoch) has passed a restore test. Takes and tests a full backup if there is none. */
export async function ensureRestoreTest(
  plan: ClusterPlan,
  scope: ScopePlan,
  sinceMs: number,
  report: Report,
): Promise<void> {
  if (!plan.backups) return;
  const { backups } = (await readBackups(plan)).find((each) => each.scope === scope.name)!;
  // pgBackRest records whole seconds.
  if (backups.some(({ proof, startedAt }) => proof && startedAt + 1000 > sinceMs)) return;
  await containerOf(plan, backupContainerFor(plan, scope.name)).runStreaming(
    ["backup", "now", "full", scope.stanza],
    report,
  );
}

/**
 * Restores a scope's latest state into the data directory of a temporary container, and takes the repository's secrets and the network
 * from that container. `recovery`: options of `backup restore` that select an earlier recovery target.
 */
export async function restoreTemporaryCopy(
  plan: ClusterPlan,
  scope: ScopePlan,
  report: Report,
  recovery: readonly string[] = [],
  second?: BackupService,
  { cpuShares, dataFolder, repositoryAt }: CopyOptions = {},
): Promise<JobContainer> {
  const service = second ?? (await findActiveService(plan));
  if (recovery.length === 0) await ensureRestoreTest(plan, scope, 0, report);
  const { name, volumeMount, folder } = containerPlanOf(plan, backupContainerFor(plan, scope.name, service));
  const backupContainer = containerOf(plan, name);
  if (!repositoryAt) await backupContainer.run(["backup", "flush", scope.stanza]);
  const job = await JobContainer.start(
    {
      stack: plan.stack,
      purpose: "copy",
      image: (await backupContainer.inspect())!.Image,
      network: service.repository.s3 ? "bridge" : "none",
      cpuShares,
      ...(dataFolder ? { existingFolders: { [paths.dataVolume]: dataFolder } } : { scratch: paths.dataVolume }),
      volumes: folder ? { [folder.path]: `${folder.host}:ro` } : { [volumeMount!.path]: `${volumeMount!.volume}:ro` },
    },
    backupContainer.engine,
  );
  const { container } = job;
  const config = `${paths.config}/${namesOf(service).config}`;
  try {
    const files = await backupContainer.run([
      "sh",
      "-c",
      `tar -C ${config} --exclude=servers.conf --dereference -c . | base64`,
    ]);
    await container.run(
      ["sh", "-c", `mkdir ${config} && base64 -d | tar -C ${config} -x && ln -s ${config} "$PGBACKREST_CONFIG_PATH"`],
      files,
    );
    await runRestore(container, [scope.stanza, paths.data, ...recovery], report, { repositoryAt });
    await job.run(["rm", "-r", config]);
    if (service.repository.s3) await container.engine.getNetwork("bridge").disconnect({ Container: container.name });
    return job;
  } catch (error) {
    await job[Symbol.asyncDispose]();
    throw error;
  }
}
