import { parseDocument } from "yaml";
import { ignoreNotFound } from "../../docker/container.ts";
import { engineAt } from "../../docker/engine.ts";
import { type BackupService, volumeOf } from "../../features/backups/services.ts";
import { projectName } from "../../model/clusterSpec.ts";
import { configKeys } from "../../plan/stackFile/keys.ts";
import { Refusal } from "../../util/userError.ts";

/** The keys that describe the database. All others name machines, folders or services of production, or need several nodes. */
const keptKeys = ["database", "databases", "roles", "parameters", "resources", "tuning", "postgres", "port"];

/** The stack file for `restore --local`: one node on the current Docker Engine, without backups and notifications. */
export function localStackFile(text: string): string {
  const document = parseDocument(text);
  const pathOf = (key: string) => ["config", `${projectName}:${key}`];
  for (const key of configKeys.filter((each) => !keptKeys.includes(each))) document.deleteIn(pathOf(key));
  const own = { mode: "async", nodes: [{ name: "pg-1" }], backups: { enabled: false } };
  for (const [key, value] of Object.entries(own)) document.setIn(pathOf(key), value);
  return document.toString();
}

export async function refuseAbsentVolume(stack: string, service: BackupService): Promise<void> {
  const { folder, s3 } = service.repository;
  const volume = volumeOf(stack, service);
  if (folder || s3 || (await engineAt().getVolume(volume).inspect().catch(ignoreNotFound))) return;
  throw new Refusal(
    `The backups are in the Docker volume ${volume}, which this machine does not have. Only a bucket or a folder can be restored elsewhere.`,
  );
}
