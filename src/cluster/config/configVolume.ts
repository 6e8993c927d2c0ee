import { hash } from "node:crypto";
import { basename } from "node:path";
import type { FileEntry } from "../../docker/container.ts";
import type { JobContainer } from "../../docker/job.ts";
import { paths, secretsFolder } from "../../model/paths.ts";
import { imageComment } from "../../observe/deployment.ts";

type TextFile = Extract<FileEntry, { text: string }>;

/** The files in /etc/postgres-cluster, compared with the declared ones. */
export interface FileComparison {
  /** The paths of all existing files. */
  readonly present: readonly string[];
  /** The files that must be written. */
  readonly changed: readonly TextFile[];
  /** The files that containers must reload, including those that an interrupted run wrote before all containers had loaded them. */
  readonly unread: ReadonlySet<string>;
}

const separator = "--- last loaded:";

/** Such a file has no recorded checksum: other containers cannot check it, and could guess a passphrase from it. */
export const isBackupSecret = (path: string): boolean => path.startsWith(`${secretsFolder}/`);

/** `job` must have the config volume mounted. */
export async function compareFiles(job: JobContainer, declared: readonly TextFile[]): Promise<FileComparison> {
  const script = `cd ${paths.config} && find . -type f -exec sha256sum {} + && echo "${separator}" && cat ${paths.checksums} 2>&-; true`;
  const [currentSums = "", loadedSums = ""] = (await job.run(["sh", "-c", script])).split(separator);
  const [present, loaded] = [parseHashes(currentSums), parseHashes(loadedSums)];
  const changed = declared.filter((file) => present.get(file.path) !== hashOf(file));
  const unread = declared.filter((file) => !isBackupSecret(file.path) && loaded.get(file.path) !== hashOf(file));
  return {
    present: [...present.keys()].filter((path) => !paths.checksums.endsWith(`/${path}`)),
    changed,
    unread: new Set([...changed, ...unread].map(({ path }) => path)),
  };
}

/** Replaces each file atomically and durably. Docker alone would remove the old file first, and sync nothing. */
export async function replaceFiles(job: JobContainer, files: readonly FileEntry[]): Promise<void> {
  const drafts = files.map((file) => ({ ...file, path: `${file.path}.new` }));
  await job.container.putFiles(paths.config, drafts);
  const script = `cd ${paths.config}; sync -f .; for file; do mv -fT "$file.new" "$file"; done; sync -f .`;
  await job.run(["sh", "-ec", script, "sh", ...files.map(({ path }) => path)]);
}

/** Records the files' checksums once all containers have loaded them. By these, and `image`, `status` finds damaged files and outdated hosts. */
export async function recordLoadedFiles(
  job: JobContainer,
  declared: readonly TextFile[],
  image: string,
): Promise<void> {
  const lines = declared.filter(({ path }) => !isBackupSecret(path)).map((file) => `${hashOf(file)}  ${file.path}\n`);
  const text = `${imageComment}${image}\n${lines.join("")}`;
  await replaceFiles(job, [{ path: basename(paths.checksums), text, mode: 0o600 }]);
}

const hashOf = ({ text }: TextFile): string => hash("sha256", text);

/** Parses the output of `sha256sum` into hashes by path. */
const parseHashes = (text: string): Map<string, string> =>
  new Map([...text.matchAll(/^(\w{64}) {2}(?:\.\/)?(.+)$/gm)].map(([, sum, path]) => [path!, sum!]));
