import { type Container, ignoreNotFound, ignoreNotRunning } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import { Shell } from "../../docker/shell.ts";
import { labels } from "../../model/labels.ts";
import { paths } from "../../model/paths.ts";
import { noAnswer } from "../../observe/evidence.ts";

/** What a node's data volume holds. Only `empty` shows that there is no data. */
export type DataVolumeState =
  | { readonly state: "present" | "empty" }
  /** `missing`: the host has no such folder. `remounted`: the running container still has another folder of that path. */
  | { readonly state: "missing" | "remounted"; readonly folder: string }
  /** `denied`: by owner or mode. */
  | { readonly state: "denied" | "unknown"; readonly reason: string };

/** Prints the identity of the folder $1, its state, and a reason. It reads a few entries, however large the database is. */
const probe = `stat -c %d:%i "$1"
deny() { printf 'denied\\n%s\\n' "$1"; exit; }
for each in "$1" "$1"/data{,/base,/pg_wal,/global,/global/pg_control}; do
  [ -e "$each" ] || continue
  owner=$(stat -Lc %u "$each"); mode=$(stat -Lc %a "$each")
  [ "$owner" = "$(id -u postgres)" ] || deny "belongs to uid $owner, not to postgres"
  [ ! -d "$each" ] || (( (0$mode & 0700) == 0700 )) || deny "has the mode $mode, which locks postgres out"
  [ "$each" != "$1/data" ] || (( (0$mode & 027) == 0 )) || deny "has the mode $mode, which PostgreSQL refuses"
done
entries=$(ls -A "$1")
if grep -qx data <<< "$entries"; then echo present; else echo empty; fi`;

async function runProbe(container: Container, path: string): Promise<{ identity: string; found: DataVolumeState }> {
  const result = await Shell.in(container).run('timeout 10 bash -ec "$1" bash "$2"', probe, path);
  const [identity = "", state, reason = ""] = container.stdoutOrThrow([`reading ${path}`], result).split("\n");
  return { identity, found: state === "present" || state === "empty" ? { state } : { state: "denied", reason } };
}

/** Where a node's container keeps its data, according to Docker: the stack file may have been edited. */
export async function locateData(node: Container) {
  const info = await node.inspect();
  const volume = info?.Mounts.find(({ Destination }) => Destination === paths.dataVolume)?.Name;
  if (info === undefined || volume === undefined) return undefined;
  const parent = (await node.engine.getVolume(volume).inspect().catch(ignoreNotFound))?.Labels?.[labels.folder];
  return { info, volume, folder: parent && `${parent}/${volume}` };
}

type DataLocation = NonNullable<Awaited<ReturnType<typeof locateData>>>;

/** Starts a job that has the node's data at /volume, as root and as the host has it now. */
export function openData(stack: string, node: Container, { info, volume, folder }: DataLocation) {
  const mount = folder ? { existingFolders: { "/volume": folder } } : { volumes: { "/volume": volume } };
  return JobContainer.start({ stack, purpose: "folder", image: info.Image, chown: true, ...mount }, node.engine);
}

/** For `catch` on a job with `existingFolders`. */
export function ignoreMissingFolder(error: Error): undefined {
  if (!error.message.includes("bind source path does not exist")) throw error;
}

/**
 * Looks into the data volume of a node that does not serve, which may take a job container. Undefined if the data is
 * not to blame: the container is absent or paused, or it has no `storage.folder` and was stopped from outside.
 */
export async function readDataVolume(stack: string, node: Container): Promise<DataVolumeState | undefined> {
  try {
    const location = await locateData(node);
    if (location === undefined || location.info.State.Paused) return undefined;
    const { folder, info } = location;
    const { Status, Running, ExitCode } = info.State;
    if (!folder && !Running && ExitCode !== 1) return undefined;
    const inside = Status === "running" ? await runProbe(node, paths.dataVolume).catch(ignoreNotRunning) : undefined;
    if (inside && !folder) return inside.found;
    await using job = await openData(stack, node, location).catch(ignoreMissingFolder);
    if (job === undefined) return { state: "missing", folder: folder! };
    const { identity, found } = await runProbe(job.container, "/volume");
    if (!folder || !inside || inside.identity === identity) return found;
    // After a lazy unmount, it is the container that has the right folder.
    const hasMoreData = inside.found.state === "present" && found.state !== "present";
    return hasMoreData ? inside.found : { state: "remounted", folder };
  } catch (error) {
    return { state: "unknown", reason: noAnswer(error).noAnswer };
  }
}

export function describeDataVolume(volume: DataVolumeState): string {
  switch (volume.state) {
    case "present":
      return "its volume has a data directory";
    case "empty":
      return "its volume has no data directory";
    case "missing":
      return `${volume.folder} does not exist: its disk is probably not mounted`;
    case "remounted":
      return `the container started before the disk with ${volume.folder} was mounted, and still sees what lies under it`;
    case "denied":
      return `its data ${volume.reason}`;
    case "unknown":
      return `its data could not be examined: ${volume.reason}`;
  }
}
