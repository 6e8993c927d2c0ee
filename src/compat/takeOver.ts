import { Container } from "../docker/container.ts";
import { engineAt } from "../docker/engine.ts";
import type { Change } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { findBackend, stackStateFile } from "../pulumi/backend.ts";
import type { Prepared } from "../pulumi/prepared.ts";
import type { ProgramVariables } from "../pulumi/programVariables.ts";
import { capturePulumi, runPulumi } from "../pulumi/runPulumi.ts";
import { readStateFile } from "../pulumi/state.ts";
import { findLossesOnNode, mayBePrimary } from "../reconcile/losses.ts";
import { callerPulumiHome } from "../toolchain/pulumi.ts";
import { createProgress } from "../util/progress.ts";
import { projectDir } from "../util/project.ts";
import { UserError } from "../util/userError.ts";
import { isFormat0, migrateState } from "./format0.ts";
import { migrateLogical } from "./migrateLogical.ts";

/**
 * Migrates a format 0 cluster so that `up` can manage it. Data, passwords and the CA are kept; the containers are
 * removed. Safe to interrupt at any point.
 */
export async function takeOver(prepared: Prepared, plan: ClusterPlan, variables: ProgramVariables): Promise<void> {
  const { stack } = plan;
  const progress = createProgress();
  progress.note(`${stack} is from an earlier version. Taking it over with all data; clients are disconnected once.`);
  // Build the new image first, while the old containers still serve clients.
  const image = `urn:pulumi:${stack}::postgres-cluster::postgres-cluster:index:PostgresCluster$docker:index/remoteImage:RemoteImage::image`;
  const args = ["up", "--yes", "--skip-preview", "--stack", stack, "--refresh=false", "--target", image];
  const code = await runPulumi(prepared, args, variables);
  if (code !== 0) throw new UserError("The image was not built, see above. Nothing else was changed.");
  const { logical } = plan;
  if (logical) await progress.step("Migrating the subscriptions", () => migrateLogical(plan, logical));
  await progress.step("Stopping the old containers", () => removeOldContainers(plan));
  const exported = JSON.parse(await capturePulumi(prepared, ["stack", "export", "--stack", stack]));
  const { resources, volumes } = migrateState(exported.deployment.resources);
  const deployment = { ...exported.deployment, resources };
  await capturePulumi(prepared, ["stack", "import", "--stack", stack], JSON.stringify({ ...exported, deployment }));
  const docker = engineAt();
  await Promise.all(volumes.map((name) => docker.getVolume(name).remove()));
}

/**
 * The text that replaces the preview for a format 0 cluster, whose resources can't be compared with current ones.
 * Undefined for any other cluster, and if there is no local state file.
 */
export function previewTakeOver(stack: string): string | undefined {
  const backend = findBackend(projectDir, process.env, [callerPulumiHome(projectDir, process.env)]);
  const file = stackStateFile(backend, stack);
  if (!file?.endsWith(".json") || !isFormat0(readStateFile(file)?.resources ?? [])) return undefined;
  return takeOverNote(stack);
}

export const takeOverNote = (stack: string): string =>
  `${stack}: created by an earlier version. \`up\` takes it over with all data, with about 30 s of downtime.\n`;

/** What a takeover loses: the primary restarts as a standby would, which empties unlogged tables. Slots are kept. */
export async function takeOverLosses(plan: ClusterPlan, allowsDataLoss: boolean): Promise<readonly Change[]> {
  const primaries = (await inspectOldNodes(plan)).filter(({ isPrimary }) => isPrimary);
  const options = { includeSlots: false, allowsDataLoss };
  return (await Promise.all(primaries.map(({ name, container }) => findLossesOnNode(name, container, options)))).flat();
}

/** Stops and removes the old containers. The primary stops first: it waits until its standbys have all of its WAL. */
async function removeOldContainers(plan: ClusterPlan): Promise<void> {
  for (const { container, paused } of await inspectOldNodes(plan)) if (paused) await container.handle.unpause();
  const nodes = await inspectOldNodes(plan);
  const stop = async (subset: typeof nodes) => {
    await Promise.all(subset.filter(({ running }) => running).map(({ container }) => container.handle.stop()));
  };
  await stop(nodes.filter(({ isPrimary }) => isPrimary));
  await stop(nodes.filter(({ isPrimary }) => !isPrimary));
  await Promise.all(nodes.filter(({ exists }) => exists).map(({ container }) => container.handle.remove()));
}

async function inspectOldNodes({ nodes }: ClusterPlan) {
  return Promise.all(
    nodes.map(async ({ name, container: containerName }) => {
      const container = new Container(containerName);
      const state = (await container.inspect())?.State;
      const [running, paused] = [state?.Running, state?.Paused];
      const isPrimary = running && !paused && (await mayBePrimary(container));
      return { name, container, exists: state !== undefined, running, paused, isPrimary };
    }),
  );
}
