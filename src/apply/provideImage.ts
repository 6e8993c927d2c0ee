import { text } from "node:stream/consumers";
import type Docker from "dockerode";
import { UserError } from "../core/userError.ts";
import { buildImage, type ImageBuild } from "../place/buildImage.ts";
import { whySilent } from "../place/cluster.ts";
import { engineAt } from "../place/engineAt.ts";
import { imageId } from "../place/images.ts";
import { checkEngine } from "../place/supportedEngine.ts";
import { required, say } from "./environment.ts";

/** The Engine of the machine where `up` runs, if it has one: its own network and cache are better than a database host's. */
const local = "unix:///var/run/docker.sock";

/**
 * Gives the Engine of a host the cluster's image: a copy of the one that another host or this machine has, where it is built
 * if nobody has it. Prints its name.
 */
export async function provideImage(): Promise<void> {
  const image: ImageBuild = JSON.parse(required("IMAGE"));
  const here = engineAt();
  const others = required("OTHERS").split(" ").filter(Boolean);
  const silence = await whySilent(here);
  if (silence) say(`this host does not answer, and keeps the image that it has: ${silence}`);
  else await bringImage(here, image, others, say);
  process.stdout.write(image.name);
}

/** `others`: Engines of the cluster's hosts, as in DOCKER_HOST. */
export async function bringImage(
  here: Docker,
  image: ImageBuild,
  others: readonly string[],
  tell: (line: string) => void,
): Promise<void> {
  const { name } = image;
  if (await imageId(here, name)) return;
  const { architecture } = await checkEngine(here);
  const source = (await findSource(name, others, architecture)) ?? (await suitable(local, architecture)) ?? here;
  if ((await imageId(source, name)) === undefined) await buildImage(source, image, tell);
  if (await imageId(here, name)) return;
  tell("copies the image");
  const answer = await here.loadImage(await source.getImage(name).get());
  // An Engine that can't load it, as with a full disk, says so only within its answer.
  const said = await text(answer);
  if ((await imageId(here, name)) === undefined) {
    throw new UserError(`The image ${name} could not be copied to this host: ${said.trim().split("\n").at(-1)}`);
  }
}

async function findSource(name: string, others: readonly string[], architecture: string): Promise<Docker | undefined> {
  for (const other of [local, ...others]) {
    const engine = await suitable(other, architecture);
    if (engine && (await imageId(engine, name)) !== undefined) return engine;
  }
  return undefined;
}

/** Undefined for an Engine that is away, unsupported, or on another kind of processor, as an arm64 laptop is for amd64 servers. */
async function suitable(address: string, architecture: string): Promise<Docker | undefined> {
  const engine = engineAt(address);
  return checkEngine(engine).then(
    (found) => (found.architecture === architecture ? engine : undefined),
    () => undefined,
  );
}
