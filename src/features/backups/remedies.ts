import { type ClusterPlan, dockerCommand, type ScopePlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { commandLine, logsCommand } from "../../util/commandLine.ts";
import type { FaultCode } from "./readBackups.ts";
import { type BackupService, namesOf, withKind } from "./services.ts";

/** The options that make `backup` and `restore` use a service's repository. */
export const commandOptions = (stack: string, { kind }: BackupService): string =>
  `--stack ${stack}${kind === "second" ? " --repository second" : ""}`;

export function remedyFor(
  code: FaultCode | undefined,
  plan: ClusterPlan,
  { stanza, nodes }: ScopePlan,
  service: BackupService,
): string {
  const { stack } = plan;
  const { key, secretKey } = namesOf(service);
  const container = withKind("backup", service);
  const options = commandOptions(stack, service);
  const takeBackup = `${commandLine("backup")} ${options}`;
  const forget = `${dockerCommand(plan, "exec", container)} backup forget ${stanza}`;
  const own = `${dockerCommand(plan, "exec", container)} backup own ${stanza}`;
  switch (code) {
    case "other database":
      return `to restore the previous database: \`${commandLine("restore")} ${options} --in-place\`. To delete its backups instead: ${forget}`;
    case "other cluster":
      return `to test a restore: \`${commandLine("restore")} ${options} --as NEW\`. If the other cluster is gone, this one takes over the repository after ten minutes, or at once: ${own}`;
    case "other folder":
      return `mount the repository's disk or share, then: \`${dockerCommand(plan, "restart", container)}\`. To start a new repository in this folder, let the containers write to it, then: ${own}`;
    case "other past": {
      const command =
        nodes.length > 1 ? `${commandLine("switchover")} --stack ${stack}` : dockerCommand(plan, "restart", nodes[0]!);
      return `\`${command}\`: the cluster then switches to a timeline that the repository does not have yet, and a backup starts automatically`;
    }
    case "live database":
      return `repair this on the primary; the backups can be restored, but have the same fault. Then: ${takeBackup} --full`;
    case "full":
      return `free disk space in the repository; or lower \`${key}.days\` in ${stackConfigPath(stack)}, or choose another \`${key}.folder\`, and run \`${commandLine("up")} --stack ${stack}\`. Then: ${takeBackup}`;
    case "no room":
      return `backups are taken, but cannot be tested. Set \`backups.restoreTest.folder\` in ${stackConfigPath(stack)} to a folder on a larger disk, and run \`${commandLine("up")} --stack ${stack}\`; or free disk space, then: ${takeBackup} --only-prove`;
    case "test host":
      return `backups are taken, but cannot be tested. Start the host in \`backups.restoreTest.host\`, or choose another, and run \`${commandLine("up")} --stack ${stack}\`. Then: ${takeBackup} --only-prove`;
    case "key":
      // S3 answers both clock skew and a wrong key with status 403.
      return `if the bucket rejects the request's time: correct the Docker host's clock, or find out why requests take minutes. Otherwise set \`${key}.s3.accessKey\` and the secret \`${secretKey}\` to a key that may read, write, list and delete there`;
    case "bucket":
      return `fix the bucket, or \`${key}.s3\` in ${stackConfigPath(stack)}. The backup is retried every five minutes; to retry now: ${takeBackup}`;
    case "passphrase":
      return "set the previous `backupPassphrase` again, or choose another folder or path in `backups`";
    case "no index":
      return `${service.repository.s3 ? `see what the bucket's old versions have: \`${commandLine("backups")} ${options} --repository-at TIME\`; or ` : ""}restore the missing files, if you have a copy. Otherwise delete the remaining backups, and a new one starts automatically: ${forget}`;
    default:
      return `the backup is retried every five minutes, and a long restore test less often. If the repository is damaged: \`${takeBackup} --full\`. If its folder was moved or remounted: \`${dockerCommand(plan, "restart", container)}\`. For details: ${logsCommand(plan.stack, container)}`;
  }
}
