import { containerOf } from "../docker/clusterContainers.ts";
import { type Backup, findActiveService, readBackups, type ScopeBackups } from "../features/backups/readBackups.ts";
import {
  type BackupService,
  backupContainerFor,
  chooseRepository,
  type RepositoryName,
  repositoriesOf,
} from "../features/backups/services.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { Patroni } from "../postgres/patroni.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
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
}

/** Takes a backup now, and runs a restore test on it. */
export const backup = (options: BackupOptions): Promise<number> =>
  onEachRepository(options, (plan, service) => takeBackup(plan, service, options));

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

/** Lists the backups. Exit code 1 if the last attempt failed. */
export async function backups(options: BackupOptions): Promise<number> {
  const scopes: ScopeBackups[] = [];
  const code = await onEachRepository(options, async (plan, service) =>
    scopes.push(...(await readBackups(plan, service))),
  );
  writeStdout(options.json ? `${JSON.stringify(scopes, null, 2)}\n` : scopes.map(render).join("\n"));
  return scopes.some(({ fault }) => fault) ? 1 : code;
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

function render(info: ScopeBackups): string {
  const now = Date.now();
  const { scope, doing, fault, backups, damage } = info;
  const describeRestoreTest = ({ proof }: Backup) =>
    proof ? `${formatAgo(now, new Date(proof.at).toISOString())}, in ${proof.seconds} s` : "not yet";
  const rows = backups.map((each) => [
    each.label,
    each.kind,
    formatMinute(each.endedAt),
    formatBytes(each.bytes),
    formatBytes(each.storedBytes),
    describeRestoreTest(each),
  ]);
  const lines = [
    `${scope}${info.repository ? ", second repository" : ""}:`,
    rows.length > 0 && textTable(["backup", "kind", "restorable from", "database", "stored", "restore test"], rows),
    describeRecoveryWindow(info, now),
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
  if (!restorableSince) return `Nothing can be restored${fault ? " at the moment" : ""}.`;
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
