import { createCipheriv, createDecipheriv, pbkdf2, randomBytes } from "node:crypto";
import { chmodSync, existsSync, linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { privateDir } from "../util/project.ts";
import { syncFile } from "../util/replaceFile.ts";
import { UserError } from "../util/userError.ts";

/** The passphrase, as environment variables for Pulumi, and where it comes from. */
export interface Passphrase {
  readonly env: { readonly PULUMI_CONFIG_PASSPHRASE: string } | { readonly PULUMI_CONFIG_PASSPHRASE_FILE: string };
  /** For messages: names the source, never the passphrase. */
  readonly source: string;
}

/**
 * The passphrase that encrypts the secrets in the stacks' state: PULUMI_CONFIG_PASSPHRASE, else the file that
 * PULUMI_CONFIG_PASSPHRASE_FILE names, else the project's own, generated once (256 random bits, mode 0600).
 */
export function findPassphrase(project: string, env: NodeJS.ProcessEnv): Passphrase {
  // Pulumi reads a PULUMI_CONFIG_PASSPHRASE that is set but empty as the empty passphrase.
  const { PULUMI_CONFIG_PASSPHRASE, PULUMI_CONFIG_PASSPHRASE_FILE: given } = env;
  if (PULUMI_CONFIG_PASSPHRASE !== undefined) {
    return { env: { PULUMI_CONFIG_PASSPHRASE }, source: "PULUMI_CONFIG_PASSPHRASE" };
  }
  if (given && !existsSync(given)) {
    throw new UserError(`PULUMI_CONFIG_PASSPHRASE_FILE names ${given}, which does not exist.`);
  }
  const file = given || join(privateDir(project), "passphrase");
  if (!existsSync(file)) createPassphrase(file);
  return { env: { PULUMI_CONFIG_PASSPHRASE_FILE: file }, source: file };
}

/** Whether Pulumi has failed because neither variable is set, and it could not prompt. */
export const lacksPassphrase = ({ message }: Error): boolean => /passphrase must be set/.test(message);

export const passphraseAdvice =
  "set PULUMI_CONFIG_PASSPHRASE, or PULUMI_CONFIG_PASSPHRASE_FILE: a passphrase that is typed at Pulumi's prompt does not reach the cluster's program or its commands";

/** Written atomically, and never over an existing file: another command may have created it first. */
function createPassphrase(file: string): void {
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  chmodSync(dirname(file), 0o700);
  const draft = `${file}.${process.pid}`;
  writeFileSync(draft, `${randomBytes(32).toString("base64url")}\n`, { mode: 0o600, flush: true });
  try {
    linkSync(draft, file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  } finally {
    rmSync(draft);
  }
  syncFile(file);
}

// Pulumi's format of `encryptionsalt` (pkg/secrets/passphrase in pulumi/pulumi 3.259): `v1:SALT:v1:NONCE:SEALED`, each in
// base64. SEALED is the word "pulumi" encrypted with AES-256-GCM, followed by the tag. The key is derived from the
// passphrase by PBKDF2-HMAC-SHA256 with a million rounds, which takes 0.3 s.
const knownWord = "pulumi";

async function deriveKey({ env }: Passphrase, salt: Buffer): Promise<Buffer> {
  const phrase =
    "PULUMI_CONFIG_PASSPHRASE" in env
      ? env.PULUMI_CONFIG_PASSPHRASE
      : readFileSync(env.PULUMI_CONFIG_PASSPHRASE_FILE, "utf8").trim();
  return promisify(pbkdf2)(phrase, salt, 1_000_000, 32, "sha256");
}

/** A salt for a stack that has none: the same line that Pulumi would add, but without reformatting the user's file. */
export async function createEncryptionSalt(passphrase: Passphrase): Promise<string> {
  const [salt, nonce] = [randomBytes(8), randomBytes(12)];
  const cipher = createCipheriv("aes-256-gcm", await deriveKey(passphrase, salt), nonce);
  const sealed = Buffer.concat([cipher.update(knownWord), cipher.final(), cipher.getAuthTag()]);
  return ["v1", salt.toString("base64"), "v1", nonce.toString("base64"), sealed.toString("base64")].join(":");
}

/**
 * Whether the salt was created with this passphrase or, given a stack file's `secret`, whether that was encrypted with
 * both. True for an unknown format, which is left to Pulumi.
 */
export async function passphraseMatches(
  passphrase: Passphrase,
  encryptionSalt: string,
  secret?: string,
): Promise<boolean> {
  const [version, salt, ...saltParts] = encryptionSalt.split(":");
  const [cipherVersion, nonce, sealed] = secret?.split(":") ?? saltParts;
  if (version !== "v1" || cipherVersion !== "v1" || !salt || !nonce || !sealed) return true;
  const key = await deriveKey(passphrase, Buffer.from(salt, "base64"));
  const message = Buffer.from(sealed, "base64");
  const decipher = createDecipheriv("aes-256-gcm", key, Buffer.from(nonce, "base64"));
  decipher.setAuthTag(message.subarray(-16));
  try {
    decipher.update(message.subarray(0, -16));
    decipher.final();
    return true;
  } catch {
    return false; // the tag does not match: wrong key
  }
}
