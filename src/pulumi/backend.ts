import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { projectName } from "../model/clusterSpec.ts";
import { readJsonFile } from "../util/jsonFile.ts";

/** Where Pulumi keeps its state, and how that was chosen. */
export interface Backend {
  readonly url: string;
  readonly chosenBy: "PULUMI_BACKEND_URL" | "pulumi login" | "default";
  /** The folder of a file backend; undefined for all others. */
  readonly folder: string | undefined;
}

/**
 * The backend that the user chose (PULUMI_BACKEND_URL, else `pulumi login`, searched for in each of `homes`), else a
 * file backend inside the project, so that no account is needed.
 */
export function findBackend(project: string, env: NodeJS.ProcessEnv, homes: readonly string[]): Backend {
  const backend = (url: string, chosenBy: Backend["chosenBy"]) => {
    return { url, chosenBy, folder: fileBackendFolder(url, project) };
  };
  if (env.PULUMI_BACKEND_URL) return backend(env.PULUMI_BACKEND_URL, "PULUMI_BACKEND_URL");
  const files = (env.PULUMI_CREDENTIALS_PATH ? [env.PULUMI_CREDENTIALS_PATH] : homes).map((home) =>
    readJsonFile<{ current?: string }>(
      join(home, "credentials.json"),
      "remove the file, and run `pulumi login` again",
      {},
    ),
  );
  const login = files.map((credentials) => credentials?.current).find(Boolean);
  if (login) return backend(login, "pulumi login");
  // Skips the storage library's sidecar files: they are not written atomically, and an incomplete one blocks the stack.
  return backend(`file://${join(project, ".pulumi-state")}?metadata=skip`, "default");
}

/** The folder of a `file://` URL, read as Pulumi does: `~` is the home directory, relative paths start at the project. */
export function fileBackendFolder(url: string, project: string): string | undefined {
  if (!url.startsWith("file://")) return undefined;
  const path = url.slice("file://".length).replace(/\?.*$/s, "");
  if (path.startsWith("/")) return fileURLToPath(`file://${path}`);
  return resolve(project, decodeURIComponent(path).replace(/^~(?=\/|$)/, homedir()));
}

/** The state file of a stack in a file backend, compressed or not; undefined if there is none. */
export function stackStateFile({ folder }: Backend, stack: string): string | undefined {
  if (folder === undefined) return undefined;
  const base = join(folder, ".pulumi", "stacks", projectName, stack);
  return [".json", ".json.gz", ".json.zst"].map((suffix) => base + suffix).find((file) => existsSync(file));
}
