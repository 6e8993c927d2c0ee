import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { refuseUnavailablePorts } from "../../docker/ports.ts";
import { pendingRestoreMarker } from "../../features/backups/preflight.ts";
import type { ClusterPlan, PortPlan } from "../../model/clusterPlan.ts";
import { projectName, stackConfigPath } from "../../model/clusterSpec.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { loadSpecFromFile } from "../../plan/stackFile/fromFile.ts";
import { specFromText } from "../../plan/stackFile/versionEdits.ts";
import { commandLine } from "../../util/commandLine.ts";
import { say } from "../../util/progress.ts";
import { projectDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";
import { UserError } from "../../util/userError.ts";

/** What to do after a restore into the new stack `stack` has failed. */
export const retryAdvice = (stack: string) =>
  `Try again, with another --to if necessary, or remove the incomplete stack ${stack}: ${commandLine("destroy")} --stack ${stack} --delete-data; rm ${stackConfigPath(stack)}`;

/** The first line of the new stack's file until the data is restored. Without this marker, `up` would create an empty database. */
export const pendingRestoreLine = (stack: string, as: string, local = false) =>
  `${pendingRestoreMarker}${commandLine("restore")} --stack ${stack} --as ${as}${local ? " --local" : ""}\n`;

export function markRestored(stack: string, as: string, local?: boolean): void {
  const file = join(projectDir, stackConfigPath(as));
  const text = readFileSync(file, "utf8");
  replaceFile(file, text.replace(pendingRestoreLine(stack, as, local), `# Restored from the backups of ${stack}.\n`));
}

/** Writes the new stack's file: `text`, the file of the source stack, with free ports and marked as waiting for its data. */
export async function writeStackFile(stack: string, text: string, as: string, local?: boolean): Promise<void> {
  const spec = specFromText(stack, text);
  const file = join(projectDir, stackConfigPath(as));
  const document = parseDocument(text);
  const plan = planCluster({ ...spec, stack: as });
  const steps = await stepsToFreePorts(plan);
  const shifted = (port: number) => port + 10 * steps;
  const configPath = (key: string) => ["config", ...`${projectName}:${key}`.split(/[.[\]]+/)];
  for (const { key, external } of plan.containers.flatMap(({ ports }) => ports)) {
    if (key !== "internalPorts") document.setIn(configPath(key), shifted(external));
  }
  if (spec.internalPorts) document.setIn(configPath("internalPorts"), spec.internalPorts + 20 * steps);
  // The applications on client hosts belong to the original cluster.
  if (spec.clientHosts) document.setIn(configPath("hosts"), spec.hosts);
  // Two networks cannot have the same subnet.
  if (spec.subnet) document.deleteIn(configPath("subnet"));
  const hasCronJobs = plan.scopes.some(({ settings }) => /\bpg_cron\b/.test(settings));
  // The effects of pg_cron jobs, such as sending mail, are meant for the original cluster only.
  if (hasCronJobs) document.setIn([...configPath("parameters"), "cron.launch_active_jobs"], false);
  replaceFile(file, pendingRestoreLine(stack, as, local) + document.toString());
  try {
    await loadSpecFromFile(projectDir, as);
  } catch (error) {
    rmSync(file); // for example, `as` is not a valid stack name
    throw error;
  }
  say(`Written: ${stackConfigPath(as)}, with the ports ${shifted(spec.port)} and ${shifted(spec.readOnlyPort)}`);
  if (spec.subnet) say("`subnet` was left out: Docker chooses one for the new stack.");
  if (hasCronJobs)
    say("The new stack's pg_cron jobs are disabled until you remove `cron.launch_active_jobs` from its stack file.");
}

/** Finds the nearest ports that are free on all hosts. One step moves published ports by 10, and `internalPorts` by 20. */
async function stepsToFreePorts(plan: ClusterPlan, steps = 1): Promise<number> {
  const shifted = (port: PortPlan) => port.external + (port.key === "internalPorts" ? 20 : 10) * steps;
  const shiftAll = (ports: readonly PortPlan[]) => ports.map((port) => ({ ...port, external: shifted(port) }));
  const containers = plan.containers.map((each) => ({ ...each, ports: shiftAll(each.ports) }));
  try {
    await Promise.all(plan.hosts.map((host) => refuseUnavailablePorts({ ...plan, containers }, host)));
    return steps;
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    return steps < 100 ? stepsToFreePorts(plan, steps + 1) : steps;
  }
}
