import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import type { Holder } from "../lock/leases.ts";
import { leaseMs } from "../lock/leases.ts";
import { heldLock } from "../lock/lockCluster.ts";
import { projectName } from "../model/clusterSpec.ts";
import { commandLine, shellQuote } from "../util/commandLine.ts";
import { readJsonFile } from "../util/jsonFile.ts";
import { readProcessFile } from "../util/processes.ts";
import { say } from "../util/progress.ts";
import { ifFileExists } from "../util/project.ts";
import { UserError, userMessage } from "../util/userError.ts";
import type { Backend } from "./backend.ts";
import type { Prepared } from "./prepared.ts";
import { capturePulumi } from "./runPulumi.ts";

/** A self-managed backend's record of the process that is changing a stack. */
export interface StackLock {
  readonly pid: number;
  readonly username: string;
  readonly hostname: string;
  /** When the lock was taken, in milliseconds since 1970. */
  readonly takenAt: number;
}

/** A process of the Pulumi CLI. */
export interface PulumiProcess {
  /** The process's pid in this namespace, followed by its pid in each nested (container) namespace. */
  readonly pids: readonly number[];
  /** When the process started, in milliseconds since 1970. */
  readonly start: number;
  /** Stopped by a signal, as by Ctrl-Z. */
  readonly isSuspended?: boolean;
}

/** Releases the locks of runs that were killed. Throws a UserError while another run may be changing the stack. */
export async function releaseStaleLocks(prepared: Prepared, stack: string): Promise<void> {
  const { folder } = prepared.backend;
  const locks = folder ? readStackLocks(prepared.backend, stack) : await readBucketLocks(prepared, stack);
  const clusterLock = heldLock(stack);
  const running = locks.length === 0 ? [] : listPulumiProcesses();
  const held = locks.find(
    (lock) => !isStale(lock, running) && !isLeftBy(clusterLock?.abandonedBy ?? [], lock, running),
  );
  if (held !== undefined) throw new UserError(describeHeldLock(stack, held, running));
  if (folder !== undefined) removeEmptySidecars(folder);
  if (locks.length > 0) {
    const pids = locks.map(({ pid }) => pid).join(", ");
    say(`An earlier run on stack ${stack} was killed (process ${pids}): releasing its lock.`);
    await capturePulumi(prepared, ["cancel", "--yes", "--stack", stack]);
  }
  await clusterLock?.removeAbandoned();
}

/** Whether a lock is from the machine and the time of a command that has lost the cluster lock. That command's Pulumi has ended, or ends as it wakes up. */
export const isLeftBy = (
  holders: readonly Pick<Holder, "hostname" | "renewedAt">[],
  lock: StackLock,
  running: readonly PulumiProcess[] = [],
): boolean =>
  !running.some((each) => holdsLock(each, lock) && !each.isSuspended) &&
  holders.some(
    ({ hostname, renewedAt }) => hostname === lock.hostname && lock.takenAt <= Date.parse(renewedAt) + leaseMs,
  );

/**
 * Pulumi has no command that lists the locks in a bucket, but names them when it cannot take its own. Renaming a stack to its
 * own name takes the lock, and then fails without a change. Pulumi Cloud's leases expire by themselves.
 */
async function readBucketLocks(prepared: Prepared, stack: string): Promise<StackLock[]> {
  if (/^https?:/.test(prepared.backend.url)) return [];
  const output = await capturePulumi(prepared, ["stack", "rename", stack, "--stack", stack]).catch(userMessage);
  if (!/already exists|no stack named|created by/.test(output))
    throw new UserError(`Cannot read the locks of stack ${stack} in Pulumi's backend: ${output}`);
  return [...output.matchAll(/created by (.*)@(\S+) \(pid (\d+)\) at (\S+)/g)].map(
    ([, username, hostname, pid, time]) => ({
      username: username!,
      hostname: hostname!,
      pid: Number(pid),
      takenAt: Date.parse(time!),
    }),
  );
}

function describeHeldLock(stack: string, lock: StackLock, running: readonly PulumiProcess[] | undefined): string {
  const { pid, username, hostname, takenAt } = lock;
  const summary = `Stack ${stack} is being changed by process ${pid} of ${username}@${hostname}, since ${new Date(takenAt).toISOString()}.`;
  const holder = running?.find((each) => holdsLock(each, lock));
  if (holder !== undefined) return `${summary}\nWait for it, or stop it: kill -INT ${holder.pids[0]}`;
  return [
    summary,
    "That process is not visible from here. Wait for it, or stop it where it runs. If it no longer exists, release its lock:",
    `  eval "$(${commandLine("env")} --stack ${stack})" && pulumi cancel --yes --stack ${stack}`,
  ].join("\n");
}

/** The locks of a stack; empty for backends other than files. */
export function readStackLocks({ folder }: Backend, stack: string): StackLock[] {
  if (folder === undefined) return [];
  const locks = join(folder, ".pulumi", "locks", "organization", projectName, stack);
  const names = (ifFileExists(() => readdirSync(locks)) ?? []).filter((name) => name.endsWith(".json"));
  return names.flatMap((name) => {
    const file = join(locks, name);
    const remedy = `if no other command is changing stack ${stack}, remove this lock: rm ${shellQuote(file)}`;
    const written = readJsonFile<Omit<StackLock, "takenAt"> & { timestamp: string }>(file, remedy);
    if (written === undefined) return []; // released just now
    const { timestamp, ...lock } = written;
    return [{ ...lock, takenAt: Date.parse(timestamp) }];
  });
}

/**
 * Whether a lock's holder has certainly exited: it ran on this machine, and no process in `running` matches. `running`
 * is undefined if not all processes are visible. A pid alone is not enough, since each container has its own pids.
 */
export function isStale(
  lock: StackLock,
  running: readonly PulumiProcess[] | undefined,
  thisHost = hostname(),
): boolean {
  if (lock.hostname !== thisHost || running === undefined) return false;
  return !running.some((each) => holdsLock(each, lock));
}

/** Allows 2 s of error: the kernel counts a process's start from a boot time that is known only to the second. */
const holdsLock = ({ pids, start }: PulumiProcess, { pid, takenAt }: StackLock): boolean =>
  pids.includes(pid) && start <= takenAt + 2000;

/** The root pid namespace (PROC_PID_INIT_INO in Linux), which contains those of all containers. */
const rootPidNamespace = "pid:[4026531836]";

/** All Pulumi CLI processes on this machine, in any container; undefined if this process can't see them all. */
export function listPulumiProcesses(): readonly PulumiProcess[] | undefined {
  // Mounted with `hidepid`, /proc hides the processes of other users.
  const seesAll =
    ifFileExists(() => readlinkSync("/proc/self/ns/pid")) === rootPidNamespace && existsSync("/proc/1/status");
  if (!seesAll) return undefined;
  const bootSeconds = Number(/^btime (\d+)$/m.exec(readFileSync("/proc/stat", "utf8"))?.[1]);
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readPulumiProcess(name, bootSeconds));
}

/** proc_pid_status(5): `NSpid` lists the pids; proc_pid_stat(5): field 22 is the start in clock ticks after boot. */
function readPulumiProcess(id: string, bootSeconds: number): PulumiProcess[] {
  const read = (file: string) => readProcessFile(id, file);
  const status = read("status");
  if (!/^Name:\tpulumi$/m.test(status) || /^State:\t[ZX]/m.test(status)) return []; // Z: killed, but not yet reaped
  const stat = read("stat");
  const ticksPerSecond = 100; // USER_HZ, the same on every architecture that Docker supports
  const startTicks = Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19]);
  const pids = /^NSpid:\t(.*)$/m.exec(status)![1]!.split("\t").map(Number);
  return [{ pids, start: (bootSeconds + startTicks / ticksPerSecond) * 1000, isSuspended: /^State:\tT/m.test(status) }];
}

/**
 * Pulumi's storage library writes a sidecar `*.attrs` next to each file by default. A run that is killed meanwhile
 * leaves it empty, and every later command fails with "failed to load checkpoint: EOF". Nothing needs the sidecars'
 * content.
 */
export function removeEmptySidecars(folder: string): void {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".attrs"));
  for (const file of names.map((name) => join(folder, name))) {
    if (statSync(file, { throwIfNoEntry: false })?.size === 0) rmSync(file, { force: true });
  }
}
