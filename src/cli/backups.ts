import { containerOf } from "../docker/clusterContainers.ts";
import { backupContainerFor } from "../features/backups/feature.ts";
import { type Backup, readBackups, type ScopeBackups } from "../features/backups/readBackups.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { Patroni } from "../postgres/patroni.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { textTable } from "../util/textTable.ts";
import { formatAgo, formatBytes, formatMinute } from "../util/units.ts";
import { UserError } from "../util/userError.ts";

interface BackupOptions {
  readonly stack: string;
  /** By default the backup is differential, if a full one exists. */
  readonly full?: boolean;
  readonly onlyProve?: boolean;
}

/** Takes a backup now, and runs a restore test on it. */
export async function backup({ stack, full, onlyProve }: BackupOptions): Promise<number> {
  const plan = await loadPlanWithBackups(stack);
  const args = onlyProve ? ["prove"] : ["now", full ? "full" : "diff"];
  const { scopes } = plan;
  for (const scope of scopes) {
    const { name, stanza } = scope;
    const say = (line: string) => process.stderr.write(`${scopes.length > 1 ? `${name}: ` : ""}${line}\n`);
    if (!onlyProve && !(await new Patroni(plan, scope).leader())) {
      say(
        `No primary was found, so the backup may wait for minutes and then fail. Details: ${commandLine("status")} --stack ${stack}`,
      );
    }
    await containerOf(plan, backupContainerFor(plan, name)).runStreaming(["backup", ...args, stanza], say);
  }
  return 0;
}

/** Lists the backups. Exit code 1 if the last attempt failed. */
export async function backups({ stack, json }: { readonly stack: string; readonly json?: boolean }): Promise<number> {
  const scopes = await readBackups(await loadPlanWithBackups(stack));
  process.stdout.write(json ? `${JSON.stringify(scopes, null, 2)}\n` : scopes.map(render).join("\n"));
  return scopes.some(({ fault }) => fault) ? 1 : 0;
}

async function loadPlanWithBackups(stack: string): Promise<ClusterPlan> {
  const plan = await loadPlan(stack);
  if (!plan.backups) throw new UserError(`Stack ${stack} has no backups: its \`backups\` are turned off.`);
  await prepare({ docker: "answers", cluster: stack });
  return plan;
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
    `${scope}:`,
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
