import { findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { refuseDrainedHosts } from "../../features/drain/preflight.ts";
import { containerPlanOf } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { commandLine } from "../../util/commandLine.ts";
import { Refusal } from "../../util/userError.ts";

/** A host that misses an in-place restore would return with the undone data, and a new stack needs all its hosts. */
export async function refuseUnreachableHosts(spec: ClusterSpec): Promise<void> {
  await refuseDrainedHosts(planCluster(spec));
  const unreachable = await findUnreachableHosts(spec);
  if (unreachable.size === 0) return;
  const lines = [
    ...[...unreachable].map(([host, error]) => `Host ${host} is unreachable: ${error}`),
    `A restore of the whole cluster needs every host. Start ${[...unreachable.keys()].join(", ")}, and run it again.`,
  ];
  const backupHost = containerPlanOf(planCluster(spec), "backup").host;
  const hasBackups = !unreachable.has(backupHost);
  if (hasBackups || spec.backups?.repository.s3) {
    lines.push("If a host is lost for good, replace it or remove its site in `hosts` and `nodes`, and run `up` first.");
  } else lines.push(`The backups are on host ${backupHost}.`);
  if (hasBackups && !spec.logical) {
    const command = `${commandLine("restore")} --stack ${spec.stack} --database ${spec.database} --to TIME`;
    lines.push(`While there is a primary, one database can be restored now: ${command}`);
  }
  throw new Refusal(lines.join("\n"));
}
