import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Mounts a new file system on a loop device, which needs root and `mkfs.TYPE`. */
export function mountDisk(type: "ext4" | "xfs", bytes: number): Disposable & { readonly path: string } {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-disk-"));
  const [file, path] = [join(folder, "disk"), join(folder, "mounted")];
  writeFileSync(file, "");
  truncateSync(file, bytes);
  mkdirSync(path);
  execFileSync(`mkfs.${type}`, ["-q", file]);
  execFileSync("mount", ["-o", "loop,discard", file, path]);
  rmSync(file); // its space is freed with the mount
  return {
    path,
    [Symbol.dispose]() {
      execFileSync("umount", ["--lazy", path]);
      rmSync(folder, { recursive: true });
    },
  };
}
