import { join } from "node:path";
import { buildImage } from "../../src/docker/buildImage.ts";
import { engineAt } from "../../src/docker/engine.ts";
import { JobContainer } from "../../src/docker/job.ts";

const image = "postgres-cluster-browser";

/** Loads a page of this machine in Debian's Chromium, and returns its DOM as the browser serializes it. */
export async function loadInBrowser(stack: string, url: string): Promise<string> {
  await buildImage(engineAt(), { name: image, build: { context: join(import.meta.dirname, "browser") } }, () => {});
  await using job = await JobContainer.start({ stack, purpose: "browser", image, network: "host" });
  return await job.container.run(["chromium-headless-shell", "--no-sandbox", "--no-proxy-server", "--dump-dom", url]);
}
