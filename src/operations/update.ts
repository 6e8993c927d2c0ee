import { readFileSync } from "node:fs";
import { join } from "node:path";
import { imageNameOf } from "../docker/images.ts";
import { refuseDrainedHosts } from "../features/drain/preflight.ts";
import { lockCluster } from "../lock/lockCluster.ts";
import { allHosts, isMultiHost, nameOnHost } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { stackConfigPath } from "../model/clusterSpec.ts";
import { planCluster } from "../plan/planCluster.ts";
import { editStackValue } from "../plan/stackFile/edit.ts";
import { loadSpecFromFile } from "../plan/stackFile/fromFile.ts";
import { Patroni } from "../postgres/patroni.ts";
import type { Prepared } from "../pulumi/prepared.ts";
import { renewPool } from "../pulumi/programVariables.ts";
import { readStackState, resourceNameOf } from "../pulumi/state.ts";
import { hasStackFile, loadProgramSpec } from "../reconcile/loadPlan.ts";
import { findLossesOnPrimaries } from "../reconcile/losses.ts";
import { askForArgument } from "../reconcile/programSpec.ts";
import { ensureBaseImage } from "../toolchain/baseImage.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStderr } from "../util/output.ts";
import { createProgress } from "../util/progress.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { UserError } from "../util/userError.ts";
import { switchover } from "./switchover.ts";
import { type Consent, confirmLosses } from "./up/confirm.ts";
import { type UpOptions, up } from "./up/up.ts";

/** Rebuilds the image with the newest packages, and rolls it out. If interrupted, the next `up` or `update` completes the work. */
export async function update({ pool, ...consent }: Consent & { readonly pool?: boolean }): Promise<number> {
  const { stack } = consent;
  const today = new Date().toISOString().slice(0, 10);
  if (!hasStackFile(stack)) {
    await loadProgramSpec(stack); // throws if there is no such cluster
    throw askForArgument(stack, `updated: "${today}"`, `${pool ? `${renewPool}=1 ` : ""}pulumi up`);
  }
  const prepared = await prepare({ pulumi: true, docker: "answers", stack });
  const plan = planCluster(await loadSpecFromFile(prepared.project, stack));
  await using _lock = await lockCluster(plan, "update");
  await refuseDrainedHosts(plan);
  const hasPool = plan.containers.some(({ staysConnected }) => staysConnected);
  if (pool && !hasPool) throw new UserError(`${stack} has no pool. Nothing was changed.`);
  const losses = await findLossesOnPrimaries(plan, { allowsDataLoss: consent.allowDataLoss === true });
  if (!(await confirmLosses(consent, "update", losses))) return 1;
  await ensureBaseImage(createProgress(), undefined, true);
  const file = join(prepared.project, stackConfigPath(stack));
  replaceFile(file, editStackValue(stack, readFileSync(file, "utf8"), "updated", today));
  writeStderr(`${stackConfigPath(stack)}: set updated to ${today}\n`);
  if (hasPool && !pool) {
    writeStderr("The pool is not updated, so that its clients stay connected. To update it as well, add --pool.\n");
  }
  const allowDataLoss = consent.allowDataLoss === true || losses.length > 0;
  return await rollOut(prepared, stack, { allowDataLoss, replacePool: pool === true });
}

/**
 * A rolling update with a single switchover: replaces the standbys, promotes one of them, then replaces the rest. Without a
 * standby, writes pause while the primary is replaced. `allowDataLoss`: the user has accepted what the switchover loses.
 */
export async function rollOut(
  prepared: Prepared,
  stack: string,
  options: Pick<UpOptions, "allowDataLoss" | "replacePool"> = {},
): Promise<number> {
  const { allowDataLoss = false } = options;
  const plan = planCluster(await loadSpecFromFile(prepared.project, stack));
  // In mode logical, only the publisher has standbys.
  const scope = plan.scopes.find(({ nodes }) => nodes.length > 1);
  const patroni = scope && new Patroni(plan, scope);
  const primary = (await patroni?.leader())?.name;
  if (patroni && primary) {
    const standbys = patroni.scope.nodes.filter((node) => node !== primary);
    const code = await up({ stack, yes: true, ...options, rest: await targetArgs(prepared, plan, standbys) });
    if (code !== 0) return code;
    const image = (node: string) => imageNameOf(patroni.container(node));
    // Equal images mean that there was nothing to replace.
    const canSwitchOver = patroni.siteOf(primary).scope.nodes.length > 1;
    if (canSwitchOver && (await image(primary)) !== (await image(standbys[0]!)))
      await switchover({ stack, allowDataLoss, allowLockout: true }); // the next `up` updates every host
  }
  return up({ stack, yes: true, ...options });
}

/** Returns the `--target` arguments that limit Pulumi to the image, the config files, and these nodes. */
async function targetArgs(prepared: Prepared, plan: ClusterPlan, nodes: readonly string[]): Promise<readonly string[]> {
  const { stack } = plan;
  const common = allHosts(plan).flatMap((host) => [nameOnHost("image", host), nameOnHost("files", host)]);
  const names = [...common, ...nodes.flatMap((node) => [node, `${node}-joined`])];
  const { resources } = await readStackState(prepared, stack);
  const recorded = resources.map(({ urn }) => urn).filter((urn) => names.includes(resourceNameOf(urn)));
  // Other resources depend on the Engine record, which the state of an earlier release may lack.
  const engine = `urn:pulumi:${stack}::postgres-cluster::postgres-cluster:index:PostgresCluster$command:local:Command::engine`;
  return [...(isMultiHost(plan) ? [] : [engine]), ...recorded].flatMap((urn) => ["--target", urn]);
}
