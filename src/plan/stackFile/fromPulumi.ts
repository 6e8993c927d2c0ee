import * as pulumi from "@pulumi/pulumi";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Keys } from "../../model/keys/key.ts";
import { UserError } from "../../util/userError.ts";
import { keys as stackKeys } from "./keys.ts";
import { type RawStack, validateSpec } from "./validate.ts";

/**
 * The spec of the stack that Pulumi is running. Reads every key in the project's namespace, known or not, so that
 * misspelled ones are found.
 * @throws pulumi.RunError listing every fault, which Pulumi shows without a stack trace.
 */
export async function loadSpec(): Promise<ClusterSpec> {
  const { PULUMI_CONFIG_SECRET_KEYS: secretKeys } = process.env;
  try {
    const raw = fromPulumi(pulumi.getStack(), pulumi.getProject(), pulumi.runtime.allConfig(), secretKeys);
    return validateSpec(raw, (line) => void pulumi.log.warn(line));
  } catch (error) {
    throw error instanceof UserError ? new pulumi.RunError(error.message) : error;
  }
}

/** Converts Pulumi's flat map of config strings. `secretKeys` is the language host's JSON list of encrypted keys. */
export function fromPulumi(
  stack: string,
  project: string,
  all: Readonly<Record<string, string>>,
  secretKeys: string | undefined,
): RawStack {
  const prefix = `${project}:`;
  const inProject = (keys: string[]) => keys.filter((key) => key.startsWith(prefix));
  const secure = inProject(JSON.parse(secretKeys || "[]"));
  const plain = inProject(Object.keys(all)).filter((key) => !secure.includes(key));
  const withoutPrefix = (key: string) => key.slice(prefix.length);
  return {
    stack,
    config: Object.fromEntries(plain.map((key) => [withoutPrefix(key), parseValue(withoutPrefix(key), all[key]!)])),
    secure: secure.map(withoutPrefix),
  };
}

/** Mappings, lists, numbers and booleans arrive as JSON, everything else as plain text. */
function parseValue(key: string, text: string): unknown {
  // For other keys, such as `database`, these words are names.
  if (/^(?:true|false)$/.test(text) && (stackKeys as Keys)[key]?.schema?.type === "boolean") return text === "true";
  if (!/^(?:[{[]|-?\d+$)/.test(text)) return text;
  try {
    return JSON.parse(text);
  } catch {
    // Only looks like JSON; validation decides whether it is allowed.
    return text;
  }
}
