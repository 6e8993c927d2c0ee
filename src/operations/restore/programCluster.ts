import { imageOf } from "../../docker/buildImage.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreNotFound } from "../../docker/container.ts";
import { imageId, imageNameOf } from "../../docker/images.ts";
import { JobContainer } from "../../docker/job.ts";
import { chooseRepository, namesOf, type RepositoryName } from "../../features/backups/services.ts";
import { renderReport } from "../../health/report.ts";
import { backupSecretsVolume } from "../../model/clusterPlan.ts";
import { paths, secretsFolder } from "../../model/paths.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { Connections } from "../../postgres/connections.ts";
import { refuseOtherProject } from "../../pulumi/ownership.ts";
import { prepareApplied, readAppliedSecrets } from "../../reconcile/appliedCluster.ts";
import { loadProgramSpec } from "../../reconcile/loadPlan.ts";
import { reconcileCluster } from "../../reconcile/reconcile.ts";
import { restartContainers } from "../../reconcile/restartContainers.ts";
import { writeClusterRecord } from "../../runtime/clusterRecord.ts";
import { say } from "../../util/progress.ts";
import { UserError } from "../../util/userError.ts";
import type { RestoreContext } from "./restoreJob.ts";
import { refuseIncompleteCluster } from "./unreachableHosts.ts";

// The first and the last step of a restore for a cluster that a user's own program declares. Neither runs that program, which
// may have pending changes to other resources.

/** Takes the image and the repository's secrets from what the last `pulumi up` has left on the host, even if it failed. */
export async function prepareProgramCluster(stack: string, repository?: RepositoryName): Promise<RestoreContext> {
  const source = await loadProgramSpec(stack);
  const backups = chooseRepository(source, repository);
  await refuseIncompleteCluster(source, backups);
  await refuseOtherProject(stack, { hosts: source.hosts });
  const plan = planCluster(source);
  const backup = containerOf(plan, "backup");
  const { engine } = backup;
  const image = (await imageNameOf(backup)) ?? imageOf(source).name;
  const hasConfig = await engine.getVolume(plan.configVolume).inspect().catch(ignoreNotFound);
  if (!hasConfig || !(await imageId(engine, image))) {
    throw new UserError(
      `The image or the configuration of ${stack} is not on this host. Run \`pulumi up\` first: it provides both, and stops if the data is missing.`,
    );
  }
  // An earlier release has left the secrets in the config volume.
  const hasSecrets = await engine.getVolume(backupSecretsVolume(stack)).inspect().catch(ignoreNotFound);
  const volumes = {
    [paths.config]: plan.configVolume,
    ...(hasSecrets && { [`${paths.config}/${secretsFolder}`]: `${backupSecretsVolume(stack)}:ro` }),
  };
  await using job = await JobContainer.start({ stack, purpose: "secrets", image, volumes }, engine);
  const secrets = await job.run(["cat", `${paths.config}/${namesOf(backups).config}/secrets/secrets.conf`]);
  return { source, backups, plan, image, secrets, prepared: await prepareApplied(stack), inProgram: true };
}

/** Starts and verifies the restored cluster, as the post-deploy hook would. Returns the exit code; undefined if containers are missing. */
export async function startProgramCluster({
  source,
  plan,
  image,
  prepared,
}: RestoreContext): Promise<number | undefined> {
  const secrets = await readAppliedSecrets(prepared, plan.stack);
  await restartContainers(plan, new Set(), say);
  const containers = await Promise.all(plan.containers.map(({ name }) => containerOf(plan, name).inspect()));
  if (secrets === undefined || containers.includes(undefined)) {
    say("The restored data is in place. To create the containers and verify the cluster: pulumi up");
    return undefined;
  }
  // The restore has erased the record. A new value of `found` makes the next `pulumi up` run the hooks, even if this is interrupted.
  await writeClusterRecord({ plan, spec: source, found: `restored at ${new Date().toISOString()}` });
  await using connections = new Connections();
  const report = await reconcileCluster(plan, secrets, image, connections, { recreateLost: true });
  say(renderReport(report));
  return report.ok ? 0 : 1;
}
