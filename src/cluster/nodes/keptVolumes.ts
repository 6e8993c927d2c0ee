import { containerOf, withoutUnreachableNodes } from "../../docker/clusterContainers.ts";
import { ignoreNotFound } from "../../docker/container.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import { labels } from "../../model/labels.ts";
import { howToMoveData } from "./dataFolder.ts";

/** A new node reuses the volume of a removed one of its name. Returns a refusal if that volume is not where `storage` says. */
export async function checkKeptVolumes(applied: ClusterPlan, plan: ClusterPlan): Promise<string | undefined> {
  const isNew = ({ name, host }: NodePlan) => !applied.nodes.some((old) => old.name === name && old.host === host);
  if (!plan.nodes.some(isNew)) return undefined;
  for (const { name, dataFolder, volumeMount } of (await withoutUnreachableNodes(plan)).nodes.filter(isNew)) {
    const container = containerOf(plan, name);
    const kept = await container.engine.getVolume(volumeMount.volume).inspect().catch(ignoreNotFound);
    const keptFolder = kept?.Labels?.[labels.folder];
    if (!kept || keptFolder === dataFolder) continue;
    const [actual, declared] = [keptFolder, dataFolder].map((folder) => folder ?? "Docker's own storage");
    const conflict = `The volume ${kept.Name} is in ${actual}, not in ${declared} as declared for ${name}.`;
    if (await container.inspect())
      return `${conflict} An unfinished \`up\` has started ${name} on it. To move the data, ${howToMoveData}`;
    const files = keptFolder ? `\nThen delete the folder ${keptFolder}/${kept.Name}.` : "";
    return `${conflict} It has the files of an earlier ${name}. Choose another name, or the earlier \`storage\`. If those files are not needed, delete them and run \`up\` again:
  ${container.dockerCommand("volume rm")}-data${files}`;
  }
  return undefined;
}
