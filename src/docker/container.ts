import { once } from "node:events";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { addAbortSignal, type Duplex, PassThrough } from "node:stream";
import { buffer } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import type Docker from "dockerode";
import { extract, pack } from "tar-stream";
import { dockerCommandOnHost } from "../model/clusterPlan.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { commandName } from "../util/commandLine.ts";
import { formatSpan } from "../util/units.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { withDeadline } from "../util/withDeadline.ts";
import { engineAt } from "./engine.ts";
import { timeLimits } from "./timeLimits.ts";

export interface ExecResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Streams {
  readonly input: Duplex;
  readonly output: PassThrough;
  readonly errors: PassThrough;
}

export interface Session extends Streams {
  /** Rejects with ContainerNotRunning if the container stops during the session. */
  readonly exitCode: Promise<number>;
  resize(columns: number, rows: number): Promise<unknown>;
}

/** A file to put into a container; with `link`, a symbolic link to that target. */
export type FileEntry =
  | { readonly path: string; readonly text: string; readonly mode: number }
  | { readonly path: string; readonly link: string };

/** Nothing can be run in a container that is absent, stopped, or stopping. */
export class ContainerNotRunning extends UserError {
  override name = "ContainerNotRunning";

  constructor(container: string, problem: string, options?: ErrorOptions) {
    super(`${container}: ${problem}`, options);
  }
}

/** A host of a multi-host cluster is unreachable, so the state of its containers is unknown. */
export class HostUnreachable extends ContainerNotRunning {
  override name = "HostUnreachable";
}

/** A command, or Docker itself, has exceeded its time limit. As with a paused container, the result is unknown. */
export class ContainerUnresponsive extends ContainerNotRunning {
  override name = "ContainerUnresponsive";
}

/** For `catch`: turns HostUnreachable into undefined, and rethrows other errors. */
export function ignoreUnreachableHost(error: unknown): undefined {
  if (!(error instanceof HostUnreachable)) throw error;
}

/** For `catch`: turns ContainerNotRunning (including HostUnreachable) into undefined, and rethrows other errors. */
export function ignoreNotRunning(error: unknown): undefined {
  if (!(error instanceof ContainerNotRunning)) throw error;
}

export function hasStatusCode(error: unknown, status: number): boolean {
  return (error as { statusCode?: number } | undefined)?.statusCode === status;
}

/** For `catch`: turns Docker's 404 into undefined, and rethrows other errors. */
export function ignoreNotFound(error: unknown): undefined {
  if (!hasStatusCode(error, 404)) throw error;
}

/** uid and gid of `postgres` in the image. */
const postgresId = 999;
/** What Docker's runtime returns instead of the command's exit code when the container has just exited. */
const cannotExecExitCode = 126;
/** 128 + SIGKILL: also the exit code of every command in a container that exits. */
const killedExitCode = 137;

/** A handle on one container, by default on the current Engine (DOCKER_HOST, otherwise the default socket). */
export class Container {
  readonly name: string;
  readonly handle: Docker.Container;
  readonly engine: Docker;
  /** Has a name only in a multi-host cluster. */
  private readonly host: HostSpec | undefined;
  /** For remedies: the commands that show the container's log, and that open a superuser's psql while it is a primary. */
  readonly commands: { readonly logs: string; readonly psql: string };
  /** In milliseconds: how long `exec`, `run` and a Shell wait for a command. */
  timeLimit: number = timeLimits.command;

  constructor(name: string, engine: Docker = engineAt(), host?: HostSpec, commands?: Container["commands"]) {
    this.host = host;
    this.name = name;
    this.engine = engine;
    this.handle = engine.getContainer(name);
    this.commands = commands ?? {
      logs: this.dockerCommand("logs --tail 50"),
      psql: `${this.dockerCommand("exec")} psql`,
    };
  }

  /** The same container, for commands that need another of the `timeLimits`. */
  withTimeLimit(timeLimit: number): Container {
    return Object.assign(new Container(this.name, this.engine, this.host, this.commands), { timeLimit });
  }

  /** The error for a command that has exceeded `timeLimit`. Docker cannot end an exec. */
  timeLimitError(command: string): ContainerUnresponsive {
    const problem = `${command} did not finish within ${formatSpan(this.timeLimit)}, and may still be running`;
    const remedy = `If the container hangs: ${this.dockerCommand("restart")}`;
    return new ContainerUnresponsive(this.name, `${problem}. ${remedy}`);
  }

  /** The docker command line for this container, as an operator would type it: `docker exec quorum-pg-1`. */
  dockerCommand(command: string): string {
    return dockerCommandOnHost(this.host, command, this.name);
  }

  /** Undefined if there is no such container. */
  async inspect(): Promise<Docker.ContainerInspectInfo | undefined> {
    try {
      return await this.request((abortSignal) => this.handle.inspect({ abortSignal }));
    } catch (error) {
      if (hasStatusCode(error, 404)) return undefined;
      throw this.translateError(error);
    }
  }

  /**
   * Runs a command as `postgres` and collects its output. Throws ContainerNotRunning, also if the container stops
   * midway, or the command exceeds `timeLimit`.
   */
  async exec(command: readonly string[], input?: string): Promise<ExecResult> {
    const { exec, stream } = await this.startExec(command, input !== undefined);
    const { output, errors } = this.demux(stream);
    if (input !== undefined) stream.end(input);
    const [exitCode, stdout, stderr] = await withDeadline(
      this.timeLimit,
      (signal) => Promise.all([this.awaitExit(exec, addAbortSignal(signal, stream)), read(output), read(errors)]),
      () => this.timeLimitError(command[0]!),
    );
    this.throwIfStopped(exitCode, command, stdout);
    return { exitCode, stdout, stderr };
  }

  /** Like `exec`, but returns stdout, and throws a UserError on a non-zero exit code. */
  async run(command: readonly string[], input?: string): Promise<string> {
    return this.stdoutOrThrow(command, await this.exec(command, input));
  }

  /** Returns a command's stdout or, if the command failed, throws a UserError with the last lines of its output. */
  stdoutOrThrow([command]: readonly string[], { exitCode, stdout, stderr }: ExecResult): string {
    if (exitCode === 0) return stdout;
    const output = (stderr || stdout).trim().split("\n").slice(-15).join("\n");
    throw new UserError(`${this.name}: ${command} failed with exit code ${exitCode}:\n${output}`);
  }

  /**
   * Like `run`, but without `timeLimit`, and streams stdout to `say`. The command's stdin stays open, and closes when
   * this process exits.
   */
  async runStreaming(command: readonly string[], say: (line: string) => void): Promise<void> {
    const { exec, stream } = await this.startExec(command, true);
    const { output, errors } = this.demux(stream);
    const lines = createInterface({ input: output }).on("line", say);
    const [exitCode, stderr] = await Promise.all([this.awaitExit(exec, stream), read(errors), once(lines, "close")]);
    this.throwIfStopped(exitCode, command, stderr);
    if (exitCode !== 0) throw new UserError(`${this.name}: ${stderr.trim() || `exit code ${exitCode}`}`);
  }

  /** Waits for the end of an exec's output, and returns its exit code. */
  private async awaitExit(exec: Docker.Exec, stream: Duplex): Promise<number> {
    await new Promise<void>((resolve, reject) => stream.on("end", resolve).on("close", resolve).on("error", reject));
    // The stream ends just before the Engine knows the exit code.
    return until(async () => (await this.inspectExec(exec)).ExitCode ?? undefined, {
      timeout: 10_000,
      interval: 5,
      onTimeout: () => new Error(`${this.name}: the Engine does not report the exit code of a finished exec`),
    });
  }

  /** Starts a command and returns its streams. `input` is its stdin, and closes when the command exits. */
  async open(command: readonly string[]): Promise<Streams> {
    return this.demux((await this.startExec(command, true)).stream);
  }

  /** Like `open`, for interactive use: with environment variables and an optional TTY, which merges `errors` into `output`. */
  async session(command: readonly string[], options: Pick<Docker.ExecCreateOptions, "Env" | "Tty">): Promise<Session> {
    const { exec, stream } = await this.startExec(command, true, options);
    const exitCode = this.awaitExit(exec, stream).then(async (code) => {
      // The program itself may exit with 126 or 137, so check the container first.
      if (!(await this.inspect())?.State.Running) this.throwIfStopped(code, ["the session"], "");
      return code;
    });
    // Docker refuses to resize the terminal of a program that has just ended.
    const resize = (w: number, h: number) =>
      exec
        .resize({ w, h })
        .catch(async (error) => ((await this.inspectExec(exec)).Running ? Promise.reject(error) : undefined));
    return { ...this.demux(stream, options.Tty), exitCode, resize };
  }

  /** Attaches to the container's main process. Call this before starting the container, so that no output is missed. */
  async attach(): Promise<Streams> {
    const options = { stream: true, stdin: true, stdout: true, stderr: true, hijack: true };
    const stream = (await this.request((abortSignal) => this.handle.attach({ ...options, abortSignal }))) as Duplex;
    this.monitor(stream, () => this.inspect());
    return this.demux(stream);
  }

  private demux(input: Duplex, isTerminal = false): Streams {
    const [output, errors] = [new PassThrough(), new PassThrough()];
    if (isTerminal) input.pipe(output, { end: false });
    else this.engine.modem.demuxStream(input, output, errors);
    const end = () => {
      output.end();
      errors.end();
    };
    input.on("end", end).on("close", end).on("error", end);
    return { input, output, errors };
  }

  /** Writes files below `directory`, owned by postgres; works on stopped containers, too. */
  async putFiles(directory: string, entries: readonly FileEntry[]): Promise<void> {
    const archive = pack();
    const owner = { uid: postgresId, gid: postgresId, mtime: new Date() };
    const folders = new Set(entries.map(({ path }) => dirname(path)).filter((folder) => folder !== "."));
    for (const folder of folders) archive.entry({ ...owner, name: folder, type: "directory", mode: 0o700 });
    for (const entry of entries) {
      if ("link" in entry) archive.entry({ ...owner, name: entry.path, type: "symlink", linkname: entry.link });
      else archive.entry({ ...owner, name: entry.path, mode: entry.mode }, entry.text);
    }
    archive.finalize();
    // The typings ask for Node's older stream interface; the client only pipes it.
    await this.handle.putArchive(archive as unknown as NodeJS.ReadableStream, { path: directory });
  }

  /** Reads a file, also from a stopped container. Undefined if the file or the container does not exist. */
  async readFile(path: string): Promise<string | undefined> {
    try {
      const archive = (await this.handle.getArchive({ path })).pipe(extract());
      const chunks: Buffer[] = [];
      archive.on("entry", (_, entry, next) => {
        entry.on("data", (chunk) => chunks.push(chunk as Buffer)).on("end", next);
      });
      await finished(archive);
      return Buffer.concat(chunks).toString();
    } catch (error) {
      if (hasStatusCode(error, 404)) return undefined;
      throw this.translateError(error);
    }
  }

  /** The last `lines` lines that were logged since the container's last start. `logs` also has the earlier runs. */
  async logTail(lines: number): Promise<string> {
    const state = (await this.inspect())?.State;
    return this.logs({ tail: lines, ...(state && { since: lastStartOf(state) / 1000 }) });
  }

  /** The log from `since` (seconds since the epoch) on, with Docker's timestamps; at most the last `lines` lines. */
  async logSince(since: number, lines?: number): Promise<string> {
    return this.logs({ since, timestamps: true, ...(lines && { tail: lines }) });
  }

  /** Streams the log until the container stops or `input` is destroyed. */
  async followLog(options: Docker.ContainerLogsOptions): Promise<Streams> {
    return this.demux((await this.handle.logs({ stdout: true, stderr: true, ...options, follow: true })) as Duplex);
  }

  async logs(options: Docker.ContainerLogsOptions): Promise<string> {
    try {
      return decodeLogFrames(await this.handle.logs({ stdout: true, stderr: true, ...options, follow: false }));
    } catch (error) {
      throw this.translateError(error);
    }
  }

  private throwIfStopped(exitCode: number, [command]: readonly string[], output: string): void {
    if (exitCode !== cannotExecExitCode && exitCode !== killedExitCode) return;
    const detail = output.trim() && ` (${output.trim()})`;
    const problem =
      exitCode === killedExitCode
        ? `${command} was killed${detail}, as happens when the container stops or runs out of memory`
        : `${command} could not be started${detail}`;
    throw new ContainerNotRunning(
      this.name,
      `${problem}. If the container has stopped, \`${commandName("up")}\` starts it. ${this.logHint}`,
    );
  }

  private async startExec(
    command: readonly string[],
    stdin: boolean,
    options: Docker.ExecCreateOptions = {},
  ): Promise<{ exec: Docker.Exec; stream: Duplex }> {
    // dockerode never ends a request that has stdin: after a failure, the open connection would keep this process
    // alive.
    const request = new AbortController();
    try {
      const exec = await this.request((abortSignal) =>
        this.handle.exec({
          Cmd: [...command],
          AttachStdin: stdin,
          AttachStdout: true,
          AttachStderr: true,
          ...options,
          abortSignal,
        }),
      );
      const stream = (await this.request(() =>
        exec.start({
          hijack: true,
          stdin,
          Tty: options.Tty ?? false,
          abortSignal: request.signal,
        }),
      )) as Duplex;
      this.closeWhenStopped(exec, stream);
      return { exec, stream };
    } catch (error) {
      request.abort();
      throw this.translateError(error);
    }
  }

  /**
   * Destroys an exec's stream if the container exits or is paused. The Engine sometimes leaves the stream open after an
   * exit, and always while the container is paused, so a reader would wait forever.
   */
  private closeWhenStopped(exec: Docker.Exec, stream: Duplex): void {
    let wasFinished = false;
    this.monitor(stream, async () => {
      if ((await this.inspect().catch(ignoreUnreachableHost))?.State.Paused)
        stream.destroy(
          new ContainerNotRunning(this.name, `the container is paused; \`${commandName("up")}\` unpauses it`),
        );
      const info = await this.inspectExec(exec).catch((error) =>
        error instanceof ContainerUnresponsive ? Promise.reject(error) : ignoreNotRunning(error),
      );
      // Wait one more interval: the last output may still be in transit.
      if (wasFinished && !info?.Running) stream.destroy();
      wasFinished = !info?.Running;
    });
  }

  /** Repeats `poll` while the stream is open, and destroys the stream with the error once `poll` keeps failing. */
  private monitor(stream: Duplex, poll: () => Promise<unknown>): void {
    let answeredAt = performance.now();
    const repeat = async () => {
      if (stream.destroyed) return;
      try {
        await poll();
        answeredAt = performance.now();
      } catch (error) {
        if (performance.now() - answeredAt > timeLimits.silentEngine) stream.destroy(error as Error);
      }
      schedule();
    };
    const schedule = () => void setTimeout(repeat, 2_000).unref();
    schedule();
  }

  private request<T>(send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(timeLimits.request, send, () => {
      const problem = `Docker did not answer within ${formatSpan(timeLimits.request)}`;
      return this.host?.name
        ? new HostUnreachable(this.name, `host ${this.host.name} does not answer: ${problem}`)
        : new ContainerUnresponsive(this.name, `${problem}. Its log: journalctl -u docker`);
    });
  }

  private async inspectExec(exec: Docker.Exec): Promise<Docker.ExecInspectInfo> {
    try {
      return await this.request((abortSignal) => exec.inspect({ abortSignal }));
    } catch (error) {
      throw this.translateError(error);
    }
  }

  private get logHint(): string {
    return `Its log: ${this.commands.logs}`;
  }

  /** Maps the Engine's errors for an absent or stopped container, which vary with timing, to ContainerNotRunning. */
  private translateError(error: unknown): unknown {
    const { message, statusCode } = error as Error & { statusCode?: number };
    if (this.host?.name && statusCode === undefined && !(error instanceof ContainerNotRunning)) {
      return new HostUnreachable(this.name, `host ${this.host.name} does not answer: ${message}`, { cause: error });
    }
    const execIsGone = hasStatusCode(error, 404) && message.includes("no such exec");
    // The words for a missing container differ among Engines.
    if (hasStatusCode(error, 404) && !execIsGone) {
      return new ContainerNotRunning(this.name, `there is no such container; \`${commandName("up")}\` creates it`, {
        cause: error,
      });
    }
    const hasStopped = hasStatusCode(error, 500) && message.includes("is not running");
    if (!hasStatusCode(error, 409) && !hasStopped && !execIsGone) return error;
    const problem = `the container is not running; \`${commandName("up")}\` starts it. ${this.logHint}`;
    return new ContainerNotRunning(this.name, problem, { cause: error });
  }
}

/** Some Engines record `StartedAt` only when the process already runs, so its first lines can be this much older. */
const startRecordedWithinMs = 2_000;

/** The time at which the log of a container's last run begins, in milliseconds since the epoch on the Engine's clock. */
function lastStartOf({ StartedAt, FinishedAt, Status }: Docker.ContainerInspectInfo["State"]): number {
  const hasEnded = Status !== "running" && Status !== "paused";
  // A time that was never set is in the year 1.
  return Math.max(0, hasEnded ? Date.parse(StartedAt) - startRecordedWithinMs : Date.parse(FinishedAt));
}

const read = async (stream: PassThrough): Promise<string> => (await buffer(stream)).toString();

/** Decodes Docker's multiplexed log format: each frame has an 8-byte header, whose last 4 bytes are the length. */
function decodeLogFrames(log: Buffer): string {
  const frames: Buffer[] = [];
  for (let start = 8; start <= log.length; start += frames.at(-1)!.length + 8) {
    frames.push(log.subarray(start, start + log.readUInt32BE(start - 4)));
  }
  return Buffer.concat(frames).toString().trimEnd();
}
