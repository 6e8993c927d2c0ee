import { formatBytes } from "../util/units.ts";
import type { Container } from "./container.ts";
import { type DiskSpace, readDiskSpace, reservedDiskBytes } from "./diskSpace.ts";
import { engineAddressOf } from "./engine.ts";

/** Bytes that will be written below a path of a container. */
export interface DiskNeed {
  /** For messages: a node, or `the temporary dump`. */
  readonly name: string;
  readonly container: Container;
  readonly path: string;
  readonly bytes: number;
}

type MeasuredNeed = Pick<DiskNeed, "name" | "bytes"> & {
  readonly engine: string | undefined;
  readonly disk: DiskSpace;
};

/** Describes each disk that is too small. A node that is not running gets no data now, and checks its own disk before a clone. */
export async function findDiskShortages(needs: readonly DiskNeed[]): Promise<string[]> {
  const measured = needs.map(async ({ name, container, path, bytes }) => {
    const disk = await readDiskSpace(container, path);
    return disk ? [{ name, bytes, disk, engine: engineAddressOf(container.engine) }] : [];
  });
  return describeShortages((await Promise.all(measured)).flat());
}

/** File systems of the same size on one host count as one: an overlay does not show which disk it is on. */
export function describeShortages(needs: readonly MeasuredNeed[]): string[] {
  const hosts = [...Map.groupBy(needs, ({ engine }) => engine).values()];
  const disks = hosts.flatMap((onHost) => [...Map.groupBy(onHost, ({ disk }) => disk.size).values()]);
  return disks.flatMap((onDisk) => {
    const needed = onDisk.reduce((sum, { bytes }) => sum + bytes, 0);
    const free = Math.min(...onDisk.map(({ disk }) => disk.free));
    const reserve = reservedDiskBytes(onDisk[0]!.disk.size);
    if (free >= needed + reserve) return [];
    const names = onDisk.map(({ name }) => name).join(", ");
    return `the disk of ${names} needs up to ${formatBytes(needed)}, but has ${formatBytes(free)} free, of which ${formatBytes(reserve)} are kept in reserve`;
  });
}
