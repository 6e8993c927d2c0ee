import { randomBytes } from "node:crypto";
import { type EventEmitter, once } from "node:events";
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { ReadStream } from "node:tty";
import { UserError } from "../util/userError.ts";
import { type Container, ignoreNotRunning } from "./container.ts";

/** A program that runs in a container, attached to this process's standard streams. */
export interface AttachedProgram {
  readonly command: readonly [program: string, ...args: string[]];
  readonly environment: Readonly<Record<string, string>>;
  /** A secret that must not appear in an environment or a command line. `variable` is set to the path of a file that holds it. */
  readonly secretFile?: { readonly variable: string; readonly line: string } | undefined;
  readonly input: NodeJS.ReadableStream;
  /** Local files that the program writes. Its argument at `index` is replaced by the path of a pipe to `stream`. */
  readonly outputFiles: readonly { readonly index: number; readonly stream: Writable }[];
  /** Emits `interrupt` for each Ctrl-C that arrives as a signal. */
  readonly interrupts: EventEmitter;
}

/**
 * Docker can't signal an exec, and leaves it running when its client is gone (moby/moby#9098): psql would hold its
 * transaction and locks forever. So a second exec forwards interrupts, and ends the program when its own stdin closes,
 * as it does when this process dies.
 */
const supervisorScript = `umask 077; mkdir "$1" && cd "$1" || exit
for pipe in "\${@:3}"; do mkfifo "$pipe"; done
IFS= read -r secret; printf '%s\\n' "$secret" > secret; echo ready
signal() { [ "$(cat "/proc/$(cat pid)/comm")" = "$program" ] && kill -s "$1" "$(cat pid)"; } 2> /dev/null
program=$2
while read -r; do signal INT; done
signal INT && sleep 1 # the program gets the time to cancel its statement
signal HUP; rm -r "$1"`;

/**
 * Records the program's pid, and makes the OOM killer choose the program rather than the container's server. The pipes
 * stay open until the program exits, so that their readers end even if it never opens them.
 */
const launcherScript = `echo $$ > "$1/pid"; echo 1000 > /proc/self/oom_score_adj
for pipe in "$1"/pipe-*; do [ ! -p "$pipe" ] || exec {held}> "$pipe"; done
shift; exec "$@"`;

/** Runs the program as `docker exec -i` does, with a terminal if this process has one. Returns the program's exit code. */
export async function runAttached(container: Container, attached: AttachedProgram): Promise<number> {
  const { secretFile, input, outputFiles, interrupts } = attached;
  const [program, ...args] = attached.command;
  const folder = `/tmp/session-${randomBytes(8).toString("hex")}`;
  const pipes = outputFiles.map(({ index }) => `${folder}/pipe-${index}`);
  const control = await container.open(["bash", "-c", supervisorScript, "supervisor", folder, program, ...pipes]);
  const terminal = input instanceof ReadStream && process.stdout.isTTY ? input : undefined;
  try {
    control.input.write(`${secretFile?.line ?? ""}\n`);
    await Promise.race([once(control.output, "data"), once(control.output, "end")]);
    interrupts.on("interrupt", () => control.input.write("\n"));
    const environment = {
      ...attached.environment,
      ...(secretFile && { [secretFile.variable]: `${folder}/secret` }),
      ...(terminal && { TERM: "xterm" }), // the image has no terminfo entry for most other terminals
    };
    for (const [position, { index }] of outputFiles.entries()) args[index] = pipes[position]!;
    const session = await container.session(["bash", "-c", launcherScript, "launcher", folder, program, ...args], {
      Env: Object.entries(environment).map(([name, value]) => `${name}=${value}`),
      Tty: terminal !== undefined,
    });
    session.output.pipe(process.stdout, { end: false });
    session.errors.pipe(process.stderr, { end: false });
    // As after `| head`: the supervisor ends the program, and the rest of its output is dropped.
    process.stdout.once("error", () => {
      session.output.unpipe().resume();
      control.input.end();
    });
    input.pipe(session.input);
    if (terminal) {
      terminal.setRawMode(true);
      const resize = () => session.resize(process.stdout.columns, process.stdout.rows).catch(ignoreNotRunning);
      process.stdout.on("resize", resize);
      await resize();
    }
    const copies = outputFiles.map(({ index, stream }, position) =>
      copyPipe(container, pipes[position]!, stream, attached.command[index + 1]!),
    );
    const [exitCode] = await Promise.all([session.exitCode, ...copies]);
    return exitCode;
  } finally {
    terminal?.setRawMode(false);
    input.unpipe().pause();
    control.input.end();
  }
}

async function copyPipe(container: Container, pipe: string, to: Writable, file: string): Promise<void> {
  const reader = await container.session(["cat", pipe], {});
  const written = pipeline(reader.output, to).catch((error: NodeJS.ErrnoException) => {
    throw new UserError(`Cannot write ${file}: ${error.code}`, { cause: error });
  });
  const [exitCode] = await Promise.all([reader.exitCode, written]);
  if (exitCode !== 0) throw new UserError(`${file} is incomplete: its transfer ended with exit code ${exitCode}`);
}
