import { type Finding, fail, needing, note, unknown } from "../../model/finding.ts";
import type { Evidence } from "../../observe/evidence.ts";
import { commandLine, logsCommand } from "../../util/commandLine.ts";
import { describePeriod, type ScopeBackups } from "./readBackups.ts";
import { commandOptions } from "./remedies.ts";
import { type BackupService, withKind } from "./services.ts";

/** Reports backups and WAL that have vanished. `up` only notes them: it may be needed first, to replace a leaked key. */
export function examineLoss(
  state: ScopeBackups,
  { plan, isForUp }: Pick<Evidence, "plan" | "isForUp">,
  service: BackupService,
  label?: string,
): Finding[] {
  if (state.isLossUnknown && !isForUp) {
    const detail = "the backup container cannot reach etcd, which has the record of the earlier backups";
    const log = logsCommand(plan.stack, withKind("backup", service));
    return [
      needing(
        unknown("backup", detail, `its host must reach \`internalPorts\` of the others. Its log: ${log}`, label),
        "etcd",
      ),
    ];
  }
  const loss = describeLoss(state, plan.stack, service);
  return loss ? [{ ...(isForUp ? note : fail)("backup", loss.detail, loss.remedy, label), code: "vanished" }] : [];
}

export function describeLoss({ lost, protection }: ScopeBackups, stack: string, service: BackupService) {
  if (!lost) return undefined;
  const options = commandOptions(stack, service);
  const time = new Date(lost.intactAt).toISOString().replace(/\.\d+/, "");
  const recover =
    service.repository.s3 && protection !== "none"
      ? `the bucket's old versions may still have them: \`${commandLine("backups")} ${options} --repository-at ${time}\`, and \`restore\` takes that option too`
      : "put the files back, if you have a copy";
  return {
    detail: `backups or WAL have vanished from the repository, so this can no longer be restored: ${lost.periods.map(describePeriod).join(", ")}`,
    remedy: `${recover}. Find out who deleted them: see docs/how-to/worst-day.md. To accept the loss: ${commandLine("backup")} ${options} --accept-loss`,
  };
}
