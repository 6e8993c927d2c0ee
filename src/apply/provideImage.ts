import type { ImageBuild } from "../docker/buildImage.ts";
import { findPingError } from "../docker/clusterContainers.ts";
import { distributeImage } from "../docker/distributeImage.ts";
import { engineAt } from "../docker/engine.ts";
import { requireEnv } from "../util/environment.ts";
import { writeStdout } from "../util/output.ts";
import { say } from "../util/progress.ts";

/** Copies the image to this host from another host or from the local machine, which builds it if no host has it. Prints its name. */
export async function provideImage(): Promise<void> {
  const image: ImageBuild = JSON.parse(requireEnv("IMAGE"));
  const engine = engineAt();
  const sourceHosts = requireEnv("OTHERS").split(" ").filter(Boolean);
  const unreachable = await findPingError(engine);
  if (unreachable) say(`this host is skipped and keeps its current image: ${unreachable}`);
  else await distributeImage(engine, image, sourceHosts, say);
  writeStdout(image.name);
}
