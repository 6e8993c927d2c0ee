import { archiveSlot, secondArchiveSlot } from "../../cluster/config/settings.ts";
import { describeInodeShortage, isFull, isNearlyFull } from "../../docker/diskSpace.ts";
import { clientScope, containerPlanOf } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { breaking, type Dependency, type Finding, fail, needing } from "../../model/finding.ts";
import { onSameSite } from "../../model/sites.ts";
import { limits } from "../../observe/alerts.ts";
import { type Evidence, primaryOf } from "../../observe/evidence.ts";
import type { Metric } from "../../observe/metrics.ts";
import { commandLine, logsCommand, shellQuote, superuserPsql } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";

export function isDiskFull({ diskSpace }: Evidence, name: string): boolean {
  const space = diskSpace?.[name];
  return space !== undefined && isFull(space);
}

/** Checks the disks of all containers with data. A full disk stops PostgreSQL, and also etcd, which elects the primary. */
export function examineDisks(evidence: Evidence): Finding[] {
  const findings = [...examineDiskUsage(evidence), ...examineDiskSpace(evidence)];
  return findings.map((finding) => withSwitchover(evidence, finding));
}

function examineDiskSpace(evidence: Evidence): Finding[] {
  const { plan, diskSpace = {} } = evidence;
  return Object.entries(diskSpace).flatMap(([name, space]) => {
    if (space === undefined || !(isNearlyFull(space) || isDiskFull(evidence, name))) return [];
    const state =
      space.free === 0
        ? "is full"
        : `is nearly full: ${formatBytes(space.free)} of ${formatBytes(space.size)} are free${describeInodeShortage(space)}`;
    const detail = `the disk with ${folderOf(plan, name) ?? space.path} ${state}`;
    const finding = breaking(
      needing(fail("disk", detail, findFilesRemedy(plan, name), name), `disk ${name}`),
      `disk ${name}`,
    );
    if (!isDiskFull(evidence, name)) return finding;
    const isPrimary = primaryOf(evidence, clientScope(plan))?.name === name;
    return breaking(finding, `container ${name}`, ...(isPrimary ? ["commits" as const] : []));
  });
}

/** If the primary's disk is nearly full and a standby's has room, a switchover is the quickest way to keep writes working. */
function withSwitchover(evidence: Evidence, finding: Finding): Finding {
  const { plan, diskSpace = {} } = evidence;
  const primary = primaryOf(evidence, clientScope(plan));
  const space = primary && diskSpace[primary.name];
  if (!space || !finding.breaks?.includes(`disk ${primary.name}`)) return finding;
  if (!isNearlyFull(space) && !isDiskFull(evidence, primary.name)) return finding;
  const candidate = onSameSite(plan, containerPlanOf(plan, primary.name), plan.nodes).find(({ name }) => {
    const other = diskSpace[name];
    const isStreaming = primary.server.standbys.some((each) => each.name === name && each.state === "streaming");
    return isStreaming && other && !isNearlyFull(other) && other.free > (1 - limits.disk) * other.size;
  });
  if (!candidate) return finding;
  const switchover = `${commandLine("switchover")} --stack ${plan.stack} --to ${candidate.name}`;
  return { ...finding, remedy: `\`${switchover}\` moves the writes to a disk with room. Then ${finding.remedy}` };
}

/** The folder of the host that has a container's data; undefined for Docker's own folder. */
const folderOf = (plan: Evidence["plan"], name: string): string | undefined =>
  plan.nodes.find((node) => node.name === name)?.dataFolder ?? containerPlanOf(plan, name).folder?.host;

/** `du -x` stays on one file system, so it has to start at the mount point of the right one. */
function findFilesRemedy(plan: Evidence["plan"], name: string): string {
  const folder = folderOf(plan, name);
  const path = folder ? shellQuote(folder) : `"$(docker info -f '{{.DockerRootDir}}')"`;
  const du = `sudo du -axh --max-depth 3 "$(df --output=target ${path} | tail -1)" | sort -h | tail`;
  const { host } = containerPlanOf(plan, name);
  const images = folder ? "" : ", and `docker system df`";
  return `free disk space${host ? ` on host ${host}` : ""}; to find what uses it: \`${du}\`${images}`;
}

interface DiskUsage {
  readonly label: string;
  readonly bytes: number;
  readonly remedy: string;
  readonly needs?: readonly Dependency[];
}

/** Warns before a disk is full, with a breakdown of what uses the space. Containers that share a disk are reported together. */
export function examineDiskUsage({ plan, metrics = {} }: Pick<Evidence, "plan" | "metrics">): Finding[] {
  const disks = Map.groupBy(
    Object.entries(metrics),
    ([name, all]) => `${containerPlanOf(plan, name).host} ${sum(all, "disk_device")}`,
  );
  return [...disks.values()].flatMap((containers) => {
    const [, first] = containers[0]!;
    const used = sum(first, "disk_used_ratio");
    if (used <= limits.disk) return [];
    const [size, free] = [sum(first, "disk_size_bytes"), sum(first, "disk_free_bytes")];
    const usages = breakDownUsage(plan, containers, size - free).sort((one, other) => other.bytes - one.bytes);
    const breakdown = usages.map(({ label, bytes }) => `${formatBytes(bytes)} ${label}`).join(", ");
    const names = containers.map(([name]) => name).join(", ");
    const name = first.find((each) => each.name === "disk_device")?.labels.filesystem ?? "";
    const detail = `the disk ${name} with the data of ${names} is ${Math.floor(100 * used)} % full: ${formatBytes(free)} of ${formatBytes(size)} are free. Usage: ${breakdown}`;
    const finding = needing(fail("disk", detail, usages[0]!.remedy), ...(usages[0]!.needs ?? []));
    return [breaking(finding, ...containers.map(([each]) => `disk ${each}` as const))];
  });
}

function breakDownUsage(
  plan: Evidence["plan"],
  containers: readonly [string, readonly Metric[]][],
  used: number,
): DiskUsage[] {
  const all = containers.flatMap(([, metrics]) => metrics);
  const usedBy = (by: string) =>
    sum(
      all.filter(({ labels }) => labels.by === by),
      "disk_used_bytes",
    );
  const slots = containers.flatMap(([node, metrics]) =>
    metrics.flatMap(({ name, labels, value }) =>
      name === "slot_kept_bytes" ? [{ node, slot: labels.slot!, bytes: value }] : [],
    ),
  );
  const [slot] = slots.sort((one, other) => other.bytes - one.bytes);
  const [wal, databases, backups] = [usedBy("WAL"), usedBy("databases"), sum(all, "backup_bytes")];
  const slotRetainsWal = slot !== undefined && slot.bytes > wal / 2;
  const file = stackConfigPath(plan.stack);
  return [
    {
      label: `of WAL${slotRetainsWal ? `, retained by slot ${slot.slot}` : ""}`,
      bytes: wal,
      needs: slotRetainsWal && slot.slot === archiveSlot ? ["archive", "container backup"] : [],
      remedy: slotRetainsWal ? slotRemedy(plan, slot) : `lower \`max_wal_size\` in ${file}, or enlarge the disk`,
    },
    {
      label: "of databases",
      bytes: databases,
      remedy:
        "enlarge the disk, or drop or truncate unneeded tables; `vacuum full` needs free space for a copy of the table",
    },
    {
      label: "of backups",
      bytes: backups,
      remedy: `lower \`backups.days\` in ${file}, or move the backups to another disk with \`backups.folder\``,
    },
    {
      label: backups > 0 ? "of archived WAL or files outside this cluster" : "of files outside this cluster",
      bytes: Math.max(0, used - wal - databases - backups),
      remedy: findFilesRemedy(plan, containers[0]![0]),
    },
  ];
}

function slotRemedy(plan: Evidence["plan"], { node, slot }: { readonly node: string; readonly slot: string }): string {
  if (slot === archiveSlot)
    return `this WAL has not been archived yet; the log says why: ${logsCommand(plan.stack, node)}`;
  if (slot === secondArchiveSlot)
    return `the second repository lacks this WAL; the log says why: ${logsCommand(plan.stack, "backup-second")}`;
  const drop = `${superuserPsql(plan.stack, node)} -d postgres -c "select pg_drop_replication_slot('${slot}')"`;
  return `resume the client that reads from this slot. If the slot is no longer needed: ${drop}`;
}

const sum = (metrics: readonly Metric[], name: string): number =>
  metrics.reduce((total, each) => total + (each.name === name ? each.value : 0), 0);
