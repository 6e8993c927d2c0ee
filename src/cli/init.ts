import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, copyFileSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { basename, dirname, join, matchesGlob, relative, resolve } from "node:path";
import { parseDocument } from "yaml";
import packageJson from "../../package.json" with { type: "json" };
import { dockerEnv, findDockerHost } from "../docker/dockerHost.ts";
import { projectName, stackConfigPath } from "../model/clusterSpec.ts";
import { parseStackFile } from "../plan/stackFile/fromFile.ts";
import { validateSpec } from "../plan/stackFile/validate.ts";
import { findBackend, stackStateFile } from "../pulumi/backend.ts";
import { projectId, readVolumeOwners } from "../pulumi/ownership.ts";
import { modules } from "../toolchain/compileCache.mjs";
import { findNewestPostgres } from "../toolchain/newestPostgres.ts";
import { callerPulumiHome } from "../toolchain/pulumi.ts";
import { packageText, programs, projectText, stackText } from "../toolchain/scaffold.ts";
import { writeStdout } from "../util/output.ts";
import { say } from "../util/progress.ts";
import { ifFileExists } from "../util/project.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { awaitForegroundChild } from "../util/signals.ts";
import { UserError } from "../util/userError.ts";

export interface InitOptions {
  readonly cwd: string;
  readonly stack: string;
  /** The commands that get an npm script. */
  readonly commands: readonly string[];
}

const read = (...path: string[]) => ifFileExists(() => readFileSync(join(...path), "utf8"));

/** Creates a project, or adds a stack to an existing one. Overwrites no file, and is safe to run again. */
export async function init({ cwd, stack, commands }: InitOptions): Promise<number> {
  const folder = chooseFolder(cwd);
  const displayPath = (path: string) => relative(cwd, join(folder, path));
  const isNew = !isProject(folder);
  const stackFile = stackText(await findNewestPostgres(), await findFreePortPair());
  validateSpec(parseStackFile(stack, stackFile)); // rejects an invalid stack name
  if (!hasThisDependency(folder)) refuseWorkspace(folder);
  if (read(folder, stackConfigPath(stack)) === undefined) await refuseTakenName(folder, stack);

  const name =
    basename(cwd)
      .toLowerCase()
      .replaceAll(/[^a-z0-9]+/g, "-")
      .replace(/^-/, "") || "project";
  const program = !hasThisDependency(folder) || readPackage(folder).type === "module" ? ".program.mjs" : ".program.cjs";
  const files = {
    "Pulumi.yaml": projectText(`${name}-${randomBytes(4).toString("hex")}`, program),
    // A project of an earlier release has its program under another name.
    ...((isNew || projectId(folder) !== undefined) && { [program]: programs[program] }),
    [stackConfigPath(stack)]: stackFile,
    "package.json": packageText(commands),
  };
  for (const [path, text] of Object.entries(files)) {
    const file = join(folder, path);
    const exists = existsSync(file);
    say(`${exists ? "kept" : "created"} ${displayPath(path)}`);
    if (exists) continue;
    replaceFile(file, text);
  }
  say(`${ignoreSecrets(folder)} ${displayPath(".gitignore")}`);
  if (!hasThisDependency(folder)) {
    const code = await install(folder);
    if (code !== 0) return code;
  }
  if (folder !== cwd && existsSync(join(cwd, "Dockerfile"))) {
    say(
      `Add the line "${displayPath(".")}" to .dockerignore: otherwise \`COPY . .\` puts the cluster's passphrase into your image.`,
    );
  }
  const hasScript = JSON.parse(read(folder, "package.json")!).scripts?.up?.includes(packageJson.name);
  const up = hasScript ? "npm run up --" : `npx ${packageJson.name} up`;
  writeStdout(`Next: ${folder === cwd ? "" : `cd ${displayPath(".")} && `}${up} --stack ${stack}\n`);
  return 0;
}

const isProject = (folder: string): boolean =>
  parseDocument(read(folder, "Pulumi.yaml") ?? "").get("name") === projectName;

function hasThisDependency(folder: string): boolean {
  const { dependencies, devDependencies } = readPackage(folder);
  return packageJson.name in { ...dependencies, ...devDependencies };
}

/** npm accepts a byte order mark. */
function readPackage(folder: string) {
  try {
    return JSON.parse(read(folder, "package.json")?.replace(/^\uFEFF/, "") ?? "{}");
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new UserError(`${join(folder, "package.json")} is not valid JSON: ${error.message}. Nothing was changed.`);
  }
}

/**
 * Uses a subfolder inside an application: in the application's package.json, this package would change its Node version and clash
 * with its TypeScript. The exception is a user who has already installed this package there.
 */
function chooseFolder(cwd: string): string {
  if (isProject(cwd)) return cwd;
  const isOtherProgram = existsSync(join(cwd, "Pulumi.yaml"));
  if (!isOtherProgram && (!existsSync(join(cwd, "package.json")) || hasThisDependency(cwd))) return cwd;
  const folder = join(cwd, packageJson.name);
  if (isProject(folder) || !ifFileExists(() => readdirSync(folder))?.length) return folder;
  throw new UserError(
    `${folder} exists, and has other files. Nothing was changed. Create an empty folder, and run init there.`,
  );
}

/** npm would install a workspace's dependencies into the application's node_modules, and write them to its lock file. */
function refuseWorkspace(folder: string): void {
  for (let root = dirname(folder); root !== dirname(root); root = dirname(root)) {
    const { workspaces = [] } = readPackage(root);
    const patterns: readonly string[] = workspaces.packages ?? workspaces;
    const path = relative(root, folder);
    const matches = (pattern: string) => matchesGlob(path, pattern.replace(/^!?(\.\/)?/, "").replace(/\/$/, ""));
    if (patterns.findLast(matches)?.startsWith("!") !== false) continue;
    throw new UserError(
      `${folder} would be an npm workspace of ${root}, and change that application's dependencies. Nothing was changed. Add "!${path}" to the end of \`workspaces\` in its package.json, or run init in an empty folder elsewhere.`,
    );
  }
}

/** Every command refuses a stack that belongs to another project. This reports the clash before the stack file is written. */
async function refuseTakenName(folder: string, stack: string): Promise<void> {
  const backend = findBackend(folder, process.env, [callerPulumiHome(folder, process.env)]);
  const url = backend.url.replace(/\?.*/, "");
  if (backend.chosenBy !== "default") say(`Pulumi's state will be in ${url}, as set by ${backend.chosenBy}.`);
  Object.assign(process.env, dockerEnv(findDockerHost(process.env)));
  const owners = await readVolumeOwners(stack, [{}]);
  // The stack may be this project's own, with only its stack file deleted.
  if (isProject(folder) && owners.includes(projectId(folder))) return;
  const where = owners.length > 0 ? "on this Docker Engine" : stackStateFile(backend, stack) && `in ${url}`;
  if (where) {
    throw new UserError(
      `There is already a stack ${stack} ${where}. Nothing was changed. Choose another name: init --stack NAME`,
    );
  }
}

/** Returns the first of two adjacent ports that are free on this machine, searching from 5442. */
async function findFreePortPair(): Promise<number> {
  const isFree = async (port: number) => {
    const server = createServer().listen(port, "127.0.0.1");
    return once(server, "listening").then(
      () => once(server.close(), "close").then(() => true),
      () => false,
    );
  };
  for (let port = 5442; port < 6000; port += 10) {
    if ((await isFree(port)) && (await isFree(port + 1))) return port;
  }
  return 5442; // `up` then names the port that is taken
}

const ignored = ["node_modules", ".pulumi-home", ".pulumi-state", ".postgres-cluster"];
const ignoredText = "# Pulumi's state and this folder's passphrase: keep them elsewhere as well";

/** Keeps Pulumi's state and the passphrase out of git. Returns what was done to .gitignore. */
function ignoreSecrets(folder: string): "created" | "extended" | "kept" {
  const existing = read(folder, ".gitignore");
  const lines = (existing ?? "").split("\n").map((line) => line.trim().replaceAll(/^\/|\/$/g, ""));
  const missing = ignored.filter((each) => !lines.includes(each));
  if (missing.length === 0) return "kept";
  const gap = existing && !existing.endsWith("\n") ? "\n" : "";
  const reports = existing === undefined ? "# What drills write\n/reports\n" : "";
  appendFileSync(join(folder, ".gitignore"), `${gap}${ignoredText}\n${missing.join("\n")}\n${reports}`);
  return existing === undefined ? "created" : "extended";
}

/** Installs the package that `npx` was given, so that `npm ci` works in every checkout of the project. Returns npm's exit code. */
function install(folder: string): Promise<number> {
  const { name, version } = packageJson;
  const cache = dirname(modules);
  let source: string = readPackage(cache).dependencies?.[name] ?? version;
  if (/^[\d^~]/.test(source)) source = `${name}@^${version}`;
  else if (source.startsWith("file:")) {
    const packed = resolve(cache, source.slice("file:".length));
    source = `./${basename(packed)}`;
    if (packed !== resolve(folder, source)) copyFileSync(packed, join(folder, source));
  } else {
    // npm 12 refuses tarball URLs and git URLs unless they are allowed explicitly.
    const kind = /^https?:.*\.(tgz|tar\.gz)$/.test(source) ? "remote" : "git";
    if (!read(folder, ".npmrc")?.includes(`allow-${kind}`))
      appendFileSync(join(folder, ".npmrc"), `\nallow-${kind}=root\n`);
  }
  const options = ["--no-audit", "--no-fund", "--loglevel=error"];
  say(`Installing ${source} (npm install) …`);
  return awaitForegroundChild(spawn("npm", ["install", ...options, source], { cwd: folder, stdio: ["ignore", 2, 2] }));
}
