import { archiveSlot } from "../../cluster/config/settings.ts";
import type { PrimaryContext, Repair, RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { readUpgradeState } from "../../cluster/upgradeState.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { findHost } from "../../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, dockerCommand, type ScopePlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { type Finding, fail, needing, pass, unknown } from "../../model/finding.ts";
import { internalHostName } from "../../model/paths.ts";
import { limits } from "../../observe/alerts.ts";
import { type Evidence, type NoAnswer, noAnswer, type Primary, primaryOf } from "../../observe/evidence.ts";
import { recloneCommand } from "../../postgres/patroni.ts";
import { commandLine, logsCommand } from "../../util/commandLine.ts";
import { formatAgo, formatBytes, formatMinute, pluralize, walSegmentBytes } from "../../util/units.ts";
import { backupContainerFor } from "./feature.ts";
import {
  type Backup,
  type BackupContainerError,
  type FaultCode,
  readBackups,
  type ScopeBackups,
} from "./readBackups.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    readonly backups: readonly ScopeBackups[] | (NoAnswer & Pick<BackupContainerError, "failedContainer">);
  }
}

export const backups: RuntimeFeature = {
  reconcile: prepareUpgradeStanza,
  // Read after the servers, so that a WAL file which a server reports as archived is either in the repository or missing, never in transit.
  observe: async (plan, servers) => ({ backups: await servers.then(() => readBackups(plan).catch(unreadable)) }),
  examine: examineBackups,
};

function unreadable(error: BackupContainerError): Evidence["backups"] {
  const { failedContainer } = error;
  return { ...noAnswer(error), ...(failedContainer && { failedContainer }) };
}

/** By then, a backup container that finds no backup has begun one. */
const startUpMs = 60_000;

/** Checks the last backup and its restore test, and that the WAL archive covers everything written since. */
export function examineBackups(evidence: Evidence): Finding[] {
  const { plan, backups } = evidence;
  if (!plan.backups) return [];
  // A backup container that is not running is reported by the container check.
  const isUnresponsive = "noAnswer" in backups && evidence.containers.backup?.state === "running";
  const unresponsive = isUnresponsive
    ? [unknown("backup", backups.noAnswer, logsCommand(plan.stack, backups.failedContainer ?? "backup"))]
    : [];
  const findings = plan.scopes.flatMap((scope) => {
    const primary = primaryOf(evidence, scope);
    const state = "noAnswer" in backups ? undefined : backups.find((each) => each.scope === scope.name)!;
    const label = plan.scopes.length > 1 ? scope.name : undefined;
    return [
      state && examineLatest(state, evidence, scope, label),
      ...examineDamagedPages(state?.backups.at(-1), plan, scope, primary?.name),
      primary && (examineArchiveBacklog(primary, plan) ?? (state && examineWalArchive(state, primary, plan.stack))),
    ].filter((each) => each !== undefined);
  });
  return [...unresponsive, ...findings];
}

function examineLatest(
  { doing, fault, code, failures, backups, restorableSince, damage, isScanning }: ScopeBackups,
  { plan, at, isForUp, containers }: Evidence,
  scope: ScopePlan,
  label?: string,
): Finding {
  const { stack, backups: { repository } = {} } = plan;
  if (fault && failures > limits.backupFailures) {
    const finding = fail("backup", fault, remedyFor(code, plan, scope), label);
    if (code === "test host") return needing(finding, "container restore-test");
    // A fault with a code is the repository's own.
    return code ? finding : needing(finding, "writes");
  }
  const newest = backups.at(-1);
  if (
    newest === undefined &&
    !doing &&
    !fault &&
    !isForUp &&
    at - Date.parse(containers.backup?.since ?? "") > startUpMs
  )
    return fail(
      "backup",
      "there is no backup, and none is running",
      `${commandLine("backup")} --stack ${stack}`,
      label,
    );
  if (newest === undefined) return pass("backup", `the first backup is under way${doing ? `: ${doing}` : ""}`, label);
  if (isScanning) {
    const detail = "the backup container has not finished checking the WAL archive for gaps";
    const remedy = `wait a minute. If this lasts longer: ${logsCommand(stack, "backup")}`;
    return isForUp ? pass("backup", detail, label) : unknown("backup", detail, remedy, label);
  }
  const damageList = damage.slice(0, 3).join(", ");
  if (restorableSince === undefined) {
    const detail = `the repository is damaged: ${damageList}`;
    // The next backup starts automatically, as when backups are turned on again, and may take longer than `up` waits.
    if (!fault && doing && (isForUp || doing.includes("backup")))
      return pass("backup", `${damageList}; the next backup is under way: ${doing}`, label);
    const remedy = `\`${commandLine("backup")} --stack ${stack} --full\`: point-in-time recovery works again from that backup on`;
    return fail("backup", detail, remedy, label);
  }
  const ageOf = (time: number) => formatAgo(at, new Date(time).toISOString());
  const lastTested = backups.findLast(({ proof }) => proof);
  const lastTest = lastTested ? `, the last tested backup was taken ${ageOf(lastTested.endedAt)}` : "";
  const restoreTest = newest.proof ? `restore test passed ${ageOf(newest.proof.at)}` : `no restore test yet${lastTest}`;
  const damaged = damage.length > 0 ? `; older backups are damaged: ${damageList}` : "";
  const { host } = containerPlanOf(plan, "backup");
  const lossWarning =
    repository?.folder || repository?.s3 ? "" : `; does not survive the loss of ${host ? `host ${host}` : "this host"}`;
  return pass(
    "backup",
    `${formatBytes(newest.bytes)}, ${ageOf(newest.endedAt)}, ${restoreTest}${damaged}${lossWarning}`,
    label,
  );
}

/** Reports a node on which a backup found damaged pages. A server only notices the pages that queries read; a backup reads all. */
function examineDamagedPages(
  newest: Backup | undefined,
  plan: ClusterPlan,
  scope: ScopePlan,
  primary?: string,
): Finding[] {
  if (!newest?.avoided) return [];
  const [, address, file] = /^(.*):(.*)$/.exec(newest.avoided)!;
  const addressesOf = (node: string) => [
    internalHostName(node),
    findHost(plan.hosts, containerPlanOf(plan, node).host)?.address,
  ];
  return scope.nodes
    .filter((node) => addressesOf(node).includes(address))
    .map((node) => {
      const switchover = node === primary ? `${commandLine("switchover")} --stack ${plan.stack} && ` : "";
      const remedy = `check the node's disk, then re-clone the node: ${switchover}${recloneCommand(plan, node)} && ${commandLine("backup")} --stack ${plan.stack}`;
      return fail(
        "checksums",
        `the last backup found damaged pages in ${file}, and was taken from another node`,
        remedy,
        node,
      );
    });
}

function remedyFor(code: FaultCode | undefined, plan: ClusterPlan, { stanza, nodes }: ScopePlan): string {
  const { stack } = plan;
  const takeBackup = `${commandLine("backup")} --stack ${stack}`;
  const forget = `${dockerCommand(plan, "exec", "backup")} backup forget ${stanza}`;
  const own = `${dockerCommand(plan, "exec", "backup")} backup own ${stanza}`;
  switch (code) {
    case "other database":
      return `to restore the previous database: \`${commandLine("restore")} --stack ${stack} --in-place\`. To delete its backups instead: ${forget}`;
    case "other cluster":
      return `to test a restore: \`${commandLine("restore")} --stack ${stack} --as NEW\`. If the other cluster is gone, this one takes over the repository after ten minutes, or at once: ${own}`;
    case "other folder":
      return `mount the repository's disk or share, then: \`${dockerCommand(plan, "restart", "backup")}\`. To start a new repository in this folder, let the containers write to it, then: ${own}`;
    case "other past": {
      const command =
        nodes.length > 1 ? `${commandLine("switchover")} --stack ${stack}` : dockerCommand(plan, "restart", nodes[0]!);
      return `\`${command}\`: the cluster then switches to a timeline that the repository does not have yet, and a backup starts automatically`;
    }
    case "live database":
      return `repair this on the primary; the backups can be restored, but have the same fault. Then: ${takeBackup} --full`;
    case "full":
      return `free disk space in the repository; or lower \`backups.days\` in ${stackConfigPath(stack)}, or choose another \`backups.folder\`, and run \`${commandLine("up")} --stack ${stack}\`. Then: ${takeBackup}`;
    case "no room":
      return `backups are taken, but cannot be tested. Set \`backups.restoreTest.folder\` in ${stackConfigPath(stack)} to a folder on a larger disk, and run \`${commandLine("up")} --stack ${stack}\`; or free disk space, then: ${takeBackup} --only-prove`;
    case "test host":
      return `backups are taken, but cannot be tested. Start the host in \`backups.restoreTest.host\`, or choose another, and run \`${commandLine("up")} --stack ${stack}\`. Then: ${takeBackup} --only-prove`;
    case "key":
      // S3 answers both clock skew and a wrong key with status 403.
      return `if the bucket rejects the request's time: correct the Docker host's clock, or find out why requests take minutes. Otherwise set \`backups.s3.accessKey\` and the secret \`s3SecretKey\` to a key that may read, write, list and delete there`;
    case "bucket":
      return `fix the bucket, or \`backups.s3\` in ${stackConfigPath(stack)}. The backup is retried every five minutes; to retry now: ${takeBackup}`;
    case "passphrase":
      return "set the previous `backupPassphrase` again, or choose another folder or path in `backups`";
    case "no index":
      return `restore the missing files, if you have a copy. Otherwise delete the remaining backups, and a new one starts automatically: ${forget}`;
    default:
      return `the backup is retried every five minutes, and a long restore test less often. If the repository is damaged: \`${takeBackup} --full\`. If its folder was moved or remounted: \`${dockerCommand(plan, "restart", "backup")}\`. For details: ${logsCommand(plan.stack, "backup")}`;
  }
}

/** Checks the backlog of WAL archiving. Needs only the primary, so it also works when the repository is down. */
function examineArchiveBacklog({ name: node, server }: Primary, plan: ClusterPlan): Finding | undefined {
  const { waiting, since } = server.archiving;
  const ageSeconds = since === null ? 0 : server.at - since;
  if (ageSeconds <= limits.archive) return undefined;
  const bytes = server.slots.find(({ name }) => name === archiveSlot)?.kept ?? waiting * walSegmentBytes;
  const detail = `WAL archiving is ${Math.round(ageSeconds / 60)} min behind: ${pluralize(waiting, "WAL file")} (${formatBytes(bytes)}) not archived`;
  const logs = `\`${logsCommand(plan.stack, "backup")}\`, and ${logsCommand(plan.stack, node)}`;
  return fail("archive", detail, logs, node);
}

function examineWalArchive(state: ScopeBackups, { name: node, server }: Primary, stack: string): Finding {
  const { last, lastAt } = server.archiving;
  const { newestWal } = state;
  if (last !== null && newestWal !== undefined && walFileNumber(last) > walFileNumber(newestWal) + 1) {
    const detail = `the WAL archive has a gap after ${newestWal}: backups were turned off, or the repository was unreachable for too long`;
    if (state.doing)
      return { ...pass("archive", `${detail}; the next backup is under way: ${state.doing}`, node), code: "gap" };
    const remedy = `\`${commandLine("backup")} --stack ${stack}\`: point-in-time recovery works again from that backup on`;
    return fail("archive", detail, remedy, node);
  }
  const newest =
    lastAt === null
      ? "the first WAL file is not full yet"
      : `WAL last archived ${Math.round(server.at - lastAt)} s ago`;
  const { restorableSince: start, fault } = state;
  const recoveryWindow = start && !fault ? `; point-in-time recovery is possible from ${formatMinute(start)}` : "";
  return pass("archive", `${newest}${recoveryWindow}`, node);
}

/** The sequence number of a WAL file, regardless of its timeline. */
const walFileNumber = (file: string) =>
  Number.parseInt(file.slice(8, 16), 16) * 256 + Number.parseInt(file.slice(16, 24), 16);

/** Lets the new nodes of an upgrade use a stanza that earlier nodes may have used. The earlier backups stay until they expire. */
async function prepareUpgradeStanza({ plan, scope, withClient }: PrimaryContext, repair: Repair): Promise<void> {
  if (!plan.backups || !scope.follows || (await withClient(readUpgradeState)).entrance) return;
  await repair("prepare the backup stanza for the new nodes", () =>
    containerOf(plan, backupContainerFor(plan, scope.name)).run(["backup", "renew", scope.stanza]),
  );
}
