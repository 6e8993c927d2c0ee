import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Hosts } from "./hosts.ts";

export interface Breakpoint extends Disposable {
  /** Waits until a process is held, and returns the ID of its container; undefined after `timeout` milliseconds. */
  reached(timeout: number): Promise<string | undefined>;
}

/** Holds the process on a host that opens the last of these paths, after the others were opened. Disposing lets it continue. */
export async function setBreakpoint(hosts: Hosts, host: number, opens: readonly RegExp[]): Promise<Breakpoint> {
  const args = [
    join(import.meta.dirname, "breakpoint.py"),
    hosts.mountPoint(host),
    ...opens.map(({ source }) => source),
  ];
  const child = spawn("python3", ["-S", ...args], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).done) throw new Error("The breakpoint cannot be set; the reason is above.");
  const remove = () => void child.stdin.end();
  return {
    async reached(timeout) {
      const timer = setTimeout(remove, timeout);
      const { value } = await lines.next();
      clearTimeout(timer);
      return value;
    },
    [Symbol.dispose]: remove,
  };
}
