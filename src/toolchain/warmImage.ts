import { join } from "node:path";
import { loadSpecFromFile } from "../core/read/fromFile.ts";
import { UserError } from "../core/userError.ts";
import { allBuildArgsOf, buildImage } from "../place/buildImage.ts";
import { engineAt } from "../place/engineAt.ts";
import { checkHosts } from "../place/supportedEngine.ts";
import { packageDir } from "./project.ts";
import type { Progress } from "./run.ts";

const name = `postgres-cluster:in-advance-${process.pid}`;

/** Builds the cluster's image while there is no Pulumi yet, whose build then finds each step in the Engine's cache. */
export async function warmImage(project: string, stack: string | undefined, progress: Progress): Promise<void> {
  const spec = stack === undefined ? undefined : await loadSpecFromFile(project, stack);
  await checkHosts(spec?.hosts ?? []);
  const buildArgs = allBuildArgsOf(spec ?? {});
  const build = { context: join(packageDir, "src", "image"), buildArgs };
  const docker = engineAt();
  await progress.step("Building the cluster's image", (update, signal) =>
    buildImage(docker, { name, build }, update, signal).catch((error: Error) => {
      throw new UserError(error.message);
    }),
  );
  await docker.getImage(name).remove(); // the cache stays
}
