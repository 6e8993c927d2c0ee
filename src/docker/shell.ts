import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { shellQuote } from "../util/commandLine.ts";
import { UserError } from "../util/userError.ts";
import { withDeadline } from "../util/withDeadline.ts";
import { type Container, ContainerNotRunning, type ExecResult, type Streams } from "./container.ts";

/**
 * A bash loop that reads pairs of request id and script, and runs the scripts concurrently. Each result is written
 * under a lock, since several may finish at once. SIGTERM ends a script but not its wrapper, whose result a caller
 * awaits.
 *
 * In both directions, each field ends with a NUL byte. No content can contain one: `run` refuses it in a request, and
 * bash drops it from a script's output.
 */
export const shellProgram = `cd /tmp
trap '' TERM
while IFS= read -r -d '' id && IFS= read -r -d '' script; do
  { trap : TERM
    said=$(eval "$script" 2>".errors-$$-$id" </dev/null); code=$?
    exec 9>>".said-$$"; flock 9
    printf '%s\\0' "$id" "$code" "$said" "$(<".errors-$$-$id")"; rm ".errors-$$-$id"; } &
done`;

interface Channel {
  readonly input: Duplex;
  readonly pending: Map<string, (result: ExecResult | ContainerNotRunning) => void>;
}

/**
 * A persistent shell in a container: each new exec costs 0.1 s of CPU time, a command in this shell almost none. There
 * is one per container, and it does not keep this process alive.
 */
export class Shell {
  private static readonly channels = new Map<string, Promise<Channel>>();
  private static lastId = 0;
  private readonly container: Container;
  private readonly key: string;

  private constructor(container: Container) {
    this.container = container;
    this.key = container.dockerCommand("exec"); // includes the host: a node that is moving has one name on two hosts
  }

  static in(container: Container): Shell {
    return new Shell(container);
  }

  /** Uses the streams of a container whose main process is `shellProgram`, instead of starting an exec. */
  use(streams: Streams): void {
    Shell.channels.set(this.key, Promise.resolve(this.listen(streams)));
  }

  /**
   * Runs a bash script with arguments, and returns its output without the final newlines. Throws ContainerNotRunning,
   * also if the container stops midway, or the script exceeds the container's `timeLimit`.
   */
  async run(script: string, ...args: readonly string[]): Promise<ExecResult> {
    const { container, key } = this;
    const request = `set -- ${args.map(shellQuote).join(" ")}\n${script}`;
    if (request.includes("\0")) throw new UserError(`${container.name}: a command cannot contain a NUL character.`);
    const channel =
      Shell.channels.get(key) ?? container.open(["bash", "-c", shellProgram]).then((streams) => this.listen(streams));
    Shell.channels.set(key, channel);
    const { input, pending } = await channel.catch((error) => {
      Shell.channels.delete(key);
      throw error;
    });
    const id = `${++Shell.lastId}`;
    const response = new Promise<ExecResult | ContainerNotRunning>((resolve) => pending.set(id, resolve));
    const socket = input as Partial<Socket>;
    socket.ref?.();
    input.write(`${id}\0${request}\0`);
    const onTimeout = () => container.timeLimitError("a command");
    const result = await withDeadline(container.timeLimit, () => response, onTimeout).finally(() => {
      pending.delete(id);
      if (pending.size === 0) socket.unref?.();
    });
    if (result instanceof ContainerNotRunning) throw result;
    return result;
  }

  private listen({ input, output }: Streams): Channel {
    const pending: Channel["pending"] = new Map();
    const fields: string[] = [];
    let unfinished = "";
    output.setEncoding("utf8").on("data", (text: string) => {
      const [first, ...more] = text.split("\0");
      fields.push(unfinished + first, ...more);
      unfinished = fields.pop()!;
      while (fields.length >= 4) {
        const [id = "", exitCode, stdout = "", stderr = ""] = fields.splice(0, 4);
        pending.get(id)?.({ exitCode: Number(exitCode), stdout, stderr });
      }
    });
    const end = (cause?: unknown) => {
      Shell.channels.delete(this.key);
      const stopped = new ContainerNotRunning(this.container.name, "the container stopped during a command");
      for (const resolve of pending.values()) resolve(cause instanceof ContainerNotRunning ? cause : stopped);
    };
    output.on("end", end).on("close", end);
    input.on("error", end);
    return { input, pending };
  }
}
