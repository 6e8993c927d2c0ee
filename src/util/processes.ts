import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  /** The program, followed by its arguments. */
  readonly args: readonly string[];
}

/** The live processes of this machine. Linux's are read from /proc, because many container images lack `ps`. */
export function listProcesses(): ProcessInfo[] {
  if (!existsSync("/proc/self/stat")) {
    const lines = execFileSync("ps", ["-Awwo", "pid=,ppid=,args="], { encoding: "utf8", maxBuffer: 2 ** 26 })
      .trim()
      .split("\n");
    return lines
      .map((line) => line.trim().split(/ +/))
      .map(([pid, parent, ...args]) => ({ pid: Number(pid), parent: Number(parent), args }));
  }
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      const [, state = "X", parent] = /.*\) (\S) (\d+)/s.exec(readProcessFile(pid, "stat")) ?? [];
      if ("ZX".includes(state)) return [];
      return { pid: Number(pid), parent: Number(parent), args: readProcessFile(pid, "cmdline").split("\0") };
    });
}

/** Empty if the process has just exited, or is hidden from this user. */
export function readProcessFile(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch (error) {
    if (["ENOENT", "ESRCH", "EPERM", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return "";
    throw error;
  }
}

/** Kills a process and all that it has started, except for the calling process. */
export function killTree(root: number, all: readonly ProcessInfo[] = listProcesses()): void {
  try {
    if (root !== process.pid) process.kill(root, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
  for (const { pid } of all.filter(({ parent }) => parent === root)) killTree(pid, all);
}
