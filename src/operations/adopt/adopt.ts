import { randomBytes } from "node:crypto";
import { recordData } from "../../cluster/dataRecord.ts";
import { provideCaFile } from "../../cluster/pki/caFile.ts";
import { describeError } from "../../docker/describeError.ts";
import { lockCluster } from "../../lock/lockCluster.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { compareDeclarations } from "../../plan/changes/compare.ts";
import { renderChanges } from "../../plan/changes/review.ts";
import { loadSpecFromFile } from "../../plan/stackFile/fromFile.ts";
import { secretKeys } from "../../plan/stackFile/keys.ts";
import { describeTampering } from "../../plan/untrustedSpec.ts";
import { refuseOtherProject } from "../../pulumi/ownership.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import { outputsOnly, preflightDrift } from "../../pulumi/programVariables.ts";
import { capturePulumi } from "../../pulumi/runPulumi.ts";
import { exportStack } from "../../pulumi/stack.ts";
import { type RecordedResource, resourceNameOf } from "../../pulumi/state.ts";
import { readStateCopy, type StateCopy, saveStateCopy, subtreeOf, withAdoption } from "../../pulumi/stateCopy.ts";
import { withoutResources } from "../../pulumi/unreachableHosts.ts";
import { environmentOf } from "../../reconcile/appliedCluster.ts";
import { hasStackFile, loadPlan } from "../../reconcile/loadPlan.ts";
import { findClusterRecord } from "../../runtime/clusterRecord.ts";
import { prepare } from "../../toolchain/prepare.ts";
import { commandLine } from "../../util/commandLine.ts";
import { writeStdout } from "../../util/output.ts";
import { createProgress, say } from "../../util/progress.ts";
import { confirm, isInteractive } from "../../util/prompt.ts";
import { Refusal, UserError } from "../../util/userError.ts";
import { prepareStack, type SecretKeys } from "./prepareStack.ts";
import { safeResources, UnexpectedContent } from "./safeResources.ts";

/** Restores Pulumi's state, and the secret keys, from the copy on the cluster's hosts. Changes no container. */
export async function adopt({ stack, yes }: { readonly stack: string; readonly yes?: boolean }): Promise<number> {
  const prepared = await prepare({ pulumi: true });
  const plan = await loadPlan(stack);
  await refuseOtherProject(stack, { hosts: plan.hosts });
  await using _lock = await lockCluster(plan, "adopt");
  const { pulumiStack, ...copy } = await readSafeCopy(plan);
  const question = `Adopt ${stack}, which was last deployed from ${copy.machine}? Other checkouts then cannot deploy it until they adopt it again.`;
  if (!yes && isInteractive() && !(await confirm(question))) {
    say("Nothing was changed.");
    return 1;
  }
  const { secrets, caCertificate } = readSecrets(copy);
  await prepareStack(prepared, pulumiStack, stack, secrets);
  await createProgress().step("Importing Pulumi's state", async () => {
    const resources = withAdoption(copy.resources, randomBytes(8).toString("hex"));
    await importResources(prepared, pulumiStack, { ...copy, resources });
    await saveStateCopy(plan, resourceNameOf(copy.cluster), resources).catch((error) => {
      throw new UserError(`The hosts have not recorded the adoption: ${describeError(error)}\nRun \`adopt\` again.`);
    });
  });
  provideCaFile(stack, caCertificate);
  const applied = await findClusterRecord({ plan });
  if (applied) recordData(stack, applied.spec.database);
  if (applied && hasStackFile(stack)) {
    const changes = compareDeclarations(applied, { spec: await loadSpecFromFile(prepared.project, stack), plan });
    if (changes.list.length === 0)
      await createProgress().step("Computing the outputs", () => computeOutputs(prepared, plan));
    else
      say(
        `${stackConfigPath(stack)} differs from what was last deployed. The next \`up\` would change:\n${renderChanges(changes)}`,
      );
  }
  writeStdout(
    `Adopted ${stack}, with its passwords and its CA. To check it: ${commandLine("verify")} --stack ${stack}\n`,
  );
  return 0;
}

/** The newest copy of the state, without anything that a compromised host could use against this machine. */
async function readSafeCopy(plan: ClusterPlan): Promise<StateCopy & { readonly pulumiStack: string }> {
  const { stack } = plan;
  const copy = await readStateCopy(plan);
  if (!copy) {
    throw new Refusal(`No reachable host has a copy of the state of ${stack}: the cluster does not exist there, or an earlier release deployed it last.
See docs/reference/toolchain.md#recover-from-a-lost-state-or-passphrase`);
  }
  // A program's cluster is named after its stack and its resource.
  const name = resourceNameOf(copy.cluster);
  const pulumiStack = hasStackFile(stack) ? stack : stack.slice(0, -`-${name}`.length);
  try {
    const isNamedAfterStack = hasStackFile(stack) ? name === stack : `${pulumiStack}-${name}` === stack;
    if (!isNamedAfterStack || !copy.cluster.endsWith(`:PostgresCluster::${name}`))
      throw new UnexpectedContent(copy.cluster);
    return { ...copy, pulumiStack, resources: safeResources(copy.resources, plan, pulumiStack) };
  } catch (error) {
    if (!(error instanceof UnexpectedContent)) throw error;
    throw new Refusal(describeTampering(`The copy of the state in ${copy.arbiter}`, error.message));
  }
}

/** From the hook that has last written a database host's files. */
function readSecrets({ resources }: StateCopy): { secrets: SecretKeys; caCertificate: string } {
  const hooks = resources.toSorted((a, b) => Date.parse(b.modified ?? "0") - Date.parse(a.modified ?? "0"));
  const { SECRET_KEYS, SECRETS } = hooks.map(environmentOf).find((each) => each?.SECRET_KEYS)!;
  const values: SecretKeys = JSON.parse(SECRET_KEYS!);
  const secrets = Object.fromEntries(secretKeys.flatMap((key) => (values[key] ? [[key, values[key]]] : [])));
  return { secrets, caCertificate: JSON.parse(SECRETS!)["tls/ca.crt"] };
}

/** Replaces the cluster's resources in the stack's state, and keeps all others. Pulumi encrypts the secrets. */
async function importResources(prepared: Prepared, stack: string, { cluster, resources }: StateCopy): Promise<void> {
  const state = JSON.parse((await exportStack(prepared, stack))!);
  const present: readonly RecordedResource[] = state.deployment.resources ?? [];
  const others = withoutResources(present, subtreeOf(present, cluster));
  const isKept = (urn: string) => others.some((each) => each.urn === urn);
  // A provider that both have, such as a default one, keeps its id.
  const added = resources
    .filter(({ urn }) => !isKept(urn))
    .map((each) => {
      const provider = others.find(({ urn }) => each.provider?.startsWith(`${urn}::`));
      return provider ? { ...each, provider: `${provider.urn}::${provider.id}` } : each;
    });
  const deployment = { ...state.deployment, resources: [...others, ...added] };
  await capturePulumi(prepared, ["stack", "import", "--stack", stack], JSON.stringify({ ...state, deployment }));
}

/** Connection strings and ssh options contain paths of this machine. */
async function computeOutputs(prepared: Prepared, { stack }: ClusterPlan): Promise<void> {
  const targets = ["**pulumi:pulumi:Stack::*", "**pulumi:providers:docker::host-*"].flatMap((each) => [
    "--target",
    each,
  ]);
  const args = ["up", "--yes", "--skip-preview", "--refresh=false", "--message", "adopt", "--stack", stack, ...targets];
  await capturePulumi(prepared, args, undefined, { [preflightDrift]: outputsOnly });
}
