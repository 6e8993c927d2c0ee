import {
  closeSync,
  constants,
  fchmodSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmdirSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileBackendFolder } from "../../pulumi/backend.ts";
import { ifFileExists, projectDir } from "../../util/project.ts";
import { syncFile } from "../../util/replaceFile.ts";

/**
 * The CA file for clients on this machine: in the checkout, or next to a Pulumi state that several checkouts share,
 * because they all have the same connection strings.
 */
export function caFileOf(stack: string, project: string = projectDir): string {
  const state = fileBackendFolder(process.env.PULUMI_BACKEND_URL ?? "", project);
  const isShared = state !== undefined && relative(project, state).startsWith("..");
  return join(isShared ? state : project, ".postgres-cluster", stack, "ca.crt");
}

/**
 * Updates the CA file; another checkout may have run `up`. Writes in place, because a container that has the file
 * bind-mounted would keep seeing the old inode after a rename. Uses a single write, because a client may be reading the
 * file.
 */
export function provideCaFile(stack: string, caCertificate: string, project?: string): void {
  const file = caFileOf(stack, project);
  // Docker creates an empty folder when a container mounts a file that does not exist, as after `git clean`.
  if (ifFileExists(() => statSync(file))?.isDirectory()) rmdirSync(file);
  const previous = ifFileExists(() => readFileSync(file, "utf8"));
  if (previous === caCertificate) return;
  mkdirSync(dirname(dirname(file)), { recursive: true, mode: 0o700 });
  mkdirSync(dirname(file), { recursive: true });
  const handle = openSync(file, constants.O_WRONLY | constants.O_CREAT, 0o644);
  try {
    // Regardless of the umask: an application's container reads the file as its own user.
    if (previous === undefined) fchmodSync(handle, 0o644);
    const length = writeSync(handle, caCertificate);
    ftruncateSync(handle, length); // when the file shrinks from two CAs to one, the first is the one that remains
  } finally {
    closeSync(handle);
  }
  syncFile(file);
}
