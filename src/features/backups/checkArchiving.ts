import { containerOf } from "../../docker/clusterContainers.ts";
import { type ClusterPlan, isClientScope, type ScopePlan } from "../../model/clusterPlan.ts";
import type { Finding } from "../../model/finding.ts";
import { fail, pass } from "../../model/finding.ts";
import { limits } from "../../observe/alerts.ts";
import { logsCommand } from "../../util/commandLine.ts";
import { say } from "../../util/progress.ts";
import { untilOrTimeout } from "../../util/until.ts";
import { findActiveService, hasService, readBackups } from "./readBackups.ts";
import { remedyFor } from "./remedies.ts";
import type { BackupService } from "./services.ts";
import { backupContainerFor, secondService } from "./services.ts";

/** An archiver that still connects to a lost backup host holds pgBackRest's lock for a minute. */
const timeoutMs = 90_000;

/**
 * Shows that backups can start: each backup container reaches the servers, and a new WAL file arrives in its repository.
 * Does not wait for a backup, which may take hours. `recreateLost`: as after a restore, a subscriber may have started empty.
 */
export async function checkArchiving(plan: ClusterPlan, recreateLost: boolean): Promise<Finding[]> {
  if (!plan.backups) return [];
  const services = [await findActiveService(plan), secondService(plan) ?? []].flat();
  const checks = services
    .filter((service) => hasService(plan, service))
    .flatMap((service) => plan.scopes.map((scope) => checkScope(plan, scope, service, recreateLost)));
  return Promise.all(checks);
}

async function checkScope(
  plan: ClusterPlan,
  scope: ScopePlan,
  service: BackupService,
  recreateLost: boolean,
): Promise<Finding> {
  const name = backupContainerFor(plan, scope.name, service);
  const label = plan.scopes.length > 1 ? scope.name : undefined;
  const repository = service.kind === "second" ? "the second repository" : "the repository";
  const passed = pass("archive", `new WAL has reached ${repository}`, label);
  const newestFiles = new Set<string>();
  let reason = "";
  // Repeated, because the backup container may be creating the stanza, or loading a new certificate.
  const attempt = async (): Promise<Finding | undefined> => {
    const { exitCode, stderr } = await containerOf(plan, name).exec([
      "timeout",
      "120",
      "backup",
      "check",
      scope.stanza,
    ]);
    if (exitCode === 0) return passed;
    reason = stderr.trim() || "pgBackRest did not finish its check within 120 s";
    if (recreateLost && !isClientScope(plan, scope.name) && reason.includes("backups of another database")) {
      await containerOf(plan, name).run(["backup", "renew", scope.stanza]); // deletes no backup
      return undefined;
    }
    const { code, fault, failures, newestWal } = (await readBackups(plan, service)).find(
      (each) => each.scope === scope.name,
    )!;
    if (code && fault && failures > limits.backupFailures)
      return fail("archive", fault, remedyFor(code, plan, scope, service), label);
    // The new file may be at the end of a long queue.
    if (newestWal && reason.includes("was not archived before")) newestFiles.add(newestWal);
    return newestFiles.size > 1 ? passed : undefined;
  };
  const timer = setTimeout(() => say(`${name}: waiting for WAL of ${scope.name} to reach ${repository}`), 10_000);
  const finding = await untilOrTimeout(attempt, { timeout: timeoutMs, interval: 1_000 }).finally(() =>
    clearTimeout(timer),
  );
  const remedy = `fix that error, and run \`up\` again. For details: ${logsCommand(plan.stack, name)}`;
  return finding ?? fail("archive", `no backup can be taken for ${repository}: ${reason}`, remedy, label);
}
