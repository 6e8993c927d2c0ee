import { join } from "node:path";
import Docker from "dockerode";
import { formerVersion } from "../../../src/core/postgres/versions.ts";
import { baseImage, buildImage } from "../../../src/place/buildImage.ts";
import { imageId } from "../../../src/place/images.ts";

/** That of the next Debian. */
const packaged = 18;

/** Has the images that this process makes for this version from now on begin with a Debian that has it. */
export async function provideDebian(version: number): Promise<void> {
  if (version === formerVersion) return;
  const engine = new Docker();
  const name = `postgres-cluster-newer-debian${version > packaged ? `-${version}` : ""}`;
  const buildArgs = { EXPERIMENTAL: version > packaged ? `${version}` : "" };
  const build = { context: join(import.meta.dirname, "newerDebian"), buildArgs };
  if ((await imageId(engine, name)) === undefined) await buildImage(engine, { name, build }, () => {});
  process.env[`${baseImage}_${version}`] = name;
}
