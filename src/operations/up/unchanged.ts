import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { certificatesToRenew } from "../../cluster/pki/certificates.ts";
import { hashSchema } from "../../features/logical/schemaFiles.ts";
import { type ClusterSpec, stackConfigPath } from "../../model/clusterSpec.ts";
import type { RecordedResource } from "../../pulumi/state.ts";
import { indexText, programs } from "../../toolchain/scaffold.ts";
import { isInstalled } from "../../util/commandLine.ts";
import { ifFileExists, packageDir, privateDir, projectDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";

/** The folders of this package that make up the Pulumi program. */
const programFolders = ["components", "src"];

/**
 * Hashes every input of Pulumi. While the hash equals that of the last successful `up`, Pulumi has nothing to do. Undefined if
 * Pulumi has to run in any case: a certificate is due for renewal, or the program is the user's own and may read anything.
 */
export function hashInputs(spec: ClusterSpec, resources: readonly RecordedResource[]): string | undefined {
  const read = (path: string) => ifFileExists(() => readFileSync(join(projectDir, path), "utf8"));
  const lockFile = read("node_modules/.package-lock.json");
  const main = String(parseDocument(read("Pulumi.yaml") ?? "").get("main"));
  const index = indexText(isInstalled ? "postgres-cluster" : "./components/postgresCluster.ts");
  const isStockProgram = Object.entries({ ...programs, "index.ts": index }).some(
    ([name, text]) => name === main && read(name) === text,
  );
  if (!isStockProgram || lockFile === undefined || certificatesToRenew(resources).length > 0) return undefined;
  const hash = createHash("sha256");
  const add = (...parts: readonly unknown[]) => hash.update(`${JSON.stringify(parts)}\n`);
  add(lockFile, read("Pulumi.yaml"), read(stackConfigPath(spec.stack)), hashSchema(spec.logical?.schema ?? []));
  add(process.env.DOCKER_HOST, process.env.PULUMI_CONFIG, resources);
  for (const folder of programFolders) {
    for (const entry of readdirSync(join(packageDir, folder), { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isFile() && !path.includes("__pycache__")) add(path, readFileSync(path, "utf8"));
    }
  }
  return hash.digest("hex");
}

const hashFile = (stack: string) => join(privateDir(projectDir), stack, "inputs-hash");

export const isUnchanged = (stack: string, hash: string | undefined): boolean =>
  hash !== undefined && ifFileExists(() => readFileSync(hashFile(stack), "utf8")) === hash;

export function saveInputHash(stack: string, hash: string | undefined): void {
  replaceFile(hashFile(stack), hash ?? "");
}
