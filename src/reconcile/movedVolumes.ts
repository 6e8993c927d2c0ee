import { containerOf, findUnreachableHosts } from "../docker/clusterContainers.ts";
import { JobContainer } from "../docker/job.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { arbiterOf, containerPlanOf, repositoryContainers } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { stackLabels } from "../pulumi/ownership.ts";

/**
 * Pulumi does not create a volume again when only its provider changes. Docker would create one for the moved container, but
 * without the labels that mark it as the stack's. A volume in `storage.folder` is provided by components/volumes.ts.
 */
export async function createMovedVolumes(applied: ClusterPlan, plan: ClusterPlan): Promise<void> {
  for (const { name, host, volumeMount } of plan.containers) {
    const hasMoved = applied.containers.some((old) => old.name === name && old.host !== host);
    const isInFolder = plan.nodes.some((node) => node.name === name && node.dataFolder);
    if (!volumeMount || !hasMoved || isInFolder || (await findUnreachableHosts(plan)).has(host)) continue;
    await containerOf(plan, name).engine.createVolume({ Name: volumeMount.volume, Labels: stackLabels(plan.stack) });
    if (repositoryContainers(plan).includes(name)) await copyBackupIdentity(applied, plan, name);
  }
}

/**
 * A bucket or a shared folder knows its backup container by this file (the image's ownership.py). Without the file, as when the old
 * host is down or the new one has no image yet, the moved container has to wait for the previous owner's timeout.
 */
async function copyBackupIdentity(applied: ClusterPlan, plan: ClusterPlan, name: string): Promise<void> {
  if ((await findUnreachableHosts(applied)).has(containerPlanOf(applied, name).host)) return;
  const file = `${paths.backups}/identity`;
  const { volumeMount } = containerPlanOf(plan, name);
  const arbiter = containerOf(plan, arbiterOf(plan, name));
  const [identity, info] = await Promise.all([containerOf(applied, name).readFile(file), arbiter.inspect()]);
  if (!identity || !info) return;
  const volumes = { [paths.backups]: volumeMount!.volume };
  await using job = await JobContainer.start(
    { stack: plan.stack, purpose: "identity", image: info.Image, volumes },
    arbiter.engine,
  );
  await job.container.run(["sh", "-ec", 'cat > "$0.new"; mv "$0.new" "$0"', file], identity);
}
