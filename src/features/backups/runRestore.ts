import type { Container } from "../../docker/container.ts";
import { UserError } from "../../util/userError.ts";

/** The repository cannot be read, or recovery from it does not reach the target. The other repository may do. */
export class RepositoryFailure extends UserError {}

/** The stanza's backups do not cover the recovery target. After an upgrade, those of `otherVersions` of PostgreSQL may. */
export class RecoveryTargetNotCovered extends RepositoryFailure {
  readonly otherVersions: readonly number[];

  constructor(message: string, otherVersions: readonly number[]) {
    super(message);
    this.otherVersions = otherVersions;
  }
}

/** The start of a command of the image's backup program, which reads the bucket as it is now, or as it was at `repositoryAt`. */
export const backupProgram = (repositoryAt?: string): string[] => [
  "backup",
  ...(repositoryAt ? ["at", repositoryAt] : []),
];

interface RestoreHints {
  readonly repositoryAt?: string | undefined;
  readonly findOtherVersions?: (() => Promise<readonly number[]>) | undefined;
}

/** Runs `backup restore`, and reports its progress. Returns the time that recovery reached; null for a subscriber without a backup. */
export async function runRestore(
  job: Container,
  args: readonly string[],
  say: (line: string) => void,
  { repositoryAt, findOtherVersions = async () => [] }: RestoreHints = {},
): Promise<string | null> {
  let result: { reached?: string | null; uncovered?: true } = {};
  const onLine = (line: string) => {
    if (line.startsWith("{")) result = JSON.parse(line);
    else say(line);
  };
  await job.runStreaming([...backupProgram(repositoryAt), "restore", ...args], onLine).catch(async (error) => {
    if (result.uncovered) throw new RecoveryTargetNotCovered(error.message, await findOtherVersions());
    throw error instanceof UserError ? new RepositoryFailure(error.message) : error;
  });
  return result.reached ?? null;
}
