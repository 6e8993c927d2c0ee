import { findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { commandOptions } from "../../features/backups/remedies.ts";
import type { BackupService } from "../../features/backups/services.ts";
import { refuseDrainedHosts } from "../../features/drain/preflight.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { commandLine } from "../../util/commandLine.ts";
import { Refusal } from "../../util/userError.ts";

/** A host that misses an in-place restore would return with the undone data, and a new stack needs all its hosts. */
export async function refuseIncompleteCluster(spec: ClusterSpec, service: BackupService): Promise<void> {
  await refuseDrainedHosts(planCluster(spec));
  const unreachable = await findUnreachableHosts(spec);
  if (unreachable.size === 0) return;
  const lines = [
    ...[...unreachable].map(([host, error]) => `Host ${host} is unreachable: ${error}`),
    `A restore of the whole cluster needs every host. Start ${[...unreachable.keys()].join(", ")}, and run it again.`,
  ];
  const hasBackups = !unreachable.has(service.host);
  if (hasBackups || service.repository.s3) {
    lines.push("If a host is lost for good, replace it or remove its site in `hosts` and `nodes`, and run `up` first.");
  } else {
    lines.push(`The backups are on host ${service.host}.`);
    const other = service.kind === "second" ? "first" : "second";
    if (spec.backups?.second)
      lines.push(
        `If it is lost for good, replace it in \`hosts\`, run \`up\`, and restore with --repository ${other}.`,
      );
  }
  const options = commandOptions(spec.stack, service);
  if (service.repository.s3)
    lines.push(`To restore on this machine instead: ${commandLine("restore")} ${options} --as NEW --local`);
  if (hasBackups && !spec.logical) {
    const command = `${commandLine("restore")} ${options} --database ${spec.database} --to TIME`;
    lines.push(`While there is a primary, one database can be restored now: ${command}`);
  }
  throw new Refusal(lines.join("\n"));
}
