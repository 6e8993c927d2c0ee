import type Docker from "dockerode";
import {
  containerOf,
  engineOf,
  findPingError,
  findReachableEngines,
  findUnreachableHosts,
} from "../../docker/clusterContainers.ts";
import { readDiskSpace, reservedDiskBytes } from "../../docker/diskSpace.ts";
import type { JobContainer } from "../../docker/job.ts";
import {
  backupsVolume,
  type ClusterPlan,
  type ContainerPlan,
  containersWithRole,
  isClientScope,
  type NodePlan,
} from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { labels } from "../../model/labels.ts";
import { paths } from "../../model/paths.ts";
import { defaultVersion } from "../../model/postgres/versions.ts";
import { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import { commandLine } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";
import { Unreadable, UserError } from "../../util/userError.ts";

/** A data directory of this project, as the image's `survey` program reports it. */
interface DataDirectory {
  /** PostgreSQL's system identifier. */
  readonly system: string;
  readonly timeline: number;
  /** The end of the WAL, in bytes. */
  readonly end: number;
}

/** A data directory that this project did not create: its folder on the volume, and PostgreSQL's major version. */
interface ForeignData {
  readonly foreign: string;
  readonly version: string;
}

/** A data directory of this project, with another major version than the image's. */
type OtherVersionData = Omit<ForeignData, "foreign">;

/** By node; null if the volume has no data directory. */
type Survey = Readonly<Record<string, DataDirectory | ForeignData | OtherVersionData | null>>;

/**
 * Whether any of the volumes, which `job` has mounted below /volumes, has data. Throws a UserError if a cluster cannot
 * start from that data. The nodes choose the primary themselves, in the bootstrap election.
 */
export async function hasUsableData(job: JobContainer, nodes: readonly NodePlan[], image: string): Promise<boolean> {
  const unfinished = (await job.run(["sh", "-c", "ls -d /volumes/*/data.restoring 2>/dev/null || true"])).trim();
  const stack = nodes[0]!.container.slice(0, -nodes[0]!.name.length - 1);
  if (unfinished) {
    throw new UserError(
      `A restore was interrupted before it had restored the data. Run it again; or, for an empty database: ${commandLine("destroy")} --stack ${stack} --delete-data`,
    );
  }
  const survey = await surveyVolumes(job);
  for (const node of nodes) {
    const data = survey[node.name];
    if (data && "foreign" in data) throw new UserError(describeForeignData(stack, node, data, image));
    // During an upgrade, some nodes have another version than the image that runs the survey.
    if (data && "version" in data && data.version !== `${node.postgres ?? defaultVersion}`)
      throw new UserError(describeVersionMismatch(stack, node, data));
  }
  return pickNewestNodes(survey, nodes).size > 0;
}

const describeVersionMismatch = (stack: string, { volumeMount: { volume } }: NodePlan, { version }: OtherVersionData) =>
  `The volume ${volume} holds data of PostgreSQL ${version}, and ${stackConfigPath(stack)} declares another version. Nothing was started, and the data is unchanged.
To keep using this data, set \`postgres: ${version}\`. For an empty database: ${commandLine("destroy")} --stack ${stack} --delete-data`;

/**
 * Instructions for migrating foreign data. Its roles, access rules and settings do not fit this cluster, so only the
 * content is copied. Each command can be run as printed.
 */
function describeForeignData(
  stack: string,
  { name, container, volumeMount: { volume } }: NodePlan,
  { foreign, version }: ForeignData,
  image: string,
): string {
  const oldVolume = `${stack}-old-data`;
  const server = version === "17" ? image : `--user postgres postgres:${version}`;
  const start = `pg_ctl start -w -D /old/${foreign} -o '-c hba_file=/tmp/hba -c listen_addresses=' >&2`;
  const load = `db=$(psql -XAtc "select datname from pg_database where datdba <> 10" < /dev/null); exec pg_restore --no-owner --no-acl --role=$db -d $db`;
  return `The volume ${volume} holds data of PostgreSQL ${version} that this project did not create. Nothing was started, and the data is unchanged.
To migrate it, move it to another volume, create an empty cluster, and copy the content. If the old container had another
POSTGRES_USER or POSTGRES_DB than postgres, put them after -U and -Fc.
  docker run --rm --user root -v ${volume}:/from -v ${oldVolume}:/to ${image} cp -a /from/. /to && docker volume rm ${volume}
  ${commandLine("up")} --stack ${stack} && ${commandLine("switchover")} --stack ${stack} --to ${name}
  docker run --rm -v ${oldVolume}:/old ${server} sh -c "echo local all all trust > /tmp/hba; ${start} && pg_dump -U postgres -Fc postgres" | docker exec -i ${container} sh -c '${load}'`;
}

/** For each scope that has data, the node with the newest data. `job` must have the volumes mounted below /volumes. */
export async function findNewestNodes(job: JobContainer, nodes: readonly NodePlan[]): Promise<Map<string, string>> {
  return pickNewestNodes(await surveyVolumes(job), nodes);
}

/** Throws a UserError for a volume that postgres may not read, since it may have the newest data. */
export async function surveyVolumes(job: JobContainer): Promise<Survey> {
  const survey: Survey = JSON.parse(await job.run(["survey"]));
  const denied = Object.keys(survey).filter((node) => "denied" in (survey[node] ?? {}));
  if (denied.length === 0) return survey;
  const { Mounts, Config } = await job.container.handle.inspect();
  const mounts = Mounts.filter(({ Destination }) => denied.some((node) => Destination === `/volumes/${node}`));
  const options = mounts.map(({ Name, Destination }) => `-v ${Name}:${Destination}`).join(" ");
  throw new UserError(`The user postgres may not read the data of ${denied.join(", ")}. The data is unchanged.
Correct its owner on that host, and try again: docker run --rm --user root ${options} ${Config.Image} chown -R postgres: /volumes`);
}

/** Picks each scope's node with the newest data. Throws a UserError if a scope's volumes have different system identifiers. */
export function pickNewestNodes(survey: Survey, nodes: readonly NodePlan[]): Map<string, string> {
  const all = nodes.flatMap(({ name, scope, volumeMount: { volume } }) => {
    const data = survey[name];
    return data && "system" in data ? [{ name, scope, volume, ...data }] : [];
  });
  const scopes = [...Map.groupBy(all, ({ scope }) => scope)].map(([scope, directories]) => {
    refuseMixedSystems(directories);
    const [newest] = directories.sort((a, b) => b.timeline - a.timeline || b.end - a.end);
    return [scope, newest!.name] as const;
  });
  return new Map(scopes);
}

function refuseMixedSystems(directories: readonly (DataDirectory & { readonly volume: string })[]): void {
  const systems = Map.groupBy(directories, ({ system }) => system);
  if (systems.size === 1) return;
  const lines = [...systems].map(([system, group]) => `  ${group.map(({ volume }) => volume).join(", ")}: ${system}`);
  throw new UserError(
    [
      "The data volumes belong to different PostgreSQL clusters; their system identifiers are:",
      ...lines,
      "Nothing was changed. Keep the volumes of one cluster: `docker volume rm` the others if they are not needed, or give this stack",
      "another name. A node without a volume is cloned from the primary.",
    ].join("\n"),
  );
}

/**
 * The volumes that `up` would adopt by name, however they were created, and the labelled volumes of nodes that are no
 * longer declared.
 */
export async function dataVolumes({ stack, nodes }: ClusterPlan, docker: Docker): Promise<Docker.Volume[]> {
  const declared = new Set([...nodes.map(({ volumeMount }) => volumeMount.volume), backupsVolume(stack)]);
  const { Volumes } = await docker.listVolumes();
  const isLabelled = ({ Name, Labels }: Docker.VolumeInspectInfo) =>
    Labels?.[labels.stack] === stack && Name.endsWith("-data");
  // Docker returns null for no volumes, despite the type.
  const volumes = (Volumes ?? []).filter((each) => declared.has(each.Name) || isLabelled(each));
  return volumes.map(({ Name }) => docker.getVolume(Name));
}

/** The backups from which a cluster that has lost its data could be restored. */
type AvailableBackups = "backups elsewhere" | "backups in a volume" | "no backups";

/**
 * Explains the loss if none of a cluster's data volumes exists. Undefined if one does, or if a host is unreachable. In
 * mode logical only the publisher counts, because subscribers can be reinitialised.
 */
export async function findDataLoss(plan: ClusterPlan): Promise<string | undefined> {
  if ((await findUnreachableHosts(plan)).size > 0) return undefined;
  const listed = await Promise.all((await findReachableEngines(plan)).map((engine) => engine.listVolumes()));
  // Docker returns null for no volumes, despite the type.
  const present = new Set(listed.flatMap(({ Volumes }) => (Volumes ?? []).map(({ Name }) => Name)));
  // A folder outlives its volume. The hook that writes the config files finds out whether the folder has data.
  if (clientNodes(plan).some(({ volumeMount, dataFolder }) => dataFolder || present.has(volumeMount.volume)))
    return undefined;
  return explainLoss(plan, present.has(backupsVolume(plan.stack)));
}

const clientNodes = (plan: ClusterPlan): readonly NodePlan[] =>
  plan.nodes.filter(({ scope }) => isClientScope(plan, scope));

/** `hasVolume`: whether the backups volume exists, which matters if the backups are not in a folder or bucket. */
export function explainLoss(plan: ClusterPlan, hasVolume: boolean): string {
  const { stack, backups: { repository, second } = {} } = plan;
  const isElsewhere = repository?.folder !== undefined || repository?.s3 !== undefined;
  const inVolume = repository && hasVolume ? "backups in a volume" : "no backups";
  const text = describeDataLoss(stack, clientNodes(plan), isElsewhere || second ? "backups elsewhere" : inVolume);
  return second ? `${text}\nTo restore from the second repository, add --repository second.` : text;
}

/** The message for lost data: how to recover it, and how to start with an empty database instead. */
export function describeDataLoss(stack: string, nodes: readonly NodePlan[], backups: AvailableBackups): string {
  const volumes = nodes.map(({ volumeMount }) => volumeMount.volume).join(", ");
  const recovery =
    backups === "no backups"
      ? `A copy of this machine, such as a snapshot, may have the volumes: restore one of them, and run \`up\` again.`
      : `The data exists only in the backups. To restore it: ${commandLine("restore")} --stack ${stack} --in-place`;
  const newRepository = backups === "backups elsewhere" ? "choose another folder or path in `backups`, and " : "";
  const folders = [...new Set(nodes.flatMap(({ dataFolder }) => dataFolder ?? []))].join(", ");
  const mount = folders && `Check that the disk with ${folders} is mounted, and run \`up\` again. If it is mounted:\n`;
  return `${mount}The data of ${nodes.map(({ name }) => name).join(", ")} is gone: ${stack} had a database, and its data volumes are missing or empty (${volumes}).
${recovery}
For an empty database: ${newRepository}${commandLine("destroy")} --stack ${stack} --delete-data && ${commandLine("up")} --stack ${stack}`;
}

/**
 * Why there is not enough disk space to clone the new nodes; undefined if there is. Checks the disk with Docker's
 * volumes. A volume that already exists is not counted: it may be on another disk, and already have its data.
 * Throws Unreadable only for nodes that the edit adds: the repair of a lost volume must not depend on a primary.
 */
export async function findDiskShortage(before: ClusterPlan, after: ClusterPlan): Promise<string | undefined> {
  const shortages = containersWithRole(before, "arbiter").map((arbiter) => findShortageOnHost(arbiter, before, after));
  return (await Promise.all(shortages)).find((shortage) => shortage !== undefined);
}

/** Checks the host of one arbiter. */
async function findShortageOnHost(
  { name, host }: ContainerPlan,
  before: ClusterPlan,
  after: ClusterPlan,
): Promise<string | undefined> {
  const engine = engineOf(before, host);
  if (host !== undefined && (await findPingError(engine))) return undefined;
  const { Volumes } = await engine.listVolumes();
  const present = new Set(Volumes.map(({ Name }) => Name));
  const added = after.nodes.filter(
    (node) => node.host === host && !node.dataFolder && !present.has(node.volumeMount.volume),
  );
  const newNodes = added.filter((node) => !before.nodes.some((each) => each.name === node.name));
  const remedy = `\`${commandLine("up")} --stack ${after.stack}\` without the new nodes; then add them again`;
  await using connections = new Connections();
  const sizes = await Promise.all(
    before.scopes.map(async (scope) => {
      const copies = added.filter((node) => node.scope === scope.name).length;
      const patroni = new Patroni(before, scope);
      if (newNodes.some((node) => node.scope === scope.name)) await requirePrimary(patroni, connections, remedy);
      return copies === 0 ? 0 : copies * (await readDataBytes(patroni, connections));
    }),
  );
  const needed = sizes.reduce((sum, size) => sum + size, 0);
  const space = needed > 0 ? await readDiskSpace(containerOf(before, name), paths.etcd) : undefined;
  if (needed > 0 && space === undefined && newNodes.length > 0)
    throw new Unreadable(`${name} does not report its free disk space`, remedy);
  if (space === undefined || space.free >= needed + reservedDiskBytes(space.size)) return undefined;
  const names = added.map(({ name }) => name).join(", ");
  return `not enough disk space for ${names}: cloning needs ${formatBytes(needed)}, and the disk with Docker's volumes has ${formatBytes(space.free)} free, of which ${formatBytes(reservedDiskBytes(space.size))} are reserved for the running containers`;
}

/** The size of a scope's data in bytes; 0 if there is no primary to clone from. */
async function readDataBytes(patroni: Patroni, connections: Connections): Promise<number> {
  const query = "select sum(pg_tablespace_size(oid))::float8 as bytes from pg_tablespace";
  const answer = await patroni.queryPrimary(connections, (client) => client.query(query));
  return answer?.rows[0].bytes ?? 0;
}
