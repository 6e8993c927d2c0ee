import { randomUUID } from "node:crypto";
import type { Duplex } from "node:stream";
import type Docker from "dockerode";
import { labels } from "../model/labels.ts";
import { Container, hasStatusCode, ignoreNotFound } from "./container.ts";
import { engineAt } from "./engine.ts";
import { Shell, shellProgram } from "./shell.ts";
import { timeLimits } from "./timeLimits.ts";

export interface JobOptions {
  readonly stack: string;
  /** Becomes part of the container's name. */
  readonly purpose: string;
  /** The stack's image: its name, or an id from the same Engine. */
  readonly image: string;
  /** Volumes by mount path; they must exist, or Docker would create them. Append `:ro` to a name for read-only. */
  readonly volumes?: Readonly<Record<string, string>>;
  /** Folders of the host by mount path. Docker refuses a missing one, which it would create for `volumes`. */
  readonly existingFolders?: Readonly<Record<string, string>>;
  /** The mount path of an anonymous volume, which is removed with the container. */
  readonly scratch?: string;
  /** A container whose volumes are mounted too, as with `--volumes-from`. */
  readonly beside?: string;
  /** `bridge` or the cluster's network. If omitted, the job has no network. */
  readonly network?: string;
  /** Runs as root, with only the Linux capabilities needed to change the owners and modes of files. */
  readonly chown?: boolean;
  /** By default, nothing is logged. */
  readonly logging?: { readonly driver: string; readonly options: Readonly<Record<string, string>> };
  /** In bytes; unlimited if omitted. */
  readonly limits?: { readonly memory: number; readonly shmSize: number };
  /** The relative CPU weight under contention. Docker's default is 1024. */
  readonly cpuShares?: number | undefined;
}

/** An older container that never started is a leftover: its creator was killed between `create` and `start`. */
const startTimeoutMs = 60_000;

/**
 * A temporary container for one job, usually without network. Its main process reads from a connection to this process,
 * and exits when that connection closes, even if this process is killed. Docker then removes the container.
 */
export class JobContainer implements AsyncDisposable {
  /** For file transfers, and for commands that read from stdin. */
  readonly container: Container;
  private readonly stdin: Duplex;

  private constructor(container: Container, stdin: Duplex) {
    this.container = container;
    this.stdin = stdin;
  }

  static async start(options: JobOptions, engine: Docker = engineAt()): Promise<JobContainer> {
    const {
      stack,
      purpose,
      image,
      volumes = {},
      existingFolders = {},
      scratch,
      beside,
      limits,
      cpuShares,
      network,
      chown,
      logging = { driver: "none", options: {} },
    } = options;
    await removeNeverStarted(stack, engine);
    const name = `${stack}-${purpose}-${randomUUID().slice(0, 8)}`;
    const handle = await engine.createContainer({
      name,
      Image: image,
      Cmd: ["bash", "-c", shellProgram],
      Labels: { [labels.stack]: stack, [labels.temporary]: "true" },
      ...(chown && { User: "root" }),
      ...(scratch && { Volumes: { [scratch]: {} } }),
      OpenStdin: true,
      StdinOnce: true,
      NetworkDisabled: network === undefined, // network "none" alone takes 0.25 s to set up, like a real one
      HostConfig: {
        AutoRemove: true,
        LogConfig: { Type: logging.driver, Config: logging.options },
        NetworkMode: network ?? "none",
        CapDrop: ["ALL"],
        ...(chown && { CapAdd: ["CHOWN", "DAC_OVERRIDE", "FOWNER"] }),
        SecurityOpt: ["no-new-privileges:true"],
        ...(limits && { Memory: limits.memory, MemorySwap: limits.memory, ShmSize: limits.shmSize }),
        ...(cpuShares && { CpuShares: cpuShares }),
        Binds: Object.entries(volumes).map(([path, volume]) => volume.replace(/^([^:]*)/, `$1:${path}`)),
        Mounts: Object.entries(existingFolders).map(([Target, Source]) => ({ Type: "bind", Source, Target })),
        ...(beside && { VolumesFrom: [beside] }),
        Tmpfs: { "/run/postgresql": "uid=999,gid=999,mode=0770" },
      },
    });
    const container = new Container(name, engine).withTimeLimit(timeLimits.data);
    try {
      const streams = await container.attach();
      Shell.in(container).use(streams);
      await handle.start();
      return new JobContainer(container, streams.input);
    } catch (error) {
      await removeContainer(handle);
      throw error;
    }
  }

  /** Runs a command in the container's main shell, which saves the 0.1 s of an exec. Throws a UserError if the command fails. */
  async run(command: readonly string[]): Promise<string> {
    return this.container.stdoutOrThrow(command, await Shell.in(this.container).run('"$@"', ...command));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stdin.end();
    await removeContainer(this.container.handle);
  }
}

/** Force-removes a container. Docker may have auto-removed it already, or be doing so, in which case this waits. */
export async function removeContainer(container: Docker.Container): Promise<void> {
  try {
    await container.remove({ force: true, v: true });
  } catch (error) {
    if (hasStatusCode(error, 409)) await container.wait({ condition: "removed" }).catch(ignoreNotFound);
    else ignoreNotFound(error);
  }
}

/** Docker auto-removes only containers that have run. */
async function removeNeverStarted(stack: string, engine: Docker): Promise<void> {
  const filters = { label: [`${labels.stack}=${stack}`, labels.temporary], status: ["created"] };
  const created = await engine.listContainers({ all: true, filters });
  const leftovers = created.filter(({ Created }) => Created * 1000 < Date.now() - startTimeoutMs);
  await Promise.all(leftovers.map(({ Id }) => removeContainer(engine.getContainer(Id))));
}
