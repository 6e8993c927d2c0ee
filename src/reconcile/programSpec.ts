import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { specEnvironment, specFromEnvironment } from "../plan/recordedSpec.ts";
import { readJsonFile } from "../util/jsonFile.ts";
import { privateDir, projectDir } from "../util/project.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { UserError } from "../util/userError.ts";

// What a user's own program has declared at its last `pulumi up`, without secrets. On a new machine there is neither a stack
// file nor a cluster record, and `restore` has only this.

const fileOf = (name: string) => join(privateDir(projectDir), name, "declared.json");

export function saveProgramSpec(spec: ClusterSpec): void {
  mkdirSync(dirname(fileOf(spec.stack)), { recursive: true });
  replaceFile(fileOf(spec.stack), JSON.stringify(specEnvironment(spec)));
}

export function findProgramSpec(name: string): ClusterSpec | undefined {
  const saved = readJsonFile<Record<string, string>>(fileOf(name), "run `pulumi up`, which writes it again");
  return saved && specFromEnvironment(saved);
}

/** For a command that would edit the stack file. It is an error, so that a script does not take the work for done. */
export const askForArgument = (name: string, argument: string, command = "pulumi up"): UserError =>
  new UserError(`A program declares ${name}, so nothing was changed. Set this argument of its PostgresCluster:
  ${argument},
Then run: ${command}`);
