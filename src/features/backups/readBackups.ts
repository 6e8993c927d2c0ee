import { containerOf } from "../../docker/clusterContainers.ts";
import { type Container, ignoreUnreachableHost } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import type { ClusterPlan, ScopePlan } from "../../model/clusterPlan.ts";
import { formatMinute } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { backupProgram } from "./runRestore.ts";
import { type BackupService, backupContainerFor, withKind } from "./services.ts";

/** The backup state of one scope, as `backups --json` prints it. Times are in milliseconds since the epoch, sizes in bytes. */
export interface ScopeBackups {
  readonly scope: string;
  /** Only for the second repository, with the seconds since it last had all completed WAL files. */
  readonly repository?: "second";
  readonly copy?: { readonly lag: number; readonly fault: string | null };
  /** What the backup container is doing now. */
  readonly doing?: string;
  /** Why the last attempt failed; cleared by the next success. `failures` counts the attempts that have failed in a row. */
  readonly fault?: string;
  readonly code?: FaultCode;
  readonly failures: number;
  /** Oldest first. */
  readonly backups: readonly Backup[];
  /** Full backups from before the recovery window, each of which restores only its own end. */
  readonly monthly: readonly Backup[];
  /** What can be restored, apart from the monthly backups. Between two periods, WAL is missing. */
  readonly periods: readonly Period[];
  /** What could be restored until backups or WAL vanished, unless that loss was accepted. The last scan that missed nothing was at `intactAt`. */
  readonly lost?: { readonly periods: readonly Period[]; readonly intactAt: number };
  /** Set if etcd has not told the backup container what the repository used to have. */
  readonly isLossUnknown?: true;
  /** For a bucket whose key may ask: what keeps objects that are deleted. */
  readonly protection?: "locked" | "versioned" | "none";
  /** The start of the point-in-time recovery window; undefined if there is no such window. */
  readonly restorableSince?: number;
  /** Set if no primary answered at the last scan, so that WAL may be missing after `newestWal`. */
  readonly isEndUnknown?: true;
  /** Set until a large archive has been listed for the first time, so that the window is not known. */
  readonly isScanning?: true;
  /** The damage that the last verification of the repository found, and the files that are missing now. */
  readonly damage: readonly string[];
  /** The newest file in the WAL archive. */
  readonly newestWal?: string;
  readonly newestWalAt?: number;
}

export interface Period {
  readonly from: number;
  readonly to: number;
}

/** Failures that need an operator. The backup program in the image reports these codes. */
export type FaultCode =
  | "other database"
  | "other cluster"
  | "other folder"
  | "other past"
  | "passphrase"
  | "no index"
  | "live database"
  | "full"
  | "no room"
  | "test host"
  | "key"
  | "bucket";

export interface Backup {
  readonly label: string;
  readonly kind: "full" | "differential" | "incremental";
  readonly startedAt: number;
  /** The earliest recovery target of this backup. */
  readonly endedAt: number;
  /** The size of the database, and the space that this backup takes in the repository. */
  readonly bytes: number;
  readonly storedBytes: number;
  /** The last successful restore test; undefined until there has been one. */
  readonly proof?: RestoreTest;
  /** Set if this backup was taken from the primary because a standby's file had damaged pages: that file, as `host:path`. */
  readonly avoided?: string;
}

interface RestoreTest {
  readonly at: number;
  readonly seconds: number;
  /** How many rows the test counted, and in how many tables. */
  readonly rows: number;
  readonly tables: number;
  /** Set until the whole repository has been verified, if that is due: the number of the last WAL file to verify. */
  readonly unverified?: number;
  /** Set if the test verified the whole repository: the start of the recovery window, and the damage found. */
  readonly repository?: { readonly since: number | null; readonly damage: readonly string[] };
}

/** `status` and `up` must not hang with the repository. */
const listTimeoutSeconds = 60;
const timeoutExitCode = 124;

/** An error of `readBackups`. During an upgrade there are two backup containers, and `failedContainer` is the one that has failed. */
export type BackupContainerError = Error & { readonly failedContainer?: string };

const kinds = { full: "full", diff: "differential", incr: "incremental" } as const;

/** The first repository's main service, or its standby while the main container is drained or not running. */
export async function findActiveService(plan: ClusterPlan): Promise<BackupService> {
  const standby = plan.containers.find(({ name }) => name === "backup-standby");
  if (!standby) return plan.backups!;
  const main = hasService(plan, {})
    ? await containerOf(plan, "backup").inspect().catch(ignoreUnreachableHost)
    : undefined;
  return main?.State.Status === "running" ? plan.backups! : { ...plan.backups!, host: standby.host!, kind: "standby" };
}

/** False also in a plan without the service's drained host. */
export const hasService = (plan: ClusterPlan, service: Pick<BackupService, "kind">): boolean =>
  plan.containers.some(({ name }) => name === withKind("backup", service));

/** Queries the backup containers, which need not reach the nodes. Throws ContainerNotRunning or a UserError, as a BackupContainerError. */
export async function readBackups(plan: ClusterPlan, chosen?: BackupService): Promise<readonly ScopeBackups[]> {
  if (!plan.backups) return [];
  const service = chosen ?? (await findActiveService(plan));
  const names = new Set(plan.scopes.map(({ name }) => backupContainerFor(plan, name, service)));
  const lists = [...names].map((name) =>
    listIn(containerOf(plan, name), ["backup", "list"], listTimeoutSeconds).catch((error) =>
      Promise.reject(Object.assign(error, { failedContainer: name })),
    ),
  );
  const byStanza: Readonly<Record<string, StanzaInfo>> = Object.assign({}, ...(await Promise.all(lists)));
  return plan.scopes.map(({ name, stanza }) => parseStanza(name, byStanza[stanza] ?? {}, service));
}

/** Reads only the repository, also for scopes that no longer exist. Leaves out those without backups. */
export async function readStoredBackups(
  container: Container,
  service: BackupService,
  scopes: readonly Pick<ScopePlan, "name" | "stanza">[],
  repositoryAt?: string,
): Promise<readonly ScopeBackups[]> {
  const command = [...backupProgram(repositoryAt), "stored", ...scopes.map(({ stanza }) => stanza)];
  const byStanza = await listIn(container, command, 10 * listTimeoutSeconds); // lists every WAL file
  return scopes.flatMap(({ name, stanza }) => (byStanza[stanza] ? parseStanza(name, byStanza[stanza], service) : []));
}

async function listIn(
  container: Container,
  command: readonly string[],
  seconds: number,
): Promise<Record<string, StanzaInfo>> {
  const { exitCode, stdout, stderr } = await Shell.in(container).run('timeout "$@"', `${seconds}`, ...command);
  if (exitCode === timeoutExitCode)
    throw new UserError(`${container.name}: no answer from the repository in ${seconds} s`);
  if (exitCode !== 0) throw new UserError(`${container.name}: ${stderr.trim()}`);
  return JSON.parse(stdout);
}

function parseStanza(scope: string, listed: StanzaInfo, service: BackupService): ScopeBackups {
  const { doing, fault, code, failures = 0, newest_wal: newestWal, newest_at, record, protection } = listed;
  const backups = (listed.backup ?? []).map(parseBackup);
  const verified = backups.findLast(({ proof }) => proof?.repository)?.proof?.repository;
  // Since that verification, backups may have expired and files may have been removed. A failed scan shows no window.
  const hasScanFailed = listed.since === undefined && (fault || listed.scanning);
  const bounds = [verified?.since, hasScanFailed ? null : listed.since && listed.since * 1000];
  const [oldest] = backups.filter(({ endedAt }) => bounds.every((since) => since !== null && endedAt >= (since ?? 0)));
  return {
    scope,
    ...(service.kind === "second" && { repository: service.kind }),
    ...(listed.copy && { copy: listed.copy }),
    ...(doing && { doing }),
    ...(fault && { fault }),
    ...(code && { code }),
    failures,
    backups,
    monthly: (listed.monthly ?? []).map(parseBackup),
    periods: (listed.periods ?? []).map(parsePeriod),
    ...(record?.lost?.length && { lost: { periods: record.lost.map(parsePeriod), intactAt: record.intact_at * 1000 } }),
    ...(record === null && { isLossUnknown: true as const }),
    ...(protection && { protection }),
    ...(oldest && { restorableSince: oldest.endedAt }),
    ...(listed.lead === null && { isEndUnknown: true as const }),
    ...(listed.scanning && { isScanning: true as const }),
    damage: [...new Set([...(verified?.damage ?? []), ...(listed.missing ?? [])])],
    ...(newestWal && { newestWal }),
    ...(newest_at && { newestWalAt: newest_at * 1000 }),
  };
}

type ListedPeriod = readonly [from: number, to: number];

const parsePeriod = ([from, to]: ListedPeriod): Period => ({ from: from * 1000, to: to * 1000 });

export const describePeriod = ({ from, to }: Period): string =>
  from === to ? formatMinute(from) : `${formatMinute(from)} to ${formatMinute(to)}`;

/** One stanza in the output of `backup list`: the backup program's own state, and the data of `pgbackrest info`. */
interface StanzaInfo extends Pick<ScopeBackups, "copy"> {
  readonly doing?: string | null;
  readonly fault?: string | null;
  readonly code?: FaultCode | null;
  readonly failures?: number;
  readonly backup?: readonly BackupInfo[];
  readonly monthly?: readonly BackupInfo[];
  readonly periods?: readonly ListedPeriod[];
  readonly record?: { readonly lost?: readonly ListedPeriod[]; readonly intact_at: number } | null;
  readonly protection?: ScopeBackups["protection"] | null;
  readonly newest_wal?: string | null;
  readonly newest_at?: number | null;
  /** Judged by the files that exist: the start of the recovery window, and the missing files that limit the window. */
  readonly since?: number | null;
  readonly missing?: readonly string[];
  readonly scanning?: true;
  /** The primary's timeline and first unarchived segment, with which the files were compared. */
  readonly lead?: readonly [number, number] | null;
}

/** One backup in the output of `pgbackrest info --output=json`. */
interface BackupInfo {
  readonly label: string;
  readonly type: keyof typeof kinds;
  readonly timestamp: { readonly start: number; readonly stop: number };
  readonly info: { readonly size: number; readonly repository: { readonly delta: number } };
  readonly annotation?: { readonly proof?: string; readonly avoided?: string };
}

function parseBackup({ label, type, timestamp, info, annotation }: BackupInfo): Backup {
  const proof =
    annotation?.proof &&
    JSON.parse(annotation.proof, (key, value) => ((key === "at" || key === "since") && value ? value * 1000 : value));
  return {
    label,
    kind: kinds[type],
    startedAt: timestamp.start * 1000,
    endedAt: timestamp.stop * 1000,
    bytes: info.size,
    storedBytes: info.repository.delta,
    ...(proof && { proof }),
    ...(annotation?.avoided && { avoided: annotation.avoided }),
  };
}
