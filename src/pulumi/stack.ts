import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isMap, parseDocument } from "yaml";
import { projectName, stackConfigPath } from "../model/clusterSpec.ts";
import { commandLine, isInstalled } from "../util/commandLine.ts";
import type { Progress } from "../util/progress.ts";
import { ifFileExists } from "../util/project.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { CommandError } from "../util/subprocess.ts";
import { UserError } from "../util/userError.ts";
import { stackStateFile } from "./backend.ts";
import { createEncryptionSalt, type Passphrase, passphraseMatches } from "./passphrase.ts";
import type { Prepared } from "./prepared.ts";
import { capturePulumi } from "./runPulumi.ts";
import { readStateFile } from "./state.ts";

/** What set-up needs from a stack file, without parsing the cluster's own keys. */
export interface StackConfig {
  readonly file: string;
  readonly text: string;
  /** The salt with which Pulumi verifies the stack's passphrase. */
  readonly encryptionSalt: string | undefined;
  /** The URL of a key service, if that encrypts the stack's secrets instead of a passphrase. */
  readonly secretsProvider: string | undefined;
  /** Whether the file itself contains encrypted values (`pulumi config set --secret`). */
  readonly hasSecrets: boolean;
  /** Whether the file declares `hosts`. */
  readonly hasHosts: boolean;
}

/** If the stack has no file, throws a UserError that lists the existing stacks. */
export function readStackConfig(project: string, stack: string): StackConfig {
  const file = join(project, stackConfigPath(stack));
  const text = ifFileExists(() => readFileSync(file, "utf8"));
  if (text === undefined) {
    const programHint = isInstalled
      ? " A cluster declared in your own Pulumi program is changed with `pulumi up`; if it has `hosts`, set DOCKER_HOST to one of them so that it is found."
      : "";
    throw new UserError(
      `There is no stack "${stack}": ${file} does not exist. ${describeStacks(project)} To add a stack, create its file there.${programHint}`,
    );
  }
  // In any YAML style; other faults in the file are reported elsewhere.
  const encryption = readEncryption(text);
  const hasHosts = new RegExp(`^[^#\n]*\\b${projectName}:hosts\\b`, "m").test(text);
  return { file, text, ...encryption, hasSecrets: /(^|[\s{])secure:/m.test(text), hasHosts };
}

/** How the text of a Pulumi.STACK.yaml says that its secrets are encrypted. */
export function readEncryption(text: string): Pick<StackConfig, "encryptionSalt" | "secretsProvider"> {
  const { contents } = parseDocument(text);
  const read = (key: string): unknown => (isMap(contents) ? contents.get(key) : undefined);
  const [salt, provider] = [read("encryptionsalt"), read("secretsprovider")];
  return {
    encryptionSalt: typeof salt === "string" ? salt : undefined,
    secretsProvider: typeof provider === "string" && provider.includes("://") ? provider : undefined,
  };
}

/** Without `--secrets-provider`, Pulumi would choose its default, and delete the key of the file's secrets. */
export const stackInitArgs = (stack: string, secretsProvider: string | undefined): string[] => [
  ...["stack", "init", stack, "--non-interactive"],
  ...(secretsProvider ? ["--secrets-provider", secretsProvider] : []),
];

export function describeStacks(project: string): string {
  return `Stacks in ${join(project, "configs")}: ${listStacks(project).join(", ") || "none"}.`;
}

/** The stacks that have a file in a checkout, in alphabetical order. */
export function listStacks(project: string): string[] {
  const files = ifFileExists(() => readdirSync(join(project, "configs"))) ?? [];
  return files.flatMap((file) => /^Pulumi\.(.+)\.yaml$/.exec(file)?.[1] ?? []).sort();
}

/**
 * Creates the stack if the backend does not have it. For a file backend, also writes the encryption salt to the stack
 * file: Pulumi would reformat the whole file to add it, whereas this preserves every other byte. Throws UserError.
 */
export async function ensureStack(prepared: Prepared, stack: string, progress: Progress): Promise<void> {
  const { project, backend, passphrase } = prepared;
  const { file, text, encryptionSalt, secretsProvider, hasSecrets } = readStackConfig(project, stack);
  const stateFile = stackStateFile(backend, stack);
  if (stateFile !== undefined) {
    // Version control may have dropped the salt from the file, or brought that of another checkout; the state has it too.
    const salt = encryptionSalt === undefined || !hasSecrets ? readSaltFromState(stateFile) : undefined;
    if (salt !== undefined && salt !== encryptionSalt) replaceFile(file, withSalt(text, salt));
    return;
  }
  if (backend.folder === undefined && (await exportStack(prepared, stack)) !== undefined) return;
  const usable = encryptionSalt !== undefined && (hasSecrets || (await passphraseMatches(passphrase, encryptionSalt)));
  if (backend.folder !== undefined && !usable && !secretsProvider) {
    // Another checkout's salt protects no secret in this file, so it can be replaced.
    replaceFile(file, withSalt(text, await createEncryptionSalt(passphrase)));
  }
  try {
    await progress.step(`Creating stack ${stack}`, () =>
      capturePulumi(prepared, stackInitArgs(stack, secretsProvider)),
    );
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    if (/incorrect passphrase/.test(error.message)) throw new UserError(describeWrongPassphrase(stack, passphrase));
    // A concurrent command may have created the stack.
    if (!/already exists/.test(error.message)) throw error;
  }
}

/** Undefined if the stack does not exist. Read-only: trying to create the stack would need its lock, which another run may hold or have left behind. */
export async function exportStack(prepared: Prepared, stack: string): Promise<string | undefined> {
  try {
    return await capturePulumi(prepared, ["stack", "export", "--stack", stack, "--non-interactive"]);
  } catch (error) {
    if (error instanceof CommandError && /no stack named/.test(error.message)) return undefined;
    throw error;
  }
}

/** The salt recorded in the state, if a passphrase encrypts it. */
function readSaltFromState(stateFile: string): string | undefined {
  if (!stateFile.endsWith(".json")) return undefined; // compressed: Pulumi itself will add the line
  const provider = readStateFile(stateFile)?.secrets_providers;
  return provider?.type === "passphrase" ? provider.state?.salt : undefined;
}

/**
 * Sets `encryptionsalt` in a stack file's text: in place, or else above the first key, so that lines a user appends
 * still belong to `config`. In a flow mapping (JSON is YAML), the salt becomes the last entry.
 */
export function withSalt(text: string, salt: string): string {
  const document = parseDocument(text);
  if (isMap(document.contents) && document.contents.flow) {
    document.set("encryptionsalt", salt);
    return document.toString();
  }
  const line = `encryptionsalt: ${salt}`;
  if (/^encryptionsalt:/m.test(text)) return text.replace(/^encryptionsalt:[^\r\n]*/m, line);
  const newline = text.includes("\r\n") ? "\r\n" : "\n";
  const first = isMap(document.contents) ? document.contents.range[0] : undefined;
  if (first === undefined) return `${text}${text === "" || text.endsWith("\n") ? "" : newline}${line}${newline}`;
  // All keys of a mapping have the same indentation.
  const indentation = /[ ]*$/.exec(text.slice(0, first))![0];
  return `${text.slice(0, first)}${line}${newline}${indentation}${text.slice(first)}`;
}

/** Call after Pulumi has failed: throws a UserError if the cause is the passphrase or the salt, which Pulumi reports unclearly. */
export async function diagnoseSecretsFailure({ project, passphrase }: Prepared, stack: string): Promise<void> {
  const { file, text, encryptionSalt } = readStackConfig(project, stack);
  if (encryptionSalt === undefined) return;
  if (!(await passphraseMatches(passphrase, encryptionSalt)))
    throw new UserError(describeWrongPassphrase(stack, passphrase));
  const config: Record<string, { secure?: unknown } | null> = parseDocument(text).toJS().config ?? {};
  for (const [key, value] of Object.entries(config)) {
    if (typeof value?.secure !== "string" || (await passphraseMatches(passphrase, encryptionSalt, value.secure)))
      continue;
    throw new UserError(
      `${key} in ${file} was encrypted with another \`encryptionsalt\` than the one there, as happens when only the secret is copied or committed. Set it again, to the same value, and commit the whole file: pulumi config set --secret ${key} --stack ${stack}`,
    );
  }
}

function describeWrongPassphrase(stack: string, { source }: Passphrase): string {
  return [
    `The passphrase from ${source} does not match stack ${stack}: its passwords and keys were encrypted with another one.`,
    "If you have that one, set PULUMI_CONFIG_PASSPHRASE, or PULUMI_CONFIG_PASSPHRASE_FILE to a file that contains it. The",
    "checkout that created the stack keeps its own in .postgres-cluster/passphrase.",
    ...lostStateAdvice(stack),
    "Before `destroy --forget`, save `backupPassphrase`, without which encrypted backups cannot be restored:",
    "see docs/reference/toolchain.md#recover-from-a-lost-state-or-passphrase",
  ].join("\n");
}

export const adoptAdvice = (stack: string, variables = ""): string =>
  `take the running cluster over, with its passwords and its CA: ${variables}${commandLine("adopt")} --stack ${stack}`;

/** The advice for a cluster whose state or passphrase is lost. */
export const lostStateAdvice = (stack: string): string[] => [
  `If the state or its passphrase is lost, ${adoptAdvice(stack)}`,
  "If that is not possible, the databases are still safe in their data volumes and backups. These two commands remove the",
  "containers and recreate the cluster with the same data, and with new passwords and certificates:",
  `  ${commandLine("destroy")} --stack ${stack} --forget`,
  `  ${commandLine("up")} --stack ${stack}`,
  `On a new machine, which has only the backups, use this as the second command: ${commandLine("restore")} --stack ${stack} --in-place`,
];

/** If the passphrase does not match, removes the salt and all secrets from the stack file. Returns the secrets' key names. */
export async function dropLostSecrets({ project, passphrase }: Prepared, stack: string): Promise<readonly string[]> {
  const { file, text, encryptionSalt } = readStackConfig(project, stack);
  if (encryptionSalt === undefined || (await passphraseMatches(passphrase, encryptionSalt))) return [];
  const document = parseDocument(text);
  document.delete("encryptionsalt");
  const config: Record<string, unknown> = document.toJS().config ?? {};
  const lost = Object.keys(config).filter((key) => /"secure":/.test(JSON.stringify(config[key])));
  for (const key of lost) document.deleteIn(["config", key]);
  replaceFile(file, document.toString());
  return lost.map((key) => key.replace(/^.*:/, ""));
}
