import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { shellQuote } from "../util/commandLine.ts";
import { type Container, ContainerNotRunning, type ExecResult, type Streams } from "./container.ts";

/**
 * A bash loop that reads pairs of request id and script, and runs the scripts concurrently. Each result is written
 * under a lock, since several may finish at once. SIGTERM ends a script but not its wrapper, whose result a caller
 * awaits.
 */
export const shellProgram = `cd /tmp
trap '' TERM
while IFS= read -r -d $'\\036' id && IFS= read -r -d $'\\036' script; do
  { trap : TERM
    said=$(eval "$script" 2>".errors-$$-$id" </dev/null); code=$?
    exec 9>>".said-$$"; flock 9
    printf '%s\\037%s\\037%s\\037%s\\036' "$id" "$code" "$said" "$(<".errors-$$-$id")"; rm ".errors-$$-$id"; } &
done`;

interface Channel {
  readonly input: Duplex;
  readonly pending: Map<string, (result: ExecResult | undefined) => void>;
}

/**
 * A persistent shell in a container: each new exec costs 0.1 s of CPU time, a command in this shell almost none. There
 * is one per container, and it does not keep this process alive.
 */
export class Shell {
  private static readonly shells = new Map<string, Shell>();
  private readonly container: Container;
  private channel: Promise<Channel> | undefined;
  private lastId = 0;

  private constructor(container: Container) {
    this.container = container;
  }

  static in(container: Container): Shell {
    const key = container.dockerCommand("exec"); // includes the host: a node that is moving has one name on two hosts
    const shell = Shell.shells.get(key) ?? new Shell(container);
    Shell.shells.set(key, shell);
    return shell;
  }

  /** Uses the streams of a container whose main process is `shellProgram`, instead of starting an exec. */
  use(streams: Streams): void {
    this.channel = Promise.resolve(this.listen(streams));
  }

  /** Runs a bash script with arguments. Throws ContainerNotRunning, also if the container stops midway. */
  async run(script: string, ...args: readonly string[]): Promise<ExecResult> {
    this.channel ??= this.container.open(["bash", "-c", shellProgram]).then((streams) => this.listen(streams));
    const { input, pending } = await this.channel.catch((error) => {
      this.channel = undefined;
      throw error;
    });
    const id = `${++this.lastId}`;
    const response = new Promise<ExecResult | undefined>((resolve) => pending.set(id, resolve));
    const socket = input as Partial<Socket>;
    socket.ref?.();
    input.write(`${id}\u001eset -- ${args.map(shellQuote).join(" ")}\n${script}\u001e`);
    const result = await response;
    pending.delete(id);
    if (pending.size === 0) socket.unref?.();
    if (result === undefined)
      throw new ContainerNotRunning(this.container.name, "the container stopped during a command");
    return result;
  }

  private listen({ input, output }: Streams): Channel {
    const pending: Channel["pending"] = new Map();
    let buffered = "";
    output.setEncoding("utf8").on("data", (text: string) => {
      const records = (buffered + text).split("\u001e");
      buffered = records.pop()!;
      for (const record of records) {
        const [id = "", exitCode, stdout = "", stderr = ""] = record.split("\u001f");
        pending.get(id)?.({ exitCode: Number(exitCode), stdout, stderr });
      }
    });
    const end = () => {
      this.channel = undefined;
      for (const resolve of pending.values()) resolve(undefined);
    };
    output.on("end", end).on("close", end);
    input.on("error", end);
    return { input, pending };
  }
}
