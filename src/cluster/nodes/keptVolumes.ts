import { containerOf, withoutUnreachableNodes } from "../../docker/clusterContainers.ts";
import { ignoreNotFound } from "../../docker/container.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import { arbiterOf } from "../../model/clusterPlan.ts";
import { labels } from "../../model/labels.ts";
import { howToMoveData } from "./dataFolder.ts";
import { ignoreMissingFolder, openData } from "./dataVolumeState.ts";

/** A new node reuses the volume of a removed one of its name. Returns a refusal if the node could not use that volume. */
export async function checkKeptVolumes(applied: ClusterPlan, plan: ClusterPlan): Promise<string | undefined> {
  const isNew = ({ name, host }: NodePlan) => !applied.nodes.some((old) => old.name === name && old.host === host);
  if (!plan.nodes.some(isNew)) return undefined;
  for (const node of (await withoutUnreachableNodes(plan)).nodes.filter(isNew)) {
    const refusal = await checkKeptVolume(plan, node);
    if (refusal) return refusal;
  }
  return undefined;
}

async function checkKeptVolume(plan: ClusterPlan, node: NodePlan): Promise<string | undefined> {
  const {
    name,
    dataFolder,
    volumeMount: { volume },
  } = node;
  const container = containerOf(plan, name);
  const kept = await container.engine.getVolume(volume).inspect().catch(ignoreNotFound);
  if (!kept) return undefined;
  const keptFolder = kept.Labels?.[labels.folder];
  const folder = keptFolder && `${keptFolder}/${volume}`;
  const isInUse = (await container.inspect()) !== undefined;
  const commands = [
    ...(isInUse ? [container.dockerCommand("rm -f")] : []),
    `${container.dockerCommand("volume rm")}-data`,
  ];
  const deleteFiles = `If the files in that volume are not needed, delete them and run \`up\` again:
  ${commands.join(" && ")}${folder ? `\nAlso delete the folder ${folder}.` : ""}`;
  if (keptFolder !== dataFolder) {
    const [actual, declared] = [keptFolder, dataFolder].map((each) => each ?? "Docker's own storage");
    const conflict = `The volume ${volume} is in ${actual}, not in ${declared} as declared for ${name}.`;
    if (isInUse)
      return `${conflict} The container of ${name} uses that volume already. To move the data, ${howToMoveData}`;
    return `${conflict} The volume is that of an earlier ${name}. Give the new node another name, or declare the same \`storage\` as before. ${deleteFiles}`;
  }
  const scope = await readScopeOfData(plan, node, folder);
  if (scope === undefined || scope === node.scope) return undefined;
  const role = scope === name ? "a subscriber" : `a member of the Patroni cluster ${scope}`;
  return `The volume ${volume} is that of an earlier ${name}, which was ${role}. Its data does not fit the node's new role. Give the new node another name. ${deleteFiles}`;
}

/** Patroni writes its scope to `cluster_name`. Undefined if the volume has no data, or its host has no container of the cluster yet. */
async function readScopeOfData(
  plan: ClusterPlan,
  { name, volumeMount: { volume } }: NodePlan,
  folder: string | undefined,
): Promise<string | undefined> {
  const arbiter = containerOf(plan, arbiterOf(plan, name));
  const info = await arbiter.inspect();
  if (!info) return undefined;
  await using job = await openData(plan.stack, arbiter, { info, volume, folder }).catch(ignoreMissingFolder);
  const script = "[ ! -e $0/patroni.dynamic.json ] || [ ! -e $0/postgresql.conf ] || cat $0/postgresql.conf";
  const settings = await job?.container.run(["sh", "-c", script, "/volume/data"]);
  return /^cluster_name = '([\w.-]+)'$/m.exec(settings ?? "")?.[1];
}
