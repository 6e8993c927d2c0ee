import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { recordData } from "../cluster/dataRecord.ts";
import { provideCaFile } from "../cluster/pki/caFile.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { projectName, stackConfigPath } from "../model/clusterSpec.ts";
import { compareDeclarations } from "../plan/changes/compare.ts";
import { renderChanges } from "../plan/changes/review.ts";
import { loadSpecFromFile } from "../plan/stackFile/fromFile.ts";
import { secretKeys } from "../plan/stackFile/keys.ts";
import { releaseStaleLocks } from "../pulumi/locks.ts";
import { refuseOtherProject } from "../pulumi/ownership.ts";
import { passphraseMatches } from "../pulumi/passphrase.ts";
import type { Prepared } from "../pulumi/prepared.ts";
import { outputsOnly, preflightDrift } from "../pulumi/programVariables.ts";
import { capturePulumi } from "../pulumi/runPulumi.ts";
import { dropLostSecrets, ensureStack, exportStack } from "../pulumi/stack.ts";
import { type RecordedResource, resourceNameOf } from "../pulumi/state.ts";
import { readStateCopy, type StateCopy, saveStateCopy, subtreeOf, withAdoption } from "../pulumi/stateCopy.ts";
import { withoutResources } from "../pulumi/unreachableHosts.ts";
import { environmentOf } from "../reconcile/appliedCluster.ts";
import { hasStackFile, loadPlan } from "../reconcile/loadPlan.ts";
import { findClusterRecord } from "../runtime/clusterRecord.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStdout } from "../util/output.ts";
import { createProgress, say } from "../util/progress.ts";
import { privateDir } from "../util/project.ts";
import { confirm, isInteractive } from "../util/prompt.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { Refusal } from "../util/userError.ts";

type SecretKeys = Readonly<Record<string, string>>;

/** Restores Pulumi's state, and the secret keys, from the copy on the cluster's hosts. Changes no container. */
export async function adopt({ stack, yes }: { readonly stack: string; readonly yes?: boolean }): Promise<number> {
  const prepared = await prepare({ pulumi: true });
  const plan = await loadPlan(stack);
  await refuseOtherProject(stack, { hosts: plan.hosts });
  const copy = await readStateCopy(plan);
  if (!copy) {
    throw new Refusal(`No reachable host has a copy of the state of ${stack}: the cluster does not exist there, or an earlier release deployed it last.
See docs/reference/toolchain.md#recover-from-a-lost-state-or-passphrase`);
  }
  const question = `Adopt ${stack}, which was last deployed from ${copy.machine}? Other checkouts then cannot deploy it until they adopt it again.`;
  if (!yes && isInteractive() && !(await confirm(question))) {
    say("Nothing was changed.");
    return 1;
  }
  const { secrets, caCertificate } = readSecrets(copy);
  const pulumiStack = copy.cluster.split("::")[0]!.replace("urn:pulumi:", "");
  await releaseStaleLocks(prepared, pulumiStack);
  await removeUnreadableState(prepared, pulumiStack, stack);
  if (hasStackFile(stack)) await prepareStackFile(prepared, stack, secrets);
  else await prepareProgram(prepared, pulumiStack, stack, secrets);
  await createProgress().step("Importing Pulumi's state", async () => {
    const resources = withAdoption(copy.resources, randomBytes(8).toString("hex"));
    await importResources(prepared, pulumiStack, { ...copy, resources });
    await saveStateCopy(plan, resourceNameOf(copy.cluster), resources);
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

/** From the hook that has last written a database host's files. */
function readSecrets({ resources }: StateCopy): { secrets: SecretKeys; caCertificate: string } {
  const hooks = resources.toSorted((a, b) => Date.parse(b.modified ?? "0") - Date.parse(a.modified ?? "0"));
  const { SECRET_KEYS, SECRETS } = hooks.map(environmentOf).find((each) => each?.SECRET_KEYS)!;
  const values: SecretKeys = JSON.parse(SECRET_KEYS!);
  const secrets = Object.fromEntries(secretKeys.flatMap((key) => (values[key] ? [[key, values[key]]] : [])));
  return { secrets, caCertificate: JSON.parse(SECRETS!)["tls/ca.crt"] };
}

/** Keeps the stack's present state in a file, and removes the stack if its passphrase is lost. */
async function removeUnreadableState(prepared: Prepared, pulumiStack: string, cluster: string): Promise<void> {
  const text = await exportStack(prepared, pulumiStack);
  if (text === undefined) return;
  const { resources = [], secrets_providers: provider } = JSON.parse(text).deployment;
  const isReadable = await passphraseMatches(prepared.passphrase, provider?.state?.salt ?? "");
  // A program's state has other resources too.
  if (!isReadable && !hasStackFile(cluster))
    throw new Refusal(
      `The passphrase does not match stack ${pulumiStack}. If it is lost, first: pulumi stack rm --force --preserve-config ${pulumiStack}`,
    );
  if (resources.length > 0) {
    const file = join(privateDir(prepared.project), cluster, `state-${Date.now()}.json`);
    replaceFile(file, text);
    say(`The previous state is kept in ${file}.`);
  }
  if (!isReadable) await capturePulumi(prepared, ["stack", "rm", pulumiStack, "--force", "--yes", "--preserve-config"]);
}

/** Creates the stack, and encrypts the stack file's secrets with this checkout's passphrase. */
async function prepareStackFile(prepared: Prepared, stack: string, secrets: SecretKeys): Promise<void> {
  const lost = await dropLostSecrets(prepared, stack);
  await ensureStack(prepared, stack, createProgress());
  const present = JSON.parse(await capturePulumi(prepared, ["config", "--json", "--stack", stack]));
  for (const [key, value] of Object.entries(secrets)) {
    if (present[`${projectName}:${key}`]?.secret) continue;
    await capturePulumi(prepared, ["config", "set", "--secret", key, "--stack", stack], `${value}\n`);
    say(
      `${stackConfigPath(stack)}: ${key} is now encrypted with the passphrase from ${prepared.passphrase.source}. Commit that file.`,
    );
  }
  for (const key of lost.filter((each) => !(each in secrets)))
    say(`${stackConfigPath(stack)}: removed ${key}, which was never deployed and cannot be decrypted.`);
}

/** Only the program knows from where it reads its secret arguments. */
async function prepareProgram(
  prepared: Prepared,
  pulumiStack: string,
  cluster: string,
  secrets: SecretKeys,
): Promise<void> {
  if ((await exportStack(prepared, pulumiStack)) === undefined) {
    await capturePulumi(prepared, ["stack", "init", pulumiStack, "--non-interactive"]).catch((error) => {
      if (!/incorrect passphrase/.test(error.message)) throw error;
      throw new Refusal(
        `Pulumi.${pulumiStack}.yaml has another passphrase. If that is lost, first remove \`encryptionsalt\` and all \`secure\` values there.`,
      );
    });
  }
  if (Object.keys(secrets).length === 0) return;
  const file = join(privateDir(prepared.project), cluster, "secrets.json");
  replaceFile(file, `${JSON.stringify(secrets, null, 2)}\n`, 0o600);
  say(`The cluster's secret arguments are in ${file}. Give your program the same values, then delete that file.`);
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
