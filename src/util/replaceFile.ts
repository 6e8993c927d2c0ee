import { closeSync, fsyncSync, mkdirSync, openSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

/** Replaces a file atomically and durably: a reader sees either the old text or the new one. Creates its folder. */
export function replaceFile(file: string, text: string, mode = 0o666): void {
  const draft = `${file}.${process.pid}.tmp`;
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(draft, text, { flush: true, mode });
  renameSync(draft, file);
  syncFile(file);
}

/** Makes a file survive a power failure, with its name and that of its folder. */
export function syncFile(file: string): void {
  for (const path of [file, dirname(file), dirname(dirname(file))]) {
    let handle: number | undefined;
    try {
      handle = openSync(path, "r");
      fsyncSync(handle);
    } catch (error) {
      // A folder may be unreadable, or on a network share that cannot sync folders.
      if (!["EACCES", "EPERM", "EINVAL"].includes((error as NodeJS.ErrnoException).code!)) throw error;
    } finally {
      if (handle !== undefined) closeSync(handle);
    }
  }
}
