import { readFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { type ClusterSpec, projectName } from "../model/clusterSpec.ts";
import type { RawStack } from "../plan/stackFile/validate.ts";
import { specFromText } from "../plan/stackFile/versionEdits.ts";
import { ifFileExists, privateDir, projectDir } from "../util/project.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { UserError } from "../util/userError.ts";

// The arguments that a user's own program has passed at its last `pulumi up`, without secrets, in the format of a stack file.
// `upgrade` computes its edits on them. On a new machine there is no cluster record, and `restore` has only them.

const fileOf = (name: string) => join(privateDir(projectDir), name, "declared.yaml");

export function saveProgramArguments({ stack, config, secure }: RawStack): void {
  const entries = [...Object.entries(config), ...secure.map((key) => [key, { secure: "in the program" }])];
  const namespaced = Object.fromEntries(entries.map(([key, value]) => [`${projectName}:${key}`, value]));
  writeProgramText(
    stack,
    stringify(
      { config: namespaced },
      { aliasDuplicateObjects: false, defaultStringType: "QUOTE_DOUBLE", defaultKeyType: "PLAIN" },
    ),
  );
}

export function writeProgramText(name: string, text: string): void {
  replaceFile(fileOf(name), text);
}

export const readProgramText = (name: string): string | undefined =>
  ifFileExists(() => readFileSync(fileOf(name), "utf8"));

export function findProgramSpec(name: string): ClusterSpec | undefined {
  const text = readProgramText(name);
  return text === undefined ? undefined : specFromText(name, text);
}

/** For a command that would edit the stack file. It is an error, so that a script does not take the work for done. */
export const askForArgument = (name: string, argument: string, command = "pulumi up"): UserError =>
  new UserError(`A program declares ${name}, so nothing was changed. Set this argument of its PostgresCluster:
  ${argument},
Then run: ${command}`);
