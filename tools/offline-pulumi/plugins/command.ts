import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import type { Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import type { PropertyMap } from "./protocol.ts";
import type { Operation, ProviderDefinition, Resource } from "./provider.ts";
import { boolean, json, list, map, oneOf, string } from "./schema.ts";

/** The inputs and outputs of a `command:local:Command`. */
interface CommandState {
  create: string | null;
  update: string | null;
  delete: string | null;
  environment: Record<string, string> | null;
  stdin: string | null;
  dir: string | null;
  interpreter: string[] | null;
  logging: (typeof loggingModes)[number] | null;
  addPreviousOutputInEnv: boolean | null;
  stdout: string | null;
  stderr: string | null;
}

const loggingModes = ["stdout", "stderr", "stdoutAndStderr", "none"] as const;

/**
 * `command:local:Command`: runs a local command on create, update, and delete.
 *
 * A failed create is not recorded and a failed update keeps the old inputs, so the next `up` runs it again. Changing
 * `triggers` replaces the resource.
 */
const localCommand: Resource = {
  schema: {
    token: "command:local:Command",
    inputs: {
      create: string(),
      update: string(),
      delete: string(),
      environment: map(string()),
      stdin: string(),
      triggers: list(json(), { forceNew: true }),
      dir: string(),
      interpreter: list(string()),
      logging: string({ refuse: oneOf(loggingModes) }),
      addPreviousOutputInEnv: boolean(),
    },
    outputs: { stdout: string({ volatile: true }), stderr: string({ volatile: true }) },
  },

  async create(wanted, operation) {
    const id = `${operation.name}${randomBytes(4).toString("hex")}`;
    const inputs = wanted as unknown as CommandState;
    return { id, outputs: await run(inputs.create, { ...inputs, stdout: "", stderr: "" }, operation) };
  },

  update(_id, state, wanted, operation) {
    const inputs = wanted as unknown as CommandState;
    const { stdout, stderr } = state as unknown as CommandState;
    return run(inputs.update ?? inputs.create, { ...inputs, stdout: stdout ?? "", stderr: stderr ?? "" }, operation);
  },

  async delete(_id, state, operation) {
    const inputs = state as unknown as CommandState;
    await run(inputs.delete ?? null, inputs, operation);
  },
};

export const command: ProviderDefinition = { resources: [localCommand] };

/** How long an aborted command has to exit by itself. The engine kills plugins after five seconds. */
const killAfterMs = 4000;

/**
 * Runs the command, if there is one; returns the outputs with what it printed, without the final newline. If it fails,
 * throws an error with its exit status, the command line, and all its output. An abort sends SIGINT, and later SIGKILL,
 * to the command and everything it started.
 */
async function run(command: string | null, inputs: CommandState, { signal, log }: Operation): Promise<PropertyMap> {
  const outputs = Object.fromEntries(Object.entries(inputs).filter(([, value]) => value !== null));
  if (command === null) return outputs;
  if (signal.aborted) throw new Error(`cancelled before running ${JSON.stringify(command)}`);
  const [program = "", ...args] = inputs.interpreter?.length ? inputs.interpreter : ["/bin/sh", "-c"];
  const child = spawn(program, [...args, command], {
    cwd: inputs.dir ?? process.cwd(),
    env: { ...process.env, ...inputs.environment, ...previousOutput(inputs) },
    // In its own process group, so that an abort also reaches what the command started.
    detached: true,
    stdio: ["pipe", "pipe", "pipe"],
  });
  const printed = { stdout: "", stderr: "", both: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    const shown = [stream, "stdoutAndStderr"].includes(inputs.logging ?? "stdoutAndStderr");
    readLines(child[stream], {
      onLine: (line) => shown && log("info", line),
      onText: (text) => {
        printed[stream] += text;
        printed.both += text;
      },
    });
  }
  // A command may exit without reading all of its stdin.
  child.stdin.on("error", () => {}).end(inputs.stdin ?? "");

  const context = `running ${JSON.stringify(command)}:\n`;
  const ended = new Promise<string | undefined>((resolve, reject) => {
    child.on("error", (error) => reject(new Error(`${error.message}: ${context}`)));
    child.on("close", (code, killedBy) => resolve(describeExit(code, killedBy)));
  });
  let killTimer: NodeJS.Timeout | undefined;
  const end = () => {
    signalGroup(child.pid, "SIGINT");
    killTimer = setTimeout(() => signalGroup(child.pid, "SIGKILL"), killAfterMs);
  };
  signal.addEventListener("abort", end);
  const problem = await ended.finally(() => {
    signal.removeEventListener("abort", end);
    clearTimeout(killTimer);
  });
  if (problem !== undefined) throw new Error(`${problem}: ${context}${printed.both}`);
  const withoutNewline = (text: string) => text.replace(/\n$/, "");
  return { ...outputs, stdout: withoutNewline(printed.stdout), stderr: withoutNewline(printed.stderr) };
}

function previousOutput({ stdout, stderr, addPreviousOutputInEnv }: CommandState): Record<string, string> {
  if (addPreviousOutputInEnv === false) return {};
  return { ...(stdout && { PULUMI_COMMAND_STDOUT: stdout }), ...(stderr && { PULUMI_COMMAND_STDERR: stderr }) };
}

function describeExit(code: number | null, killedBy: NodeJS.Signals | null): string | undefined {
  // Go's names, which the official plugin uses.
  const names: Partial<Record<NodeJS.Signals, string>> = {
    SIGINT: "interrupt",
    SIGKILL: "killed",
    SIGTERM: "terminated",
  };
  if (killedBy !== null) return `signal: ${names[killedBy] ?? killedBy}`;
  return code === 0 ? undefined : `exit status ${code}`;
}

function readLines(stream: Readable, handlers: { onLine(line: string): void; onText(text: string): void }): void {
  const decoder = new StringDecoder("utf8");
  let rest = "";
  const consume = (text: string) => {
    handlers.onText(text);
    const lines = (rest + text).split("\n");
    rest = lines.pop() as string;
    for (const line of lines) handlers.onLine(line.replace(/\r$/, ""));
  };
  stream.on("data", (chunk: Buffer) => consume(decoder.write(chunk)));
  stream.on("end", () => {
    consume(decoder.end());
    if (rest !== "") handlers.onLine(rest);
  });
}

function signalGroup(pid: number | undefined, name: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
