import { findPingError } from "../../docker/clusterContainers.ts";
import type { FileEntry } from "../../docker/container.ts";
import { engineAt } from "../../docker/engine.ts";
import { JobContainer } from "../../docker/job.ts";
import { Shell } from "../../docker/shell.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { paths } from "../../model/paths.ts";
import { Refusal } from "../../util/userError.ts";

export const isOfSecondRepository = ({ path }: FileEntry): boolean =>
  /^(secrets\/)?backup-second\b(?!\/conf\.d\/servers)/.test(path);

/** Tries new settings for the second repository's bucket from its `host`, before any container gets them. */
export async function refuseUnusableBucket(stack: string, image: string, host: HostSpec, all: readonly FileEntry[]) {
  const files = all.filter(isOfSecondRepository);
  const engine = engineAt(host.docker);
  if (!files.some((file) => "text" in file && file.text.includes("repo1-s3-bucket"))) return;
  if (await findPingError(engine)) return; // that host is skipped, and tries the settings when it gets them
  await using job = await JobContainer.start({ stack, purpose: "bucket", image, network: "bridge" }, engine);
  await job.container.putFiles(paths.config, files);
  const script = `PGBACKREST_CONFIG_PATH=${paths.config}/backup-second timeout 60 backup probe "$1"`;
  const { exitCode, stderr } = await Shell.in(job.container).run(script, stack);
  if (exitCode === 0) return;
  throw new Refusal(`The second repository cannot be used: ${stderr.trim() || "it is not responding"}
What to do: correct \`backups.second.s3\`, or the secret \`secondS3SecretKey\`.`);
}
