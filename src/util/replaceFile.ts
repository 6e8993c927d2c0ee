import { renameSync, writeFileSync } from "node:fs";

/** Replaces a file atomically: a reader, during the write or after a crash, sees either the old text or the new one. */
export function replaceFile(file: string, text: string): void {
  const draft = `${file}.${process.pid}.tmp`;
  writeFileSync(draft, text, { flush: true });
  renameSync(draft, file);
}
