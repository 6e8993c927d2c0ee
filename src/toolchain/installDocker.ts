import { spawn } from "node:child_process";
import { closeSync, existsSync, fstatSync, openSync, readFileSync, rmSync } from "node:fs";
import { type DockerHost, EngineUnreachable } from "../docker/dockerHost.ts";
import { commandName } from "../util/commandLine.ts";
import type { Progress } from "../util/progress.ts";
import { ifFileExists } from "../util/project.ts";
import { CommandError, runCommand } from "../util/subprocess.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";

const requestTimeoutMs = 10_000;
const startTimeoutMs = 60_000;

/** Throws the connection error itself if no Engine responds, and a UserError if the Engine is unsupported. */
export async function readEngineVersion(host?: string): Promise<string> {
  // Docker's client takes 0.1 s to load, and not every command needs it.
  const { engineAt } = await import("../docker/engine.ts");
  const { checkEngine } = await import("../docker/supportedEngine.ts");
  return (await checkEngine(engineAt(host, { timeout: requestTimeoutMs }))).version;
}

/** What decides whether and how Docker can be installed and started on this machine. */
export interface MachineFacts {
  readonly root: boolean;
  readonly apt: boolean;
  readonly dockerd: boolean;
  /** Booted with systemd, not merely installed. */
  readonly systemd: boolean;
}

const readMachineFacts = (): MachineFacts => ({
  root: process.getuid?.() === 0,
  apt: existsSync("/usr/bin/apt-get"),
  dockerd: ["/usr/sbin/dockerd", "/usr/bin/dockerd", "/usr/local/bin/dockerd"].some((file) => existsSync(file)),
  systemd: existsSync("/run/systemd/system"),
});

/**
 * The version of the running Engine. Undefined if one should be installed or started: `mayInstall` is set, the user
 * chose no Engine, nothing listens on the default socket, and this process is able to do it. Otherwise throws a
 * UserError.
 */
export async function findEngine(host: DockerHost, mayInstall: boolean): Promise<string | undefined> {
  let failure: Error & { code?: string };
  try {
    return await readEngineVersion();
  } catch (error) {
    if (error instanceof UserError) throw error;
    failure = error as Error;
  }
  const facts = readMachineFacts();
  const nothingListens = host.chosenBy === "default" && ["ENOENT", "ECONNREFUSED"].includes(failure.code ?? "");
  if (nothingListens && mayInstall && facts.root && (facts.dockerd || facts.apt)) return undefined;
  throw new EngineUnreachable(describeNoEngine(host, failure, facts));
}

/** Installs and starts an Engine, or starts the one that is installed; returns its version. Throws UserError. */
export async function installEngine(progress: Progress): Promise<string> {
  const { dockerd, systemd } = readMachineFacts();
  if (!dockerd) {
    await aptInstall(["docker.io"], progress);
    // Since Debian 13, docker.io only recommends the docker command.
    if (!existsSync("/usr/bin/docker")) await aptInstall(["docker-cli"], progress);
    // Installing the package may have started it.
    const version = await readEngineVersion().catch(() => undefined);
    if (version !== undefined) return version;
  }
  return progress.step("Starting Docker Engine", async () => {
    if (!systemd) return startDockerd();
    await runCommand("systemctl", ["start", "docker"], { env: adminEnv() });
    return readEngineVersion(); // the unit has Type=notify: once started, the Engine is ready
  });
}

/** The message for an unreachable Engine, with advice. An Engine that the user chose is never replaced by another. */
export function describeNoEngine(host: DockerHost, error: Error & { code?: string }, facts: MachineFacts): string {
  const problem = `No Docker Engine answers at ${host.host}, ${host.chosenBy === "default" ? "" : "chosen by "}${host.source}: ${error.message}.`;
  return `${problem}\n${adviceFor(host, error.code ?? "", facts)}`;
}

function adviceFor({ chosenBy }: DockerHost, code: string, { root, apt, dockerd, systemd }: MachineFacts): string {
  if (code === "EACCES" || code === "EPERM") {
    return 'This user has no permission to use Docker. Add the user to the docker group, then log in again: sudo usermod -aG docker "$USER"';
  }
  if (chosenBy === "DOCKER_HOST") return "Start that Engine, or unset DOCKER_HOST to use the one on this machine.";
  if (chosenBy === "docker context") return "Start that Engine, or choose another one: docker context use default";
  const sudo = root ? "" : "sudo ";
  if (dockerd)
    return `Start it: ${sudo}${systemd ? "systemctl start docker" : `dockerd (or: ${commandName("up")}, as root)`}`;
  if (apt) return `Install it: ${sudo}apt-get update && ${sudo}apt-get install -y docker.io`;
  return "Install Docker Engine 20.10 or newer: https://docs.docker.com/engine/install";
}

/** Removes the pid file of a killed dockerd. If another process has reused the pid, a new dockerd would refuse to start. */
export function removeStalePidFile(file: string): void {
  const pid = ifFileExists(() => readFileSync(file, "utf8").trim());
  const name = ifFileExists(() => readFileSync(`/proc/${pid}/comm`, "utf8").trim());
  if (name !== "dockerd") rmSync(file, { force: true });
}

/**
 * Starts dockerd on a machine without a service manager, in its own session, so that it outlives this command and
 * Ctrl-C does not reach it. Returns its version once it responds; otherwise throws a UserError with the end of its log.
 */
async function startDockerd(): Promise<string> {
  const logFile = "/var/log/dockerd.log";
  const log = openSync(logFile, "a");
  const logOffset = fstatSync(log).size;
  const startError = (problem: string) => {
    const written = readFileSync(logFile).subarray(logOffset).toString().trimEnd().split("\n").slice(-15);
    return new UserError(`${problem}. The end of its log, ${logFile}:\n${written.join("\n")}`);
  };
  removeStalePidFile("/var/run/docker.pid");
  const dockerd = spawn("dockerd", [], { detached: true, stdio: ["ignore", log, log], env: adminEnv() });
  closeSync(log);
  let exitReason: string | undefined;
  dockerd.on("exit", (code, signal) => {
    exitReason = signal ?? `exit code ${code}`;
  });
  dockerd.on("error", (error) => {
    exitReason = error.message;
  });
  // Query before checking for an exit: a concurrent command may have started another dockerd, which makes ours exit.
  const poll = () =>
    readEngineVersion().catch((error) => {
      // dockerd listens from its start, but responds only after it has restored its containers.
      if (error.code === "ECONNRESET") return undefined;
      if (!["ENOENT", "ECONNREFUSED"].includes(error.code)) throw error;
      if (exitReason) throw startError(`dockerd ended (${exitReason}) before it answered`);
      return undefined;
    });
  const onTimeout = () => startError(`dockerd does not answer after ${startTimeoutMs / 1000} s`);
  const version = await until(poll, { timeout: startTimeoutMs, interval: 100, onTimeout });
  dockerd.unref();
  return version;
}

/** For system administration commands: a root shell that is not a login shell has no sbin folders on PATH. */
export function adminEnv(): NodeJS.ProcessEnv {
  const PATH = `${process.env.PATH}:/usr/local/sbin:/usr/sbin:/sbin`;
  return { ...process.env, DEBIAN_FRONTEND: "noninteractive", PATH };
}

/** Installs Debian packages without their recommended packages. Throws CommandError. */
export function aptInstall(names: readonly string[], progress: Progress): Promise<void> {
  return progress.step(`Installing ${names.join(", ")} (apt-get)`, async (update) => {
    // Unattended upgrades may hold apt's lock on a fresh machine.
    const apt = (...args: string[]) =>
      runCommand("apt-get", ["-o", "DPkg::Lock::Timeout=300", ...args], {
        env: adminEnv(),
        onLine: (line) => update(line.trim()),
      });
    let updateError = "";
    await apt("update").catch((error) => {
      if (!(error instanceof CommandError)) throw error;
      updateError = `${error.message}\n`; // perhaps only a third-party source is broken
    });
    await apt("install", "-y", "--no-install-recommends", ...names).catch((error) => {
      throw error instanceof CommandError ? new CommandError(updateError + error.message) : error;
    });
  });
}
