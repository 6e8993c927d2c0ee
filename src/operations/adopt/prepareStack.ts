import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectName, stackConfigPath } from "../../model/clusterSpec.ts";
import { releaseStaleLocks } from "../../pulumi/locks.ts";
import { passphraseAdvice, passphraseMatches } from "../../pulumi/passphrase.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import { capturePulumi } from "../../pulumi/runPulumi.ts";
import { dropLostSecrets, ensureStack, exportStack, readEncryption, stackInitArgs } from "../../pulumi/stack.ts";
import { hasStackFile } from "../../reconcile/loadPlan.ts";
import { createProgress, say } from "../../util/progress.ts";
import { ifFileExists, privateDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";
import { CommandError } from "../../util/subprocess.ts";
import { Refusal } from "../../util/userError.ts";

export type SecretKeys = Readonly<Record<string, string>>;

/** Leaves a Pulumi stack that this checkout can read, and that can encrypt the secrets of `cluster`. */
export async function prepareStack(prepared: Prepared, pulumiStack: string, cluster: string, secrets: SecretKeys) {
  await releaseStaleLocks(prepared, pulumiStack);
  await removeUnreadableState(prepared, pulumiStack, cluster);
  if (hasStackFile(cluster)) await prepareStackFile(prepared, cluster, secrets);
  else await prepareProgram(prepared, pulumiStack, cluster, secrets);
  // A new stack on Pulumi Cloud records no secrets provider, and Pulumi crashes if secrets are imported without one.
  if (JSON.parse((await exportStack(prepared, pulumiStack))!).deployment.secrets_providers) return;
  const { secretsProvider = "default" } = readEncryptionOf(prepared, pulumiStack, cluster);
  await capturePulumi(prepared, ["stack", "change-secrets-provider", secretsProvider, "--stack", pulumiStack]);
}

function readEncryptionOf({ project }: Prepared, pulumiStack: string, cluster: string) {
  const file = join(project, hasStackFile(cluster) ? stackConfigPath(cluster) : `Pulumi.${pulumiStack}.yaml`);
  return readEncryption(ifFileExists(() => readFileSync(file, "utf8")) ?? "");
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
      `The passphrase from ${prepared.passphrase.source} does not match stack ${pulumiStack}. If you have the right one, ${passphraseAdvice}.\nOnly if it is lost, first: pulumi stack rm --force --preserve-config ${pulumiStack}`,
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
    if (present[`${projectName}:${key}`]?.secret && (await canDecrypt(prepared, stack, key))) continue;
    await capturePulumi(prepared, ["config", "set", "--secret", key, "--stack", stack], `${value}\n`);
    const encryption = readEncryptionOf(prepared, stack, stack).encryptionSalt
      ? `the passphrase from ${prepared.passphrase.source}`
      : "the stack's key";
    say(`${stackConfigPath(stack)}: ${key} is now encrypted with ${encryption}. Commit that file.`);
  }
  for (const key of lost.filter((each) => !(each in secrets)))
    say(`${stackConfigPath(stack)}: removed ${key}, which was never deployed and cannot be decrypted.`);
}

/** Pulumi Cloud gives a new stack a new key, even under the name of a deleted one. */
const canDecrypt = (prepared: Prepared, stack: string, key: string): Promise<boolean> =>
  capturePulumi(prepared, ["config", "get", key, "--stack", stack]).then(
    () => true,
    (error) => (error instanceof CommandError ? false : Promise.reject(error)),
  );

/** Only the program knows from where it reads its secret arguments. */
async function prepareProgram(
  prepared: Prepared,
  pulumiStack: string,
  cluster: string,
  secrets: SecretKeys,
): Promise<void> {
  if ((await exportStack(prepared, pulumiStack)) === undefined) {
    const { secretsProvider } = readEncryptionOf(prepared, pulumiStack, cluster);
    await capturePulumi(prepared, stackInitArgs(pulumiStack, secretsProvider)).catch((error) => {
      if (!/incorrect passphrase/.test(error.message)) throw error;
      throw new Refusal(
        `Pulumi.${pulumiStack}.yaml has another passphrase. If you have that one, ${passphraseAdvice}.\nOnly if it is lost, first remove \`encryptionsalt\` and all \`secure\` values there.`,
      );
    });
    if (readEncryptionOf(prepared, pulumiStack, cluster).encryptionSalt)
      say(`Stack ${pulumiStack} is encrypted with the passphrase from ${prepared.passphrase.source}.`);
  }
  if (Object.keys(secrets).length === 0) return;
  const file = join(privateDir(prepared.project), cluster, "secrets.json");
  replaceFile(file, `${JSON.stringify(secrets, null, 2)}\n`, 0o600);
  say(`The cluster's secret arguments are in ${file}. Give your program the same values, then delete that file.`);
}
