import type Docker from "dockerode";
import { Container, ignoreNotFound } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import type { NodePlan } from "../../model/clusterPlan.ts";
import { labels } from "../../model/labels.ts";
import { stackLabels } from "../../pulumi/ownership.ts";
import { shellQuote } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { ignoreMissingFolder } from "./dataVolumeState.ts";

// With `storage.folder`, a node's data volume is bound to a subfolder that has the volume's name. Docker never creates such a
// subfolder, so a node whose disk is not mounted fails to start instead of starting empty. See ADR 0088.

export const howToMoveData = `add nodes with the new \`storage\`, run \`up\`, and then remove the old nodes: see docs/how-to/storage.md`;

/** A script for root that gives the volume $1 to postgres, with the modes that PostgreSQL requires. */
export const takeOwnership = `find "$1" ! -user postgres -exec chown -h postgres: {} +
find "$1" -type d ! -perm -700 -exec chmod u+rwx {} +
chmod 700 "$1"
find "$1" -maxdepth 1 -type d -name data -exec chmod 700 {} +`;

const describeNode = ({ name, host }: NodePlan): string => (host ? `${name} on host ${host}` : name);

export const describeMissingFolder = (node: NodePlan, folder: string): string =>
  `The data of ${describeNode(node)} is missing: ${folder} does not exist. Mount its disk, and run the command again.
If the disk is lost for good, the node is cloned from another that has the data; if none has, only a restore is left.
Both need an empty folder: sudo mkdir -p ${shellQuote(folder)}`;

interface Context {
  readonly engine: Docker;
  readonly stack: string;
  readonly image: string;
}

/** Creates a node's data volume, unless it exists. Throws a UserError if the node's folder is missing or is not the volume's. */
export async function provideDataVolume(context: Context, node: NodePlan): Promise<void> {
  const { engine, stack } = context;
  const {
    dataFolder: folder,
    volumeMount: { volume },
  } = node;
  if (folder === undefined) return void (await engine.createVolume({ Name: volume, Labels: stackLabels(stack) }));
  const existing = await engine.getVolume(volume).inspect().catch(ignoreNotFound);
  const current = existing?.Labels?.[labels.folder];
  const subject = describeNode(node);
  if (existing && current !== folder) {
    throw new UserError(
      `The data of ${subject} is in ${current ?? `Docker's volume ${volume}`}, not in ${folder}. Undo that edit. To move the data, ${howToMoveData}`,
    );
  }
  if ((await new Container(node.container, engine).inspect())?.State.Status === "running") return;
  const create = existing ? "" : 'mkdir -p "$1"';
  if (!(await runInSubfolder(context, folder, volume, takeOwnership, create))) {
    throw new UserError(
      existing
        ? describeMissingFolder(node, `${folder}/${volume}`)
        : `storage.folder of ${subject} does not exist. Check that its disk is mounted, and create it: sudo mkdir -p ${shellQuote(folder)}`,
    );
  }
  await engine.createVolume({
    Name: volume,
    Labels: { ...stackLabels(stack), [labels.folder]: folder },
    DriverOpts: { type: "none", o: "bind", device: `${folder}/${volume}` },
  });
}

/** Removes a volume with its data. Docker alone would leave the files of a `storage.folder`, and a later `up` would adopt them. */
export async function deleteDataVolume(engine: Docker, stack: string, volume: Docker.Volume): Promise<void> {
  const folder = (await volume.inspect()).Labels?.[labels.folder];
  await volume.remove(); // first, because Docker refuses while a container uses the data
  if (folder === undefined) return;
  const [image] = await engine.listImages({ filters: { reference: ["postgres-cluster"] } });
  if (image && (await runInSubfolder({ engine, stack, image: image.Id }, folder, volume.name, 'rm -r "$1"'))) return;
  throw new UserError(
    `The volume ${volume.name} was removed, but not its files: ${image ? "their disk is not mounted" : "the cluster's image is gone"}. Delete ${folder}/${volume.name} yourself, and run the command again.`,
  );
}

/** Runs `before`, and then `script` if the subfolder exists, both as root and with the subfolder as $1. Returns whether it exists. */
export async function runInSubfolder(
  { engine, stack, image }: Context,
  folder: string,
  name: string,
  script: string,
  before = "",
): Promise<boolean> {
  const options = { stack, purpose: "folder", image, chown: true, existingFolders: { "/folder": folder } };
  await using job = await JobContainer.start(options, engine).catch(ignoreMissingFolder);
  if (job === undefined) return false;
  const all = `${before}\n[ -d "$1" ] || exit 0\n${script}\necho done`;
  const { exitCode, stdout, stderr } = await job.container.exec(["sh", "-ec", all, "sh", `/folder/${name}`]);
  if (exitCode === 0) return stdout !== "";
  const reason = stderr.split("\n")[0]!.replace("/folder", () => folder);
  throw new UserError(
    `Cannot change ${folder}/${name}: ${reason}. Docker's root user must be able to write there, and to change owners.`,
  );
}
