import { randomBytes } from "node:crypto";
import { readFileSync, readlinkSync } from "node:fs";
import { hostname } from "node:os";
import type Docker from "dockerode";
import * as v from "valibot";
import { ignoreNotFound } from "../docker/container.ts";
import { labels } from "../model/labels.ts";
import { listProcesses } from "../util/processes.ts";
import { ifFileExists } from "../util/project.ts";
import { UserError } from "../util/userError.ts";
import { withDeadline } from "../util/withDeadline.ts";

// A lease of the cluster lock is an empty Docker volume with labels. It needs no image, no container and no etcd, and the
// host's own clock dates it. A holder renews its lease by replacing the volume. See ADR 0109.

/** After this long, other commands ignore a lease. */
export const leaseMs = 50_000;

const holderSchema = v.object({
  /** Shared by a command and the processes that it starts. */
  id: v.string(),
  command: v.string(),
  user: v.string(),
  hostname: v.string(),
  pid: v.number(),
  /** Equal for processes that see each other's pids. */
  pidSpace: v.string(),
  /** By the holder's clock, in ISO 8601. */
  since: v.string(),
  renewedAt: v.string(),
  /** The holder only copies data for now, so most other commands may run. */
  isCopying: v.boolean(),
});
export type Holder = v.InferOutput<typeof holderSchema>;

export interface Lease {
  readonly volume: Docker.Volume;
  readonly holder: Holder;
  /** By the host's clock, in milliseconds since 1970. */
  readonly createdAt: number;
}

export function readPidSpace(): string {
  const boot = ifFileExists(() => readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim());
  return [hostname(), process.getuid!(), boot, ifFileExists(() => readlinkSync("/proc/self/ns/pid"))].join(" ");
}

const request = <T>(send: (abortSignal: AbortSignal) => Promise<T>): Promise<T> =>
  withDeadline(20_000, send, () => new UserError("Docker did not answer within 20 s"));

/** Returns the volume's name. */
export async function createLease(engine: Docker, stack: string, holder: Holder): Promise<string> {
  const Name = `${stack}-lock-${randomBytes(6).toString("hex")}`;
  const Labels = { [labels.lock]: stack, [labels.lockHolder]: JSON.stringify(holder) };
  await request((abortSignal) => engine.createVolume({ Name, Labels, abortSignal }));
  return Name;
}

export async function listLeases(engine: Docker, stack: string): Promise<Lease[]> {
  const filters = { label: [`${labels.lock}=${stack}`] };
  const { Volumes } = await request((abortSignal) => engine.listVolumes({ filters, abortSignal }));
  return (Volumes ?? []).flatMap((info) => {
    const holder = v.safeParse(v.pipe(v.string(), v.parseJson(), holderSchema), info.Labels[labels.lockHolder]);
    const createdAt = Date.parse((info as { CreatedAt?: string }).CreatedAt ?? ""); // the typings lack it
    return holder.success ? { volume: engine.getVolume(info.Name), holder: holder.output, createdAt } : [];
  });
}

export async function removeLeases(leases: readonly Lease[]): Promise<void> {
  await Promise.all(
    leases.map(({ volume }) => request((abortSignal) => volume.remove({ abortSignal })).catch(ignoreNotFound)),
  );
}

/** Removes a command's leases. One that cannot be removed expires. */
export async function releaseLeases(engines: readonly Docker[], stack: string, id: string): Promise<void> {
  await Promise.allSettled(
    engines.map(async (engine) =>
      removeLeases((await listLeases(engine, stack)).filter(({ holder }) => holder.id === id)),
    ),
  );
}

/** Whether a lease has expired at `now` on its host's clock, which may have been set back, or its holder has visibly exited. */
export function isAbandoned({ holder, createdAt }: Omit<Lease, "volume">, now: number): boolean {
  if (Math.abs(now - createdAt) > leaseMs) return true;
  return holder.pidSpace === readPidSpace() && !listProcesses().some(({ pid }) => pid === holder.pid);
}

export const describeHolder = ({ command, user, hostname, pid, since }: Holder): string =>
  `\`${command}\` of ${user}@${hostname} (process ${pid}), since ${since}`;
