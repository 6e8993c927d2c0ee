import type Docker from "dockerode";
import { UserError } from "../core/userError.ts";
import { buildImage, type ImageBuild } from "../place/buildImage.ts";
import { whySilent } from "../place/cluster.ts";
import { engineAt } from "../place/engineAt.ts";
import { imageId } from "../place/images.ts";
import { required, say } from "./environment.ts";

/** The Engine of the machine where `up` runs, if it has one: its own network and cache are better than a database host's. */
const local = "unix:///var/run/docker.sock";

/**
 * Gives the Engine of a host the cluster's image: a copy of the one that another host or this machine has, where it is built
 * if nobody has it. Prints its id there.
 */
export async function provideImage(): Promise<void> {
  const image: ImageBuild = JSON.parse(required("IMAGE"));
  const here = engineAt();
  const others = required("OTHERS").split(" ").filter(Boolean);
  const silence = await whySilent(here);
  if (silence) {
    const other = await findSource(image.name, others);
    if (other === undefined) throw new UserError(`Nobody who answers has the image ${image.name}: ${silence}`);
    say(`this host does not answer, and keeps the image that it has: ${silence}`);
    process.stdout.write((await imageId(other, image.name))!);
    return;
  }
  await bringImage(here, image, others, say);
  const id = await imageId(here, image.name);
  if (id === undefined) throw new Error(`the Engine has not got the image ${image.name}`);
  process.stdout.write(id);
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
  const source = (await findSource(name, others)) ?? (await answers(local)) ?? here;
  if ((await imageId(source, name)) === undefined) await buildImage(source, image, tell);
  if (await imageId(here, name)) return;
  tell("copies the image");
  const answer = await here.loadImage(await source.getImage(name).get());
  await new Promise<void>((resolve, reject) => answer.on("error", reject).on("end", resolve).resume());
}

async function findSource(name: string, others: readonly string[]): Promise<Docker | undefined> {
  for (const other of [local, ...others]) {
    const engine = await answers(other);
    if (engine && (await imageId(engine, name)) !== undefined) return engine;
  }
  return undefined;
}

/** One that is away has no image to give. */
async function answers(address: string): Promise<Docker | undefined> {
  const engine = engineAt(address);
  return engine.ping().then(
    () => engine,
    () => undefined,
  );
}
