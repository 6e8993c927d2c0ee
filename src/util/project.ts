import { existsSync } from "node:fs";
import { dirname, extname, join, relative } from "node:path";
import packageJson from "../../package.json" with { type: "json" };
import { isInstalled, shellQuote } from "./commandLine.ts";

/** The root folder of this code: the git clone, or the installed package. */
export const packageDir = dirname(dirname(import.meta.dirname));

/** The Pulumi project that commands act on: the git clone, or the user's project that has installed the package. */
export const projectDir = isInstalled ? findFolderWith("Pulumi.yaml", process.cwd()) : packageDir;

/** The nearest folder at or above `start` that contains `file`; `start` itself if there is none. */
function findFolderWith(file: string, start: string): string {
  for (let folder = start; ; folder = dirname(folder)) {
    if (existsSync(join(folder, file))) return folder;
    if (folder === dirname(folder)) return start;
  }
}

/** The folder in which the user has typed the command `verb`. `npm run` changes to the project's, and keeps the user's in INIT_CWD. */
export const callerDir = (verb: string): string =>
  (process.env.npm_lifecycle_event === verb && process.env.INIT_CWD) || process.cwd();

/** The path of a file in src/, relative to the working directory: Pulumi's state must be the same in every checkout. */
export const sourcePath = (path: string): string => relative(process.cwd(), join(packageDir, "src", path));

/** Like `sourcePath`, for a script that a shell runs: adds the file extension (.ts or .js), and quotes if needed. */
export function scriptPath(path: string): string {
  const file = sourcePath(`${path}${extname(import.meta.filename)}`);
  return /^[\w@+./-]+$/.test(file) ? file : shellQuote(file);
}

/** Where the project keeps generated files specific to this checkout: never committed, mode 0700. */
export const privateDir = (project: string): string => join(project, ".postgres-cluster");

const { dependencies } = packageJson;

/** The version shared by Pulumi's npm launcher, its SDK, and the Go module that the CLI is built from. */
export const pulumiVersion = dependencies.pulumi;

/** The resource plugins that the program uses. Each SDK requires the plugin of its own version. */
export const resourcePlugins = ["docker", "command", "random", "tls"].map((name) => ({
  name,
  version: dependencies[`@pulumi/${name}` as keyof typeof dependencies],
}));

/** Returns the result of `read`, or undefined if it fails because a file does not exist. */
export function ifFileExists<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
