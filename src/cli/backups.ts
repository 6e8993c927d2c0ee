import { containerOf } from "../docker/clusterContainers.ts";
import { describeLoss } from "../features/backups/losses.ts";
import {
  type Backup,
  describePeriod,
  findActiveService,
  readBackups,
  readStoredBackups,
  type ScopeBackups,
} from "../features/backups/readBackups.ts";
import {
  type BackupService,
  backupContainerFor,
  chooseRepository,
  type RepositoryName,
  repositoriesOf,
  withKind,
} from "../features/backups/services.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { parseRepositoryTime } from "../operations/restore/recoveryTarget.ts";
import { scopesOfOtherVersions } from "../plan/otherVersions.ts";
import { Patroni } from "../postgres/patroni.ts";
import { loadPlan, loadSpec } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr, writeStdout } from "../util/output.ts";
import { textTable } from "../util/textTable.ts";
import { formatAgo, formatBytes, formatMinute } from "../util/units.ts";
import { UserError } from "../util/userError.ts";

interface BackupOptions {
  readonly stack: string;
  readonly repository?: RepositoryName;
  readonly json?: boolean;
  /** By default the backup is differential, if a full one exists. */
  readonly full?: boolean;
  readonly onlyProve?: boolean;
  readonly acceptLoss?: boolean;
  readonly repositoryAt?: string;
}

/** Takes a backup now, and runs a restore test on it. */
export const backup = (options: BackupOptions): Promise<number> =>
  onEachRepository(options, (plan, service) => (options.acceptLoss ? acceptLoss : takeBackup)(plan, service, options));

async function acceptLoss(plan: ClusterPlan, service: BackupService) {
  for (const [index, state] of (await readBackups(plan, service)).entries()) {
    const { name, stanza } = plan.scopes[index]!;
    if (state.lost) await containerOf(plan, backupContainerFor(plan, name, service)).run(["backup", "accept", stanza]);
    const periods = state.lost?.periods.map(describePeriod).join(", ");
    writeStdout(`${titleOf(state)}: ${periods ? `accepted the loss of ${periods}` : "nothing has vanished"}.\n`);
  }
}

async function takeBackup(plan: ClusterPlan, service: BackupService, { stack, full, onlyProve }: BackupOptions) {
  if (service.kind === "second") writeStderr("The second repository:\n");
  const args = onlyProve ? ["prove"] : ["now", full ? "full" : "diff"];
  const { scopes } = plan;
  for (const scope of scopes) {
    const { name, stanza } = scope;
    const say = (line: string) => writeStderr(`${scopes.length > 1 ? `${name}: ` : ""}${line}\n`);
    if (!onlyProve && !(await new Patroni(plan, scope).leader())) {
      say(
        `No primary was found, so the backup may wait for minutes and then fail. Details: ${commandLine("status")} --stack ${stack}`,
      );
    }
    await containerOf(plan, backupContainerFor(plan, name, service)).runStreaming(["backup", ...args, stanza], say);
  }
}

/** Lists the backups. Exit code 1 if the last attempt failed, or backups have vanished. */
export async function backups(options: BackupOptions): Promise<number> {
  const scopes: ScopeBackups[] = [];
  const texts: string[] = [];
  const chosen = options.repositoryAt === undefined ? options : { repository: "first" as const, ...options };
  const code = await onEachRepository(chosen, async (plan, service) => {
    const found = await listRepository(plan, service, parseRepositoryTime(options.repositoryAt, service));
    scopes.push(...found);
    texts.push(...found.map((each) => render(each, plan.stack, service)));
  });
  writeStdout(options.json ? `${JSON.stringify(scopes, null, 2)}\n` : texts.join("\n"));
  return scopes.some(({ fault, lost }) => fault || lost) ? 1 : code;
}

async function listRepository(plan: ClusterPlan, service: BackupService, repositoryAt?: string) {
  const container = containerOf(plan, withKind("backup", service));
  // Monthly backups outlast an upgrade.
  const earlier = service.monthly ? scopesOfOtherVersions(await loadSpec(plan.stack)) : [];
  const others = earlier.filter(({ stanza }) => !plan.scopes.some((each) => each.stanza === stanza));
  if (repositoryAt) return readStoredBackups(container, service, [...plan.scopes, ...others], repositoryAt);
  const current = await readBackups(plan, service);
  if (others.length === 0 || current.some(({ fault }) => fault)) return current;
  return [...current, ...(await readStoredBackups(container, service, others))];
}

/** One repository's failure does not keep `work` from the other. Returns the exit code. */
async function onEachRepository(
  { stack, repository }: BackupOptions,
  work: (plan: ClusterPlan, service: BackupService) => Promise<unknown>,
): Promise<number> {
  const plan = await loadPlan(stack);
  const chosen = chooseRepository(plan, repository);
  const services = repository ? [chosen] : repositoriesOf(plan);
  await prepare({ docker: "answers", cluster: stack });
  let code = 0;
  for (const service of services) {
    await work(plan, service.kind ? service : await findActiveService(plan)).catch((error) => {
      if (services.length === 1 || !(error instanceof UserError)) throw error;
      writeStderr(`${error.message}\n`);
      code = 1;
    });
  }
  return code;
}

const titleOf = ({ scope, repository }: ScopeBackups) => `${scope}${repository ? ", second repository" : ""}`;

function render(info: ScopeBackups, stack: string, service: BackupService): string {
  const now = Date.now();
  const { doing, fault, backups, monthly, periods, damage } = info;
  const loss = describeLoss(info, stack, service);
  const gaps = periods.slice(1).map(({ from }, index) => ({ from: periods[index]!.to, to: from }));
  const describeRestoreTest = ({ proof }: Backup) =>
    proof ? `${formatAgo(now, new Date(proof.at).toISOString())}, in ${proof.seconds} s` : "not yet";
  const rows = [...monthly, ...backups].map((each) => [
    each.label,
    monthly.includes(each) ? "monthly" : each.kind,
    `${formatMinute(each.endedAt)}${monthly.includes(each) ? " only" : ""}`,
    formatBytes(each.bytes),
    formatBytes(each.storedBytes),
    describeRestoreTest(each),
  ]);
  const lines = [
    `${titleOf(info)}:`,
    rows.length > 0 && textTable(["backup", "kind", "restorable from", "database", "stored", "restore test"], rows),
    describeRecoveryWindow(info, now),
    monthly.length > 0 && "A monthly backup restores one moment: `restore --backup LABEL`, without --to.",
    ...gaps.map((gap) => `Gap: ${describePeriod(gap)} cannot be restored.`),
    loss && `Lost: ${loss.detail}.\nWhat to do: ${loss.remedy}`,
    ...damage.map((each) => `Damaged: ${each}`),
    doing && `Now: ${doing}`,
    fault && `The last attempt failed: ${fault}`,
  ];
  return `${lines.filter(Boolean).join("\n")}\n`;
}

/** Describes the recovery window in a sentence. */
function describeRecoveryWindow(info: ScopeBackups, now: number): string {
  const { fault, code, backups, restorableSince, newestWalAt, damage } = info;
  if (!restorableSince && backups.length > 0 && damage.length > 0)
    return "The current state can't be restored until a later backup passes its restore test; times before the damage may be restorable.";
  if (!restorableSince)
    return `Nothing${info.monthly.length > 0 ? " else" : ""} can be restored${fault ? " at the moment" : ""}.`;
  if (code === "other past") return "What the cluster writes now can't be restored.";
  if (fault && !backups.at(-1)?.proof)
    return "The recovery window is uncertain until a backup passes its restore test.";
  const lastWal = newestWalAt ? ` WAL was last archived ${formatAgo(now, new Date(newestWalAt).toISOString())}.` : "";
  if (info.isEndUnknown) {
    const window = `Times from ${formatMinute(restorableSince)} to the end of the WAL archive can be restored.`;
    return `${window}${lastWal} No primary has confirmed that the archive is complete.`;
  }
  return `Any point in time since ${formatMinute(restorableSince)} can be restored.${lastWal}`;
}
