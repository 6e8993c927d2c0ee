import { archiveSlot } from "../../cluster/config/settings.ts";
import { recloneAdvice } from "../../cluster/nodes/reclone.ts";
import type { PrimaryContext, Repair, RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { readUpgradeState } from "../../cluster/upgradeState.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { findHost } from "../../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, type ScopePlan } from "../../model/clusterPlan.ts";
import { type Finding, fail, needing, pass, unknown } from "../../model/finding.ts";
import { internalHostName } from "../../model/paths.ts";
import { limits } from "../../observe/alerts.ts";
import {
  type Evidence,
  type NoAnswer,
  noAnswer,
  type Primary,
  primaryOf,
  type Reading,
} from "../../observe/evidence.ts";
import { commandLine, logsCommand } from "../../util/commandLine.ts";
import { formatAgo, formatBytes, formatMinute, pluralize, walSegmentBytes } from "../../util/units.ts";
import { examineLoss } from "./losses.ts";
import {
  type Backup,
  type BackupContainerError,
  findActiveService,
  hasService,
  readBackups,
  type ScopeBackups,
} from "./readBackups.ts";
import { commandOptions, remedyFor } from "./remedies.ts";
import { type BackupService, backupContainerFor, repositoriesOf, secondService, withKind } from "./services.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    readonly backups: readonly ScopeBackups[] | (NoAnswer & Pick<BackupContainerError, "failedContainer">);
    /** The service from which `backups` was read; by default the main one. */
    readonly backupService?: BackupService;
    readonly secondBackups?: Evidence["backups"];
    /** The last attempts of a standby container that is not active. */
    readonly backupStandby?: Reading<readonly Partial<Pick<ScopeBackups, "fault" | "failures">>[]>;
  }
}

export const backups: RuntimeFeature = {
  reconcile: prepareUpgradeStanza,
  // Read after the servers, so that a WAL file which a server reports as archived is either in the repository or missing, never in transit.
  observe: (plan, servers) => servers.then(() => observeBackups(plan)),
  examine: (evidence) => [...examineBackups(evidence), ...examineStandby(evidence), ...examineSecond(evidence)],
};

async function observeBackups(plan: ClusterPlan): Promise<Partial<Evidence>> {
  if (!plan.backups) return {};
  const read = async (service?: BackupService) =>
    service && hasService(plan, service) ? readBackups(plan, service).catch(unreadable) : [];
  const backupService = await findActiveService(plan);
  const hasIdleStandby = !backupService.kind && hasService(plan, { kind: "standby" });
  const [backups, secondBackups, backupStandby] = await Promise.all([
    read(backupService),
    read(secondService(plan)),
    hasIdleStandby ? containerOf(plan, "backup-standby").run(["backup", "faults"]).then(JSON.parse, noAnswer) : [],
  ]);
  return { backupService, backups, secondBackups, backupStandby };
}

function examineStandby({ plan, containers, backupStandby = [] }: Evidence): Finding[] {
  const log = logsCommand(plan.stack, "backup-standby");
  if ("noAnswer" in backupStandby) {
    // The container check reports one that is not running.
    const isRunning = containers["backup-standby"]?.state === "running";
    return isRunning ? [unknown("backup", backupStandby.noAnswer, log, "backup-standby")] : [];
  }
  const failing = backupStandby.find(({ failures = 0 }) => failures > limits.backupFailures);
  if (!failing) return [];
  const remedy = `its host must reach the bucket too. For details: ${log}`;
  return [needing(fail("backup", `could not take over: ${failing.fault}`, remedy, "backup-standby"), "repository")];
}

function examineSecond(evidence: Evidence): Finding[] {
  const { plan, secondBackups: states = [] } = evidence;
  const service = secondService(plan);
  if (!service) return [];
  const log = logsCommand(plan.stack, "backup-second");
  const labelOf = ({ scope }: ScopeBackups) => (plan.scopes.length > 1 ? scope : undefined);
  const examineScope = (state: ScopeBackups, index: number): Finding => {
    const label = labelOf(state);
    const latest = examineLatest(state, evidence, plan.scopes[index]!, service, label);
    const { lag = 0, fault } = state.copy ?? {};
    if (!latest.ok || lag <= limits.archive) return latest;
    const detail = `its WAL archive is ${Math.round(lag / 60)} min behind${fault ? `: ${fault}` : ""}`;
    return needing(fail("second-backup", detail, log, label), "writes");
  };
  const findings =
    "noAnswer" in states
      ? [unknown("backup", states.noAnswer, log)]
      : states.flatMap((state, index) => [
          ...examineLoss(state, evidence, service, labelOf(state)),
          examineScope(state, index),
        ]);
  if (!hasService(plan, service)) findings.push(describeDrained(service));
  return findings.map((each) => ({ ...each, check: "second-backup" }));
}

const describeDrained = ({ host }: BackupService): Finding =>
  pass(
    "backup",
    `no backups are taken and no WAL is archived while host ${host} is drained; WAL is kept only up to its limit`,
  );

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
  const service: BackupService = evidence.backupService ?? plan.backups;
  if (!hasService(plan, service)) return [describeDrained(service)];
  // A backup container that is not running is reported by the container check.
  const isUnresponsive = "noAnswer" in backups && evidence.containers[withKind("backup", service)]?.state === "running";
  const unresponsive = isUnresponsive
    ? [unknown("backup", backups.noAnswer, logsCommand(plan.stack, backups.failedContainer ?? "backup"))]
    : [];
  const findings = plan.scopes.flatMap((scope) => {
    const primary = primaryOf(evidence, scope);
    const state = "noAnswer" in backups ? undefined : backups.find((each) => each.scope === scope.name)!;
    const label = plan.scopes.length > 1 ? scope.name : undefined;
    return [
      ...(state ? examineLoss(state, evidence, service, label) : []),
      state && examineLatest(state, evidence, scope, service, label),
      ...examineDamagedPages(state?.backups.at(-1), evidence, scope),
      primary && (examineArchiveBacklog(primary, plan) ?? (state && examineWalArchive(state, primary, evidence))),
    ].filter((each) => each !== undefined);
  });
  return [...unresponsive, ...findings];
}

function examineLatest(
  { doing, fault, code, failures, backups, restorableSince, damage, isScanning, periods, protection }: ScopeBackups,
  { plan, at, isForUp, containers }: Evidence,
  scope: ScopePlan,
  service: BackupService,
  label?: string,
): Finding {
  const { stack } = plan;
  const { repository, host } = service;
  const container = withKind("backup", service);
  const takeBackup = `${commandLine("backup")} ${commandOptions(stack, service)}`;
  if (fault && failures > limits.backupFailures) {
    const finding = fail("backup", fault, remedyFor(code, plan, scope, service), label);
    if (code === "test host") return needing(finding, "container restore-test");
    // A fault with a code is the repository's own.
    return code ? finding : needing(finding, "writes");
  }
  const newest = backups.at(-1);
  const underWay = isBackingUp(doing) ? `is under way: ${doing}` : "has not begun yet";
  if (newest === undefined) {
    const isOverdue = !isForUp && at - Date.parse(containers[container]?.since ?? "") > startUpMs;
    if (isBackingUp(doing)) return pass("backup", `the first backup ${underWay}`, label);
    // `up` then finds out whether the backup can begin: see checkArchiving.ts.
    if (!isOverdue) return { ...pass("backup", `the first backup ${underWay}`, label), code: "not begun" };
    const reason = fault ?? doing;
    const detail = `there is no backup, and none is running${reason ? `: ${reason}` : ""}`;
    return needing(fail("backup", detail, takeBackup, label), "writes");
  }
  if (isScanning) {
    const detail = "the backup container has not finished checking the WAL archive for gaps";
    const remedy = `wait a minute. If this lasts longer: ${logsCommand(stack, container)}`;
    return isForUp ? pass("backup", detail, label) : unknown("backup", detail, remedy, label);
  }
  const damageList = damage.slice(0, 3).join(", ");
  if (restorableSince === undefined) {
    const since = periods.length > 0 ? `; changes since ${formatMinute(periods.at(-1)!.to)} cannot be restored` : "";
    const detail = `the repository is damaged: ${damageList}${since}`;
    // The next backup starts automatically, as when backups are turned on again, and may take longer than `up` waits.
    if (!fault && doing && isForUp) return pass("backup", `${damageList}; the next backup ${underWay}`, label);
    return fail("backup", detail, closeGapRemedy(doing, `${takeBackup} --full`), label);
  }
  const ageOf = (time: number) => formatAgo(at, new Date(time).toISOString());
  const lastTested = backups.findLast(({ proof }) => proof);
  const lastTest = lastTested ? `, the last tested backup was taken ${ageOf(lastTested.endedAt)}` : "";
  const restoreTest = newest.proof ? `restore test passed ${ageOf(newest.proof.at)}` : `no restore test yet${lastTest}`;
  const damaged = damage.length > 0 ? `; older backups are damaged: ${damageList}` : "";
  const bucket = protection ? `; the bucket ${protections[protection]}` : "";
  const lossWarning =
    repository.folder || repository.s3 ? "" : `; does not survive the loss of ${host ? `host ${host}` : "this host"}`;
  return pass(
    "backup",
    `${formatBytes(newest.bytes)}, ${ageOf(newest.endedAt)}, ${restoreTest}${damaged}${bucket}${lossWarning}`,
    label,
  );
}

const protections = {
  locked: "is versioned and locked",
  versioned: "is versioned, but not locked",
  none: "is not versioned, so its key can delete the backups for good",
};

/** By the steps that `take_backup` reports. */
const isBackingUp = (doing = ""): boolean => /^((full |differential )?backup\b|copying )/.test(doing);

const closeGapRemedy = (doing: string | undefined, command: string) =>
  `${isBackingUp(doing) ? `wait for the backup that is under way (${doing})` : `\`${command}\``}: point-in-time recovery works again from that backup on`;

/** Reports a node on which a backup found damaged pages. A server only notices the pages that queries read; a backup reads all. */
function examineDamagedPages(newest: Backup | undefined, evidence: Evidence, scope: ScopePlan): Finding[] {
  if (!newest?.avoided) return [];
  const { plan } = evidence;
  const [, address, file] = /^(.*):(.*)$/.exec(newest.avoided)!;
  const addressesOf = (node: string) => [
    internalHostName(node),
    findHost(plan.hosts, containerPlanOf(plan, node).host)?.address,
  ];
  return scope.nodes
    .filter((node) => addressesOf(node).includes(address))
    .map((node) => {
      const backup = `${commandLine("backup")} --stack ${plan.stack}`;
      const remedy = `check the node's disk; ${recloneAdvice(evidence, node, backup)}`;
      return fail(
        "checksums",
        `the last backup found damaged pages in ${file}, and was taken from another node`,
        remedy,
        node,
      );
    });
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

function examineWalArchive(state: ScopeBackups, { name: node, server }: Primary, { plan, isForUp }: Evidence): Finding {
  const { last, lastAt } = server.archiving;
  const { newestWal } = state;
  if (last !== null && newestWal !== undefined && walFileNumber(last) > walFileNumber(newestWal) + 1) {
    const detail = `the WAL archive has a gap after ${newestWal}: backups were turned off, or the repository was unreachable for too long`;
    if (state.doing && isForUp)
      return { ...pass("archive", `${detail}; a backup follows: ${state.doing}`, node), code: "gap" };
    return fail("archive", detail, closeGapRemedy(state.doing, `${commandLine("backup")} --stack ${plan.stack}`), node);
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
  if (!plan.backups || !scope.replicatesFrom || (await withClient(readUpgradeState)).entrance) return;
  await repair("prepare the backup stanza for the new nodes", () =>
    Promise.all(
      repositoriesOf(plan).map((service) =>
        containerOf(plan, backupContainerFor(plan, scope.name, service)).run(["backup", "renew", scope.stanza]),
      ),
    ),
  );
}
