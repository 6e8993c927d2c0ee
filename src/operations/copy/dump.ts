import { randomBytes } from "node:crypto";
import { createWriteStream, renameSync, rmSync } from "node:fs";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { deleteCopy } from "../../features/copies/copies.ts";
import { createCopy } from "../../features/copies/createCopy.ts";
import type { PlanWithCopies } from "../../features/copies/feature.ts";
import { createProgress } from "../../util/progress.ts";
import { syncFile } from "../../util/replaceFile.ts";
import { formatBytes } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";

/** Writes the base in pg_dump's custom format, from a temporary copy. `file` is replaced only by a complete dump. */
export async function dumpBase(plan: PlanWithCopies, file: string, signal: AbortSignal): Promise<void> {
  const name = `dump-${randomBytes(3).toString("hex")}`;
  const draft = `${file}.${process.pid}.tmp`;
  const write = async (update: (detail: string) => void) => {
    const { server, database } = await createCopy(plan, name);
    const { input, output, errors, exitCode } = await server.session(["pg_dump", "--format=custom", database], {});
    const destination = createWriteStream(draft, { mode: 0o600, flush: true });
    // Docker's client does not pass back pressure on.
    output.on("pause", () => input.pause()).on("resume", () => input.resume());
    using _progress = setInterval(() => update(formatBytes(destination.bytesWritten)), 1000);
    const [code, log] = await Promise.all([exitCode, text(errors), pipeline(output, destination, { signal })]);
    if (code !== 0) throw new UserError(`pg_dump failed: ${log.trim()}`);
    renameSync(draft, file);
    syncFile(file);
  };
  try {
    await createProgress().step(`Writing ${file}`, write);
  } catch (error) {
    const { syscall = "", code } = error as NodeJS.ErrnoException;
    throw ["open", "write", "rename"].includes(syscall) ? new UserError(`Cannot write ${file}: ${code}`) : error;
  } finally {
    rmSync(draft, { force: true });
    await deleteCopy(plan, name);
  }
}
