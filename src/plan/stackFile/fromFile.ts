import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument, type ScalarTag, visit } from "yaml";
import { type ClusterSpec, projectName, stackConfigPath } from "../../model/clusterSpec.ts";
import { isMapping } from "../../model/keys/faults.ts";
import { ifFileExists } from "../../util/project.ts";
import { UserError } from "../../util/userError.ts";
import { type RawStack, validateSpec } from "./validate.ts";

/**
 * Reads a stack's spec from its file, without Pulumi.
 * @throws UserError if the file is missing, is not YAML, or contains faults.
 */
export async function loadSpecFromFile(projectDirectory: string, stack: string): Promise<ClusterSpec> {
  return validateSpec(parseStackFile(stack, readStackFile(projectDirectory, stack)));
}

/** @throws UserError if the stack file is missing, or is not UTF-8 and would be garbled by reading it as such. */
export function readStackFile(projectDirectory: string, stack: string): string {
  const path = stackConfigPath(stack);
  const bytes = ifFileExists(() => readFileSync(join(projectDirectory, path)));
  if (bytes === undefined) {
    throw new UserError(`There is no stack ${stack}: ${path} does not exist. Each stack has its file in configs/.`);
  }
  if (isUtf8(bytes) && !bytes.includes(0)) return bytes.toString();
  const encoding = bytes.includes(0) ? "UTF-16" : "WINDOWS-1252";
  const reason = bytes.includes(0)
    ? "is in UTF-16, as PowerShell's `>` writes it"
    : "is not in UTF-8, but in an older encoding";
  throw new UserError(`${path} ${reason}. Nothing was changed. Save it as UTF-8 in your editor, or:
  iconv -f ${encoding} -t UTF-8 ${path} > ${path}.new && mv ${path}.new ${path}`);
}

/** Parses a stack file, with the same result as `fromPulumi`. Keys of other namespaces (providers) are left out. */
export function parseStackFile(stack: string, text: string): RawStack {
  const document = parseDocument(text, { merge: true, customTags: (tags) => [goInteger, ...tags] });
  const [error] = document.errors;
  if (error) throw new UserError(`${stackConfigPath(stack)}: ${error.message}`);
  visit(document, {
    Alias(_, alias) {
      if (alias.resolve(document)) return;
      throw new UserError(
        `${stackConfigPath(stack)}: there is no &${alias.source} above *${alias.source}. If the anchor was in a removed node, move it to the first place that uses it.`,
      );
    },
  });
  const root: unknown = document.toJS();
  const all = isMapping(root) && isMapping(root.config) ? root.config : {};
  const prefix = `${projectName}:`;
  const entries = Object.entries(all)
    .filter(([key]) => key.startsWith(prefix))
    .map(([key, value]) => [key.slice(prefix.length), value] as const);
  return {
    stack,
    config: Object.fromEntries(entries.filter(([, value]) => !containsEncrypted(value))),
    secure: entries.filter(([, value]) => containsEncrypted(value)).map(([key]) => key),
  };
}

/** Integers that Pulumi's YAML library reads differently from this one: 0700 is octal, 1_000 is a thousand. */
const goInteger: ScalarTag = {
  tag: "tag:yaml.org,2002:int",
  default: true,
  test: /^[-+]?(?:0[0-7_]+|[1-9]\d*_[\d_]*)$/,
  resolve: (text) => {
    const digits = text.replaceAll("_", "");
    return Number.parseInt(digits, /^[-+]?0/.test(digits) ? 8 : 10);
  },
};

/** Whether a value contains an encrypted one, `{ secure: … }`, at any depth. */
function containsEncrypted(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const entries = Object.entries(value);
  const [first] = entries;
  if (entries.length === 1 && first?.[0] === "secure" && typeof first[1] === "string") return true;
  return entries.some(([, inner]) => containsEncrypted(inner));
}
