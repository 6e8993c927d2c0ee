import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";

export interface ClientOptions {
  readonly host: string;
  readonly password: string;
  /** The port for writes, and further ones to try once the first connection has ended. */
  readonly writeTo: readonly number[];
  /** Ports on which a session only stays open, by a name for the report. */
  readonly idle: Readonly<Record<string, number>>;
}

export interface ClientReport {
  /** The ids of the committed rows. */
  readonly acknowledged: string[];
  /** The first error of each session. That of the writer is named `port`. */
  readonly closed: Record<string, string>;
}

/** Runs `work` while an application writes. `prefix`: runs that application on another machine. */
export async function whileWriting<T>(
  prefix: readonly string[],
  options: ClientOptions,
  work: () => Promise<T>,
): Promise<ClientReport & { readonly result: T }> {
  const [command, ...args] = [...prefix, process.execPath, join(import.meta.dirname, "clientProcess.ts")];
  const child = spawn(command!, [...args, JSON.stringify(options)], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).done) throw new Error("the client cannot connect to the cluster, or cannot write");
  const result = await work().finally(() => child.stdin.end());
  return { ...JSON.parse((await lines.next()).value!), result };
}
