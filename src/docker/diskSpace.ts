import { walSegmentBytes } from "../util/units.ts";
import { UserError } from "../util/userError.ts";
import { type Container, ContainerNotRunning } from "./container.ts";
import { Shell } from "./shell.ts";

/** The size and free space, in bytes, of the file system that holds `path`. */
export interface DiskSpace {
  readonly path: string;
  readonly size: number;
  readonly free: number;
  /** Free inodes; undefined if the file system has no such limit. */
  readonly files?: number;
}

/** Undefined if the container is not running. A disk that is too full to run `df` is reported with size 0. */
export async function readDiskSpace(container: Container, path: string): Promise<DiskSpace | undefined> {
  try {
    const { exitCode, stdout, stderr } = await Shell.in(container).run(
      'df -B1 --output=size,avail,itotal,iavail "$1"',
      path,
    );
    if (exitCode !== 0) throw new UserError(`${container.name}: ${stderr}`);
    const [size, free, inodes, files = 0] = stdout.trimEnd().split("\n").at(-1)!.trim().split(/\s+/).map(Number);
    return { path, size: size!, free: free!, ...(inodes && { files }) };
  } catch (error) {
    if (/no space left/i.test((error as Error).message)) return { path, size: 0, free: 0 };
    if (error instanceof ContainerNotRunning) return undefined;
    throw error;
  }
}

/** The bytes that a copy must leave free for running servers. The image's disk space check uses the same formula. */
export const reservedDiskBytes = (size: number): number => Math.min(size / 20, 4e9);

/** For scale: an empty database has 300 files. */
const isLowOnInodes = ({ files }: DiskSpace): boolean => files !== undefined && files < 1000;

/** Whether the disk is about to run out of space or inodes, which would stop PostgreSQL. */
export const isNearlyFull = (disk: DiskSpace): boolean =>
  disk.free === 0 || disk.free < reservedDiskBytes(disk.size) / 2 || isLowOnInodes(disk);

/** Whether the disk has no room for one more WAL file, so that writes fail. */
export const isFull = ({ free, files }: DiskSpace): boolean => free < walSegmentBytes || files === 0;

/** A clause to append to "… are free" if the disk is short of inodes; otherwise empty. */
export const describeInodeShortage = (disk: DiskSpace): string =>
  isLowOnInodes(disk) ? `, but it is running out of inodes: ${disk.files} left (\`df -i\`)` : "";
