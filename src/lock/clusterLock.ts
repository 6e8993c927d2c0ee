import { spawnSync } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { extname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type Docker from "dockerode";
import { adviseOnPingError, findUnreachableHosts } from "../docker/clusterContainers.ts";
import { describeError } from "../docker/describeError.ts";
import { engineAddressOf, engineAt } from "../docker/engine.ts";
import { allHosts } from "../model/addresses.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import type { Holder, Lease } from "./leases.ts";
import {
  createLease,
  describeHolder,
  isAbandoned,
  listLeases,
  readPidSpace,
  releaseLeases,
  removeLeases,
} from "./leases.ts";
import { graceMs, startWatchdog } from "./watchdog.ts";

/** The environment variable by which a command shares its lock with the processes that it starts. */
export const lockVariable = "POSTGRES_CLUSTER_LOCK";
const inheritedId = process.env[lockVariable];
export const lockId = inheritedId ?? randomUUID();

const renewalMs = 8_000;

export interface LockOptions {
  /** What other operators are told, such as `restore --in-place`. Never the user's arguments, which may have a password. */
  readonly command: string;
  /** Whether the command must not run beside another one's copy either. */
  readonly excludesCopies?: boolean;
  readonly say: (line: string) => void;
  /** Must end all work at once, because another command may get the lock. */
  readonly onLapse: (message: string) => void;
}

/** This process's leases of one cluster's lock. Two commands exclude each other if they reach one host in common. */
export class ClusterLock implements AsyncDisposable {
  private readonly stack: string;
  private readonly options: LockOptions;
  private readonly since = new Date().toISOString();
  private readonly engines: readonly Docker[];
  private isCopying = false;
  private watchdog: ReturnType<typeof startWatchdog> | undefined;
  private readonly renewals = new Map<Docker, Promise<unknown>>();
  private timer: NodeJS.Timeout | undefined;
  private abandoned: readonly Lease[] = [];

  private constructor(stack: string, engines: readonly Docker[], options: LockOptions) {
    this.stack = stack;
    this.engines = engines;
    this.options = options;
  }

  /** Takes no lease yet. Throws a UserError if no host could record one. */
  static async of({ stack, hosts }: Pick<ClusterSpec, "stack" | "hosts">, options: LockOptions): Promise<ClusterLock> {
    const unreachable = await findUnreachableHosts({ hosts });
    const reachable = allHosts({ hosts }).filter(({ name }) => !unreachable.has(name));
    if (reachable.length > 0)
      return new ClusterLock(
        stack,
        reachable.map(({ docker }) => engineAt(docker)),
        options,
      );
    const causes = hosts.map(({ name, docker }) => {
      const error = unreachable.get(name)!;
      return `Cannot reach the Docker Engine of host ${name}: ${error}\n  ${adviseOnPingError(docker!, error)}`;
    });
    throw new UserError(`${causes.join("\n")}\nNo host of ${stack} answers. Nothing was changed.`);
  }

  /** Throws a UserError that names the holder, if there is one. */
  async acquire(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const other = await this.announce();
      if (!other || inheritedId) return;
      await this[Symbol.asyncDispose]();
      if (attempt === 3) throw new UserError(describeConflict(this.stack, other));
      // Two commands that start together see each other, and both withdraw.
      await delay(randomInt(100, 700));
    }
  }

  /** Takes a lease on each host, and then looks for another holder. Of two commands that do so, at least one sees the other. */
  async announce(): Promise<Holder | undefined> {
    await this.stopRenewing();
    process.on("exit", this.releaseAtExit);
    const startedAt = Date.now();
    const results = await Promise.allSettled(this.engines.map((engine) => this.renewOn(engine)));
    const views = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    if (views.length === 0 && results[0]?.status === "rejected")
      throw new UserError(`Cannot lock ${this.stack}: ${describeError(results[0].reason)}`);
    for (const { refusal } of views)
      if (refusal) this.options.say(`Warning: a host cannot record the lock of ${this.stack}: ${refusal}`);
    this.abandoned = views.flatMap(({ abandoned }) => abandoned);
    this.startRenewing(startedAt);
    return views.flatMap(({ others }) => others).find(({ isCopying }) => !isCopying || this.options.excludesCopies);
  }

  /** Lets other commands run, and lets this one survive a lapse of its leases, until `endCopy`. */
  async beginCopy(): Promise<void> {
    this.isCopying = true;
    await this.announce();
  }

  /** Waits for the command that has the lock now, instead of refusing: the copy may have taken hours. */
  async endCopy(): Promise<void> {
    if (!this.isCopying) return;
    let other: Holder | undefined;
    const attempt = async () => {
      const previous = other;
      this.isCopying = false;
      other = await this.announce();
      if (!other) return true;
      await this.beginCopy();
      if (other.id !== previous?.id) this.options.say(`Waiting for ${describeHolder(other)}.`);
      return undefined;
    };
    const onTimeout = () =>
      new UserError(
        `After an hour, ${this.stack} is still locked by ${describeHolder(other!)}.\nRun this command again when that one has ended.`,
      );
    await until(attempt, { timeout: 3_600_000, interval: randomInt(2_000, 4_000), onTimeout });
  }

  /** The commands that ended without releasing the lock. They may have left a lock in Pulumi's backend too. */
  get abandonedBy(): readonly Holder[] {
    return this.abandoned.map(({ holder }) => holder);
  }

  /** To be called once Pulumi's backend is known to have no lock of theirs. */
  async removeAbandoned(): Promise<void> {
    await removeLeases(this.abandoned);
    this.abandoned = [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stopRenewing();
    if (!inheritedId) await releaseLeases(this.engines, this.stack, lockId);
  }

  /** The command that has started this process releases the leases of both. */
  private readonly releaseAtExit = (): void => {
    if (inheritedId) return;
    const addresses = this.engines.map((engine) => engineAddressOf(engine) ?? "");
    const script = join(import.meta.dirname, `release${extname(import.meta.filename)}`);
    spawnSync(process.execPath, [script, this.stack, lockId, ...addresses], { stdio: "ignore", timeout: 10_000 });
  };

  private startRenewing(leasedAt: number): void {
    const { command, onLapse } = this.options;
    const message = `\`${command}\` was stopped: it could not renew its lock of ${this.stack} for ${graceMs / 1000} s, so another command may have taken over. This machine was asleep or offline, or Docker did not answer. Run the command again.`;
    const lapse = () => {
      void this.stopRenewing(); // the leases stay, as the evidence that Pulumi's own lock is stale
      onLapse(message);
    };
    this.watchdog = this.isCopying ? undefined : startWatchdog(lapse, leasedAt);
    this.timer = setInterval(() => {
      const startedAt = Date.now();
      for (const engine of this.engines.filter((each) => !this.renewals.has(each))) {
        const renewal = this.renewOn(engine).then(() => this.watchdog?.feed(startedAt));
        // One host suffices. The watchdog acts if all of them keep failing.
        this.renewals.set(
          engine,
          Promise.allSettled([renewal]).then(() => this.renewals.delete(engine)),
        );
      }
    }, renewalMs).unref();
  }

  private async stopRenewing(): Promise<void> {
    clearInterval(this.timer);
    this.watchdog?.stop();
    this.watchdog = undefined;
    process.off("exit", this.releaseAtExit);
    await Promise.all(this.renewals.values());
  }

  private async renewOn(engine: Docker) {
    const { stack, since, isCopying } = this;
    const { USER, LOGNAME } = process.env;
    const user = USER || LOGNAME || `uid ${process.getuid!()}`;
    const identity = { id: lockId, user, hostname: hostname(), pid: process.pid, pidSpace: readPidSpace() };
    const holder = {
      ...identity,
      command: this.options.command,
      since,
      renewedAt: new Date().toISOString(),
      isCopying,
    };
    let refusal: string | undefined;
    const name = await createLease(engine, stack, holder).catch((error) => {
      // A full disk must not keep an operator from repairing the cluster.
      if (error.statusCode === undefined) throw error;
      refusal = describeError(error);
    });
    const leases = await listLeases(engine, stack);
    const now = leases.find(({ volume }) => volume.name === name)?.createdAt ?? Date.now();
    const {
      own = [],
      abandoned = [],
      live = [],
    } = Object.groupBy(leases, (lease) => {
      if (lease.holder.id === lockId) return "own";
      return isAbandoned(lease, now) ? "abandoned" : "live";
    });
    const isReplaced = (lease: Lease) => lease.holder.pid === process.pid || isAbandoned(lease, now);
    if (name) await removeLeases(own.filter((lease) => lease.volume.name !== name && isReplaced(lease)));
    // A command comes before the Pulumi program that it has started.
    const others = live.map((lease) => lease.holder).sort((a, b) => a.since.localeCompare(b.since));
    return { others, abandoned, refusal };
  }
}

const describeConflict = (stack: string, holder: Holder): string =>
  `${stack} is locked by ${describeHolder(holder)}. Nothing was changed.
Wait for that command, or interrupt it. If it was killed or its machine is offline, the lock expires within a minute.`;
