import type * as command from "@pulumi/command";
import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import type Docker from "dockerode";
import { buildImage, type ImageBuild, imageNamePrefix, imageOf } from "../src/docker/buildImage.ts";
import { engineAt } from "../src/docker/engine.ts";
import { findImageToKeep, imageId } from "../src/docker/images.ts";
import type { ContainerPlan } from "../src/model/clusterPlan.ts";
import type { ClusterSpec } from "../src/model/clusterSpec.ts";
import { otherVersionOf, versionOf } from "../src/model/postgres/versions.ts";
import { imageVersionOf, sufficesForPooler } from "../src/plan/containerShapes.ts";
import { renewPool } from "../src/pulumi/programVariables.ts";
import type { ClusterContext, Host } from "./context.ts";
import { runHook } from "./hook.ts";
import { type PerHost, unreachableFlag } from "./hosts.ts";
import { abort } from "./runtime.ts";

/** The images on one host. Their names are the same on every host. */
export interface Images {
  readonly main: pulumi.Output<string>;
  /** During a major upgrade: the image with the other PostgreSQL version. */
  readonly otherVersion: pulumi.Output<string> | undefined;
  /** With `hosts`: the hooks that copy the images here. Containers wait for them through the hook for config files. */
  readonly copyHooks: readonly command.local.Command[];
}

/** Builds the image that all containers run. With `hosts`, copies one build to each: a rebuild could get other packages. */
export function createImages(cluster: ClusterContext): PerHost<Images> {
  const { spec } = cluster;
  const other = otherVersionOf(spec);
  const versions = [spec, ...(other ? [{ ...spec, postgres: other }] : [])];
  const images = new Map<Host, Images>();
  for (const host of cluster.hosts) {
    const resourceName = (version: ClusterSpec) =>
      host.resourceName(version.postgres === spec.postgres ? "image" : `image-${versionOf(version)}`);
    const copy = (version: ClusterSpec) => copyImage(cluster, resourceName(version), imageOf(version), host, images);
    const copyHooks = host.docker ? versions.map(copy) : [];
    const [main, otherVersion] = versions.map((version) =>
      host.docker ? pulumi.output(imageOf(version).name) : localImage(cluster, resourceName(version), imageOf(version)),
    );
    images.set(host, { main: main!, otherVersion, copyHooks });
  }
  return images;
}

/** The provider only looks the image up. With its `build` argument, it would rebuild when an upgrade turns `image-18` into `image`. */
function localImage({ dockerHost, childOptions }: ClusterContext, resource: string, image: ImageBuild) {
  const build = () => dockerHost.apply((address) => buildIfMissing(engineAt(address), image).catch(abort));
  const name = pulumi.runtime.isDryRun() ? image.name : build();
  return new docker.RemoteImage(resource, { name, keepLocally: true }, childOptions).name;
}

/** Shows each build step as Pulumi's progress. Returns the image's name. */
async function buildIfMissing(engine: Docker, image: ImageBuild): Promise<string> {
  const say = (line: string) => void pulumi.log.info(line, undefined, undefined, true);
  if ((await imageId(engine, image.name)) === undefined) await buildImage(engine, image, say);
  return image.name;
}

/** `sources`: the hosts from which the image can be copied. The hook waits for the first of them. */
function copyImage(cluster: ClusterContext, resource: string, image: ImageBuild, host: Host, sources: PerHost<Images>) {
  const environment = {
    IMAGE: JSON.stringify(image),
    FOUND: cluster.driftSummary,
    AWAY: unreachableFlag(host),
    OTHERS: [...sources.keys()]
      .filter(({ role }) => !role)
      .map((source) => source.docker)
      .join(" "),
    ...host.environment,
  };
  const dependsOn = [...sources.values()].slice(0, 1).flatMap(({ copyHooks }) => copyHooks);
  return runHook(resource, { task: "provide-image", environment }, { ...cluster.childOptions, dependsOn });
}

export function chooseImage(spec: ClusterSpec, planned: ContainerPlan, host: Host, { main, otherVersion }: Images) {
  if (planned.staysConnected) return keepCurrentImage(spec, planned, host, main);
  return imageVersionOf(spec, planned) === versionOf(spec) ? main : otherVersion!;
}

/** For the pooler: newer packages alone do not justify disconnecting its clients. */
function keepCurrentImage(spec: ClusterSpec, { container }: ContainerPlan, host: Host, newest: pulumi.Output<string>) {
  if (process.env[renewPool]) return newest;
  // On an unreachable host, nothing can be replaced anyway.
  const onError = host.name ? () => undefined : abort;
  const current = host.dockerHost.apply((address) =>
    findImageToKeep(container, imageNamePrefix(), address).catch(onError),
  );
  return current.apply((image) => pulumi.output(image && sufficesForPooler(spec, image) ? image : newest));
}
