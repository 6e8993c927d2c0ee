import { buildImage, imageOf } from "../../src/place/buildImage.ts";
import { engineAt } from "../../src/place/engineAt.ts";
import { ThrowAwayContainer } from "../../src/place/throwAway.ts";
import { provideDebian } from "./newerDebian.ts";

/** A container of the cluster's image, without a cluster. Without a network, etcd could not resolve `localhost`. */
export async function startImage(postgres = 17): Promise<ThrowAwayContainer> {
  await provideDebian(postgres);
  const image = imageOf({ stack: "catalogue", postgres });
  await buildImage(engineAt(), image, () => {});
  return ThrowAwayContainer.start({ stack: "catalogue", purpose: "test", image: image.name, network: "bridge" });
}
