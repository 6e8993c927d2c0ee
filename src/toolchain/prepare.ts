import { existsSync, mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, dirname, join } from "node:path";
import { provideCaFile } from "../cluster/pki/caFile.ts";
import { type DockerHost, dockerEnv, findDockerHost } from "../docker/dockerHost.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { type Backend, findBackend, stackStateFile } from "../pulumi/backend.ts";
import { findPassphrase } from "../pulumi/passphrase.ts";
import type { Prepared, PulumiToolchain } from "../pulumi/prepared.ts";
import { ensureStack, listStacks, readStackConfig } from "../pulumi/stack.ts";
import { findStackState } from "../pulumi/state.ts";
import { isInstalled, shellQuote } from "../util/commandLine.ts";
import { createProgress, formatDuration, type Progress, runConcurrently } from "../util/progress.ts";
import { packageDir, projectDir, pulumiVersion } from "../util/project.ts";
import { UserError } from "../util/userError.ts";
import { findEngine, installEngine, readEngineVersion } from "./installDocker.ts";
import { callerPulumiHome, choosePulumi, gatherPulumiFacts } from "./pulumi.ts";

/** What a command needs; anything not listed is left alone. */
export interface Needs {
  readonly pulumi?: boolean;
  /** `answers`: an Engine must be running. `install`: if none is, install and start one where that is allowed. */
  readonly docker?: "answers" | "install";
  /** The image that the cluster's image is based on. */
  readonly baseImage?: boolean;
  /** A stack to create in its backend if it is missing. Implies `pulumi`. */
  readonly stack?: string;
  /** A stack whose cluster is accessed without Pulumi. Like `stack`, it is refused if it is on another Engine. */
  readonly cluster?: string;
  /** Leaves out the line that names the versions in use. */
  readonly quiet?: boolean;
}

/**
 * Prepares the machine for a command, doing only what is missing and reporting it on stderr. Takes a fraction of a
 * second if nothing is. Throws UserError for problems that the user has to fix.
 */
export async function prepare(
  requested: Needs,
  { project = projectDir, progress = createProgress() }: { project?: string; progress?: Progress } = {},
): Promise<Prepared> {
  const start = performance.now();
  const callerEnv = { ...process.env };
  const versions: string[] = [];

  const dockerHost = findDockerHost(callerEnv);
  const dockerExports = dockerEnv(dockerHost);
  Object.assign(process.env, dockerExports); // Docker clients read it when created
  if (requested.docker === "install" || (requested.pulumi && !requested.docker)) refuseHiddenSdk(project);
  const needs = await dropOptionalEngine(requested, project);
  const { docker, pulumi } = await install(needs, project, callerEnv, dockerHost, progress);
  if (docker !== undefined) versions.push(`Docker ${docker}`);
  if (pulumi !== undefined) {
    const standIns = pulumi.route === "stand-ins" ? "with stand-ins for its plugins, " : "";
    versions.push(`Pulumi ${pulumiVersion} (${standIns}${pulumi.home})`);
  }

  const homes = [...(pulumi ? [pulumi.home] : []), callerPulumiHome(project, callerEnv)];
  const backend = findBackend(project, callerEnv, homes);
  if (backend.chosenBy === "default" && backend.folder) mkdirSync(backend.folder, { recursive: true, mode: 0o700 });
  const passphrase = findPassphrase(project, callerEnv);
  const exports = {
    ...dockerExports,
    ...(pulumi && { PULUMI_HOME: pulumi.home }),
    PULUMI_BACKEND_URL: backend.url,
    PULUMI_SKIP_UPDATE_CHECK: "true",
    ...passphrase.env,
  };
  const path = pulumi === undefined ? [] : [dirname(pulumi.cli), dirname(process.execPath)];
  Object.assign(process.env, exports, { PATH: [...path, callerEnv.PATH].join(delimiter) });

  const prepared = { project, exports, path, dockerHost, backend, passphrase, pulumi };
  if (needs.stack !== undefined) await ensureStack(prepared, needs.stack, progress);
  const cluster = needs.stack ?? needs.cluster;
  if (cluster !== undefined) {
    const state = await findStackState(prepared, cluster);
    const { refuseOtherProject } = await import("../pulumi/ownership.ts");
    const hosts = await loadHosts(project, cluster);
    await refuseOtherProject(cluster, { hosts, resources: state?.resources }, project);
    if (state !== undefined) {
      const { refuseOtherEngine } = await import("../pulumi/sameEngine.ts");
      // Before anything is created on this Engine.
      await refuseOtherEngine(prepared, cluster, state.resources, { mayBeDown: !needs.docker });
      const { caCertificate } = state.resources.find(({ type }) => type === "pulumi:pulumi:Stack")?.outputs ?? {};
      if (typeof caCertificate === "string") provideCaFile(cluster, caCertificate, project);
    }
  }
  if (needs.baseImage) {
    const { ensureBaseImage } = await import("./baseImage.ts");
    await ensureBaseImage(progress);
  }
  if (versions.length > 0 && !needs.quiet)
    progress.note(`${versions.join(" · ")} · ready in ${formatDuration(performance.now() - start)}`);
  return prepared;
}

/** The hosts that the stack file declares; the current Engine if it declares none or is invalid. */
async function loadHosts(project: string, stack: string): Promise<readonly Pick<HostSpec, "docker">[]> {
  if (!listStacks(project).includes(stack) || !readStackConfig(project, stack).hasHosts) return [{}];
  const { loadSpecFromFile } = await import("../plan/stackFile/fromFile.ts");
  return loadSpecFromFile(project, stack).then(
    ({ hosts }) => hosts,
    (error) => (error instanceof UserError ? [{}] : Promise.reject(error)),
  );
}

/** If the application has TypeScript 7 or newer, npm nests Pulumi's SDK out of Pulumi's reach, and `npm ci` would not help. */
function refuseHiddenSdk(project: string): void {
  if (!isInstalled || !existsSync(join(packageDir, "..", "node_modules", "@pulumi", "pulumi"))) return;
  try {
    createRequire(join(project, "package.json")).resolve("@pulumi/pulumi/cmd/run");
  } catch (error) {
    throw new UserError(
      "Pulumi's SDK does not accept the TypeScript of this folder's package.json, so npm has installed it where Pulumi can't find it. Run: npm install --save-dev typescript@6 && npm dedupe",
      { cause: error },
    );
  }
}

/** Drops the need for a local Engine if none is running and the cluster declares `hosts`. A running one is still used. */
async function dropOptionalEngine(needs: Needs, project: string): Promise<Needs> {
  const cluster = needs.stack ?? needs.cluster;
  if (!needs.docker || cluster === undefined) return needs;
  // For a program's cluster, `loadPlan` has required the Engine if it is needed.
  const mayHaveHosts = listStacks(project).includes(cluster)
    ? readStackConfig(project, cluster).hasHosts
    : !needs.stack;
  if (!mayHaveHosts || (await readEngineVersion().catch(() => undefined))) return needs;
  const { docker: _, baseImage: __, ...remaining } = needs;
  return remaining;
}

interface Installed {
  /** The Engine's version. */
  readonly docker: string | undefined;
  readonly pulumi: PulumiToolchain | undefined;
}

/** Installs whatever is missing. Docker and the images are prepared while Pulumi is installed, which may take minutes. */
async function install(
  needs: Needs,
  project: string,
  env: NodeJS.ProcessEnv,
  dockerHost: DockerHost,
  progress: Progress,
): Promise<Installed> {
  const runningVersion = needs.docker && (await findEngine(dockerHost, needs.docker === "install"));
  const prepareEngine = async (taskProgress: Progress) =>
    needs.docker && (runningVersion ?? (await installEngine(taskProgress)));
  if (!needs.pulumi && needs.stack === undefined) return { docker: await prepareEngine(progress), pulumi: undefined };
  const facts = gatherPulumiFacts(project, env);
  const choice = choosePulumi(facts);
  if (choice.kind === "ready") return { docker: await prepareEngine(progress), pulumi: choice.toolchain };

  const homes = [facts.projectHome.home, facts.callerHome.home];
  const { stack } = needs;
  // Without a state there is no cluster that could be on another Engine.
  const isNew = stack === undefined || hasNoState(findBackend(project, env, homes), stack);
  const [docker, pulumi] = await runConcurrently<[string | undefined, PulumiToolchain]>(progress, [
    async (taskProgress) => {
      const version = await prepareEngine(taskProgress);
      if (needs.baseImage && isNew) {
        const [{ ensureBaseImage }, { warmImage }] = await Promise.all([
          import("./baseImage.ts"),
          import("./warmImage.ts"),
        ]);
        await ensureBaseImage(taskProgress);
        await warmImage(project, stack, taskProgress);
      }
      return version;
    },
    async (taskProgress) => {
      const { installPulumi } = await import("./installPulumi.ts");
      return installPulumi(project, choice, facts.callerHome.home, taskProgress);
    },
  ]);
  return { docker, pulumi };
}

/** False also if only Pulumi could tell, as with a remote backend. */
const hasNoState = (backend: Backend, stack: string): boolean =>
  backend.folder !== undefined && stackStateFile(backend, stack) === undefined;

/**
 * Lines for `eval` in a POSIX shell. The passphrase itself is never printed: if the caller set it, the shell already
 * has it.
 */
export function shellExports({ exports, path }: Pick<Prepared, "exports" | "path">): string {
  const quote = (value: string) => (/^[\w@%+=:,./-]+$/.test(value) ? value : shellQuote(value));
  const lines = Object.entries(exports)
    .filter(([name]) => name !== "PULUMI_CONFIG_PASSPHRASE")
    .map(([name, value]) => `export ${name}=${quote(value)}`);
  return `${[...lines, `export PATH=${path.map((folder) => `${quote(folder)}:`).join("")}"$PATH"`].join("\n")}\n`;
}
