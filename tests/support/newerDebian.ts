import { join } from "node:path";
import Docker from "dockerode";
import { baseImageVariable, buildImage } from "../../src/docker/buildImage.ts";
import { defaultVersion } from "../../src/model/postgres/versions.ts";

/** The PostgreSQL version that the next Debian packages. */
const packaged = 18;

/**
 * Makes a version available where PostgreSQL's own repository is out of reach: this process's images then begin with a Debian that has
 * it. With TEST_PGDG, they are built as for users.
 */
export async function provideDebian(version: number): Promise<void> {
  if (version === defaultVersion || process.env.TEST_PGDG) return;
  process.env[`${baseImageVariable}_${version}`] = await newerDebian(version);
}

/** Returns the name of the image. */
export async function newerDebian(version = packaged): Promise<string> {
  const engine = new Docker();
  const name = `postgres-cluster-newer-debian${version > packaged ? `-${version}` : ""}`;
  const buildArgs = { EXPERIMENTAL: version > packaged ? `${version}` : "" };
  const build = { context: join(import.meta.dirname, "newerDebian"), buildArgs };
  await buildImage(engine, { name, build }, () => {});
  return name;
}
