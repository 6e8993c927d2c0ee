import { pass, refuse, type Verdict } from "../../cluster/guard.ts";
import { imageOf } from "../../docker/buildImage.ts";
import { containerOf, withoutUnreachableNodes } from "../../docker/clusterContainers.ts";
import { distributeImage } from "../../docker/distributeImage.ts";
import { engineAddressOf, engineAt } from "../../docker/engine.ts";
import type { Declared } from "../../model/change.ts";
import { type ClusterPlan, commonVolumes } from "../../model/clusterPlan.ts";
import { Patroni } from "../../postgres/patroni.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import { runPulumi } from "../../pulumi/runPulumi.ts";
import { readEngineIdentity } from "../../pulumi/sameEngine.ts";
import type { RecordedResource } from "../../pulumi/state.ts";
import { say } from "../../util/progress.ts";

// With and without `hosts`, the same Docker objects belong to different resources. Pulumi would create the new ones before it
// deletes the old ones, whose names and ports they need.

/** Refuses unless every remaining node, and every primary, stays on the Docker Engine that has its data. */
export async function checkMovedNodes(applied: ClusterPlan, plan: ClusterPlan): Promise<Verdict> {
  const isKept = (node: string) => plan.nodes.some(({ name }) => name === node);
  for (const scope of applied.scopes) {
    const primary = await new Patroni(applied, scope).primary();
    for (const node of scope.nodes.filter((each) => isKept(each) || each === (primary ?? each))) {
      const idIn = async (each: ClusterPlan) => {
        const container = containerOf(each, node);
        // A container that is missing on both Engines does not show that they are the same.
        return (await container.inspect())?.Id ?? readEngineIdentity(engineAddressOf(container.engine));
      };
      if (isKept(node) && (await idIn(plan)) === (await idIn(applied))) continue;
      return refuse(
        `While the key \`hosts\` is added or removed, ${node} must stay on its Docker Engine. A later edit can move or remove it.`,
      );
    }
  }
  return pass();
}

/** Destroys the containers and networks, but neither the data nor the credentials. Returns Pulumi's exit code. */
export async function removeContainers(
  prepared: Prepared,
  { spec, plan }: Declared,
  applied: ClusterPlan | undefined,
  resources: readonly RecordedResource[],
): Promise<number> {
  // What may fail or take long comes before the downtime.
  const addresses = spec.hosts.flatMap(({ docker = [] }) => docker);
  for (const { docker } of spec.hosts) await distributeImage(engineAt(docker), imageOf(spec), addresses, say);
  if (applied) await stopNodes(await withoutUnreachableNodes(applied));
  const volumes = commonVolumes(plan);
  const isTarget = ({ type, id = "" }: RecordedResource) =>
    type === "docker:index/network:Network" || (type === "docker:index/volume:Volume" && volumes.includes(id));
  const targets = resources.filter(isTarget).flatMap(({ urn }) => ["--target", urn]);
  return runPulumi(prepared, [
    "destroy",
    "--stack",
    spec.stack,
    "--yes",
    "--skip-preview",
    "--target-dependents",
    "--refresh=false",
    ...targets,
  ]);
}

/** Primaries last, so that no failover happens. Pulumi would stop etcd at the same time, and Patroni would wait for it. */
async function stopNodes(plan: ClusterPlan): Promise<void> {
  say("Stopping the cluster. If this is interrupted, run `up` again.");
  const primaries = await Promise.all(plan.scopes.map((scope) => new Patroni(plan, scope).primary()));
  for (const isPrimary of [false, true]) {
    const containers = plan.nodes
      .filter(({ name }) => primaries.includes(name) === isPrimary)
      .map(({ name }) => containerOf(plan, name));
    await Promise.all(containers.map(async (each) => (await each.inspect())?.State.Running && each.handle.stop()));
  }
}
