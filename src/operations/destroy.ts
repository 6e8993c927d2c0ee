import type Docker from "dockerode";
import { forgetData } from "../cluster/dataRecord.ts";
import { deleteDataVolume } from "../cluster/nodes/dataFolder.ts";
import { dataVolumes } from "../cluster/nodes/volumes.ts";
import {
  anyHostHasNodeContainers,
  findReachableEngines,
  findUnreachableHosts,
  listForeignContainers,
} from "../docker/clusterContainers.ts";
import { deleteAllCopies } from "../features/copies/copies.ts";
import { lockCluster } from "../lock/lockCluster.ts";
import { isMultiHost, nameOnHost } from "../model/addresses.ts";
import { type ClusterPlan, clientScope, commonVolumes, containersWithRole } from "../model/clusterPlan.ts";
import { stackConfigPath } from "../model/clusterSpec.ts";
import { planCluster } from "../plan/planCluster.ts";
import { loadSpecFromFile } from "../plan/stackFile/fromFile.ts";
import { Connections } from "../postgres/connections.ts";
import { Patroni } from "../postgres/patroni.ts";
import { stackStateFile } from "../pulumi/backend.ts";
import { refuseOtherProject } from "../pulumi/ownership.ts";
import type { Prepared } from "../pulumi/prepared.ts";
import { forgetStack, recoverInterrupted, refuseUntrackedObjects } from "../pulumi/recover.ts";
import { runPulumi } from "../pulumi/runPulumi.ts";
import { refuseOtherEngine } from "../pulumi/sameEngine.ts";
import { diagnoseSecretsFailure, dropLostSecrets, ensureStack } from "../pulumi/stack.ts";
import { findStackState, readStackState } from "../pulumi/state.ts";
import { describeLaterAdoption } from "../pulumi/stateCopy.ts";
import { findUnreachableProviders, removeHostsFromState } from "../pulumi/unreachableHosts.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStdout } from "../util/output.ts";
import { createProgress, say } from "../util/progress.ts";
import { confirm, isInteractive } from "../util/prompt.ts";
import { Refusal, UserError } from "../util/userError.ts";
import { listRelayedDatabases } from "./import/relay.ts";
import { listSubscribedDatabases } from "./import/subscribe.ts";

export interface DestroyOptions {
  readonly stack: string;
  readonly yes?: boolean;
  readonly deleteData?: boolean;
  /** Work without Pulumi's state, for a stack whose state or passphrase is lost. */
  readonly forget?: boolean;
  /** Further arguments for Pulumi. */
  readonly rest: readonly string[];
}

/** Runs `pulumi destroy`, then lists the data volumes that were kept, or removes them with `deleteData`. */
export async function destroy({ stack, yes, deleteData, forget, rest }: DestroyOptions): Promise<number> {
  const prepared = await prepare({ pulumi: true, docker: "answers" });
  const plan = planCluster(await loadSpecFromFile(prepared.project, stack));
  // A state that is missing or unreadable is handled by the steps below.
  const state = await findStackState(prepared, stack).catch(() => undefined);
  await refuseOtherProject(stack, { hosts: plan.hosts, resources: state?.resources });
  await refuseUnreachableHosts(plan);
  await using _lock = await lockCluster(plan, "destroy", { excludesCopies: true });
  const engines = await findReachableEngines(plan);
  const mustConfirm = !yes && isInteractive();
  const code = forget
    ? await forgetResources(prepared, plan, engines)
    : await destroyResources(prepared, plan, engines, mustConfirm, rest);
  if (code !== 0) return code;
  for (const engine of engines)
    if (await deleteAllCopies(engine, stack)) writeStdout("Deleted the masked copies and their base.\n");

  const kept = await Promise.all(engines.map((engine) => dataVolumes(plan, engine)));
  const volumes = kept
    .flat()
    .map(({ name }) => name)
    .sort();
  if (volumes.length === 0) {
    if (deleteData) forgetData(stack);
    writeStdout(`No data volume of stack ${stack} is left.\n`);
  } else if (
    deleteData &&
    (!mustConfirm || (await confirm(`Delete the data in ${volumes.join(", ")}? This cannot be undone.`)))
  ) {
    // One at a time, so that an error is about the only volume that is half removed.
    for (const [index, engine] of engines.entries())
      for (const volume of kept[index]!) await deleteDataVolume(engine, stack, volume);
    forgetData(stack);
    writeStdout(`Deleted the data volumes ${volumes.join(", ")}.\n`);
  } else {
    writeStdout(
      `Kept the data volumes ${volumes.join(", ")}: a later \`up\` adopts them. To delete them: ${commandLine("destroy")} --stack ${stack} --delete-data\n`,
    );
  }
  return 0;
}

/** Resources on an unreachable host would be left behind without any record of them. */
async function refuseUnreachableHosts(plan: ClusterPlan): Promise<void> {
  const [unreachable] = await findUnreachableHosts(plan);
  if (unreachable === undefined) return;
  const [host, reason] = unreachable;
  throw new UserError(
    `Nothing was removed: host ${host} is unreachable (${reason}). Start it; or, if it is gone for good, remove it from ${stackConfigPath(plan.stack)}, and run \`${commandLine("up")} --stack ${plan.stack}\` first.`,
  );
}

/** Docker can't remove a network with attached containers, and would fail only after everything else is gone. */
async function refuseAttachedContainers(stack: string, engines: readonly Docker[]): Promise<void> {
  const attached = (await Promise.all(engines.map((engine) => listForeignContainers(stack, engine)))).flat();
  if (attached.length === 0) return;
  const commands = attached.map(({ network, name }) => `  docker network disconnect ${network} ${name}`).sort();
  throw new UserError(
    `Nothing was removed: other containers are still in the cluster's network. Stop them, or:\n${commands.join("\n")}`,
  );
}

/** The source of a running import would retain WAL for this cluster until its disk is full. */
async function refuseRunningImport(plan: ClusterPlan): Promise<void> {
  const { stack } = plan;
  await using connections = new Connections();
  // A relay shows the import even while the nodes are down, but a cluster on several hosts has none.
  const databases = isMultiHost(plan)
    ? await new Patroni(plan, clientScope(plan)).queryPrimary(connections, listSubscribedDatabases)
    : await listRelayedDatabases(stack);
  if (databases === undefined) {
    // Not a refusal: a cluster that is beyond repair must remain removable, and replicates from no source as it is.
    if (!(await anyHostHasNodeContainers(plan))) return;
    return say(`${stack} has no primary, so it is not known whether an \`import --follow\` is unfinished.
If one is, drop its replication slot on the source, which otherwise retains WAL until its disk is full.`);
  }
  if (databases.length === 0) return;
  const commands = databases.map((name) => `  ${commandLine("import")} --stack ${stack} --into ${name} --abandon`);
  throw new UserError(
    `Nothing was removed: an import is still replicating from its source. To end it:\n${commands.join("\n")}`,
  );
}

async function forgetResources(prepared: Prepared, plan: ClusterPlan, engines: readonly Docker[]): Promise<number> {
  const { stack } = plan;
  await refuseAttachedContainers(stack, engines);
  const removed = await forgetStack(prepared, stack, engines, [
    ...commonVolumes(plan),
    ...containersWithRole(plan, "arbiter").map(({ volumeMount }) => volumeMount!.volume),
  ]);
  writeStdout(`Removed ${removed.join(", ") || "nothing"}, and Pulumi's state of stack ${stack}.\n`);
  const lost = await dropLostSecrets(prepared, stack);
  if (lost.length > 0) {
    writeStdout(`The secrets in ${stackConfigPath(stack)} can no longer be decrypted, so they were removed. Set them again before you continue:
  eval "$(${commandLine("env")} --stack ${stack})"
${lost.map((name) => `  pulumi config set --secret ${name}\n`).join("")}`);
  }
  return 0;
}

async function destroyResources(
  prepared: Prepared,
  plan: ClusterPlan,
  engines: readonly Docker[],
  mustConfirm: boolean,
  rest: readonly string[],
): Promise<number> {
  const { stack } = plan;
  const { backend } = prepared;
  if (backend.folder !== undefined && stackStateFile(backend, stack) === undefined) {
    await refuseUntrackedObjects(prepared, stack, engines, new Set());
    writeStdout(`Stack ${stack} has never been created in ${backend.url}.\n`);
    return 0;
  }
  await ensureStack(prepared, stack, createProgress());
  const { resources } = await readStackState(prepared, stack);
  await refuseOtherProject(stack, { resources }); // the first reading may have failed
  // `--forget` skips this check, because it is the workaround for an Engine that is gone.
  await refuseOtherEngine(prepared, stack, resources);
  const adoption = await describeLaterAdoption(plan, resources);
  if (adoption) throw new Refusal(adoption);
  await refuseAttachedContainers(stack, engines);
  await refuseRunningImport(plan);
  const recoveryArgs = await recoverInterrupted(prepared, stack, engines);
  const absent = (await findUnreachableProviders(resources)).filter(({ provider }) =>
    plan.clientHosts?.some((host) => nameOnHost("host", host) === provider),
  );
  if (absent.length > 0) {
    say(`Unreachable client hosts keep their containers: ${absent.map(({ provider }) => provider).join(", ")}.`);
    if (mustConfirm && !(await confirm(`Destroy ${stack}?`))) return 1;
    await removeHostsFromState(prepared, stack, absent);
  }
  const yesArgs = mustConfirm && absent.length === 0 ? [] : ["--yes", "--skip-preview"];
  const code = await runPulumi(prepared, ["destroy", "--stack", stack, ...yesArgs, ...recoveryArgs, ...rest]);
  if (code !== 0) await diagnoseSecretsFailure(prepared, stack);
  return code;
}
