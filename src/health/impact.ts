import { withKind } from "../features/backups/services.ts";
import { clientScope } from "../model/clusterPlan.ts";
import { type Finding, headlineOf } from "../model/finding.ts";
import { describeExhaustedConnections, type Evidence, membersOf, primaryOf, serverOf } from "../observe/evidence.ts";
import { formatMinute } from "../util/units.ts";
import { synchronousCommitState } from "./checks/cluster.ts";
import { isDiskFull } from "./checks/disks.ts";

/** What the state of a cluster means for its users. */
export interface Impact {
  /** Whether clients can work, and otherwise what they suffer. */
  readonly clients: string;
  /** Whether backups and point-in-time recovery work. */
  readonly recovery: string;
}

/** `down`: why clients cannot write. */
export const describeImpact = (evidence: Evidence, findings: readonly Finding[], down: readonly string[]): Impact => ({
  clients: down.length > 0 ? describeOutage(down[0]!) : describeClients(evidence, findings),
  recovery: describeRecovery(evidence, findings) + describeSecondRepository(evidence, findings),
});

const describeOutage = (reason: string) =>
  reason.startsWith("clients ") ? reason.replace("c", "C") : `Clients cannot write: ${reason}`;

/**
 * Why clients cannot write to their scope, which in mode logical is the publisher's. `isReachable`: the endpoint
 * accepts connections, so there is a primary, even if it cannot be inspected or is too busy to report its state.
 */
export function reasonsDown(evidence: Evidence, isReachable: boolean): string[] {
  const scope = clientScope(evidence.plan);
  const { name: primary, server } = primaryOf(evidence, scope) ?? {};
  const leader = primary ?? membersOf(evidence, scope.name).find(({ role }) => role === "leader")?.name;
  const exhausted = leader && describeExhaustedConnections(evidence, scope, leader);
  if (exhausted) return [`no client can log in on ${leader}: ${exhausted}`];
  if (!primary || !server) return isReachable ? [] : ["no node accepts writes"];
  if (isDiskFull(evidence, primary)) return [`the disk of the primary, ${primary}, is full`];
  const { required, connected, blocked } = synchronousCommitState(server);
  return blocked
    ? [`commits are blocked on ${primary}; synchronous standbys connected: ${connected} of ${required}`]
    : [];
}

/** The checks whose failure clients notice. */
const clientChecks = [
  "closed",
  "lost",
  "clients",
  "pool",
  "client-host",
  "locks",
  "queue",
  "crashes",
  "commit",
  "lag",
  "subscription",
];

function describeClients(evidence: Evidence, findings: readonly Finding[]): string {
  const { plan, containers } = evidence;
  const noticed = findings.find(
    ({ result, check, breaks }) => result === "bad" && (clientChecks.includes(check) || breaks?.includes("commits")),
  );
  if (noticed) return `Clients are affected: ${headlineOf(noticed)}`;
  const scope = clientScope(plan);
  if (!primaryOf(evidence, scope)) return "Clients can connect, but the primary could not be inspected";
  if (findings.some(({ check, ok }) => check === "declared" && !ok))
    return "Clients can reach the primary, but their roles or databases may not be as declared";
  const unusable = plan.containers
    .filter(({ name, role }) => /^(proxy|pool)/.test(role) && containers[name]?.state !== "running")
    .map(({ name }) => name);
  const hasNoStandby = scope.nodes.length > 1 && !scope.nodes.some((node) => serverOf(evidence, node)?.standby);
  return [
    "Clients can read and write",
    ...(unusable.length > 0 ? [`${unusable.join(", ")} cannot be reached`] : []),
    ...(hasNoStandby ? ["no standby responds for the read-only port"] : []),
  ].join("; ");
}

export const recoveryUnknown = "Whether backups and point-in-time recovery work is unknown";

function describeRecovery(
  { plan, containers, backups, backupService }: Evidence,
  findings: readonly Finding[],
): string {
  if (!plan.backups) return "Backups are turned off, so point-in-time recovery is not possible";
  const { host } = backupService ?? plan.backups;
  const { state = "drained" } = containers[withKind("backup", backupService ?? {})] ?? {};
  const stopped = "no backups are taken and no WAL is archived, so point-in-time recovery does not cover new commits";
  if (state === "unknown") return `While host ${host} is down, ${stopped}`;
  const dropped = findings.find(({ code }) => code === "dropped");
  if (dropped) return `Point-in-time recovery has a gap: ${headlineOf(dropped)}`;
  if (state === "drained") return `While host ${host} is drained, ${stopped}`;
  if (state !== "running") return `Without the backup container, ${stopped}`;
  if ("noAnswer" in backups || backups.some(({ isScanning }) => isScanning)) return recoveryUnknown;
  const fault = findings.find(({ ok, check }) => !ok && (check === "backup" || check === "archive"));
  if (fault) return `Backups and point-in-time recovery are affected: ${headlineOf(fault)}`;
  const { restorableSince, fault: lastError } = backups.find(({ scope }) => scope === clientScope(plan).name)!;
  if (restorableSince === undefined) return "Point-in-time recovery is not possible until a backup has finished";
  const archive = findings.find(({ check }) => check === "archive");
  if (archive?.code === "gap") return "Point-in-time recovery covers new commits once the running backup has finished";
  const window = `point-in-time recovery is possible from ${formatMinute(restorableSince)}`;
  if (lastError) return `The last backup failed and is retried; ${window} to the last archived WAL`;
  // Without a primary, or without the network, nothing shows that WAL still arrives.
  const isUnproven = !archive || findings.some(({ breaks }) => breaks?.includes("network backup"));
  return isUnproven ? `Backups exist; ${window} to the last archived WAL` : `Backups work; ${window}`;
}

function describeSecondRepository({ plan, secondBackups = [] }: Evidence, findings: readonly Finding[]): string {
  if (!plan.backups?.second) return "";
  const since = "noAnswer" in secondBackups ? undefined : secondBackups[0]?.restorableSince;
  const works = since && findings.every(({ check, ok }) => check !== "second-backup" || ok);
  return `. The second repository ${works ? `works, and reaches back to ${formatMinute(since)}` : "is not up to date"}`;
}
