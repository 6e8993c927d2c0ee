import type * as command from "@pulumi/command";
import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { withDockerHost } from "../src/docker/engine.ts";
import type { ContainerPlan } from "../src/model/clusterPlan.ts";
import { containerArgs, portsLabel } from "./containers.ts";
import type { ClusterContext } from "./context.ts";
import { hostOfContainer, type PerHost } from "./hosts.ts";
import { chooseImage, type Images } from "./image.ts";
import { abort } from "./runtime.ts";
import type { Volumes } from "./volumes.ts";

/** The resources that must exist before a container starts. */
export interface Infrastructure {
  readonly networks: PerHost<docker.Network>;
  readonly volumes: Volumes;
  readonly images: PerHost<Images>;
  readonly files: PerHost<command.local.Command>;
}

export function createContainer(
  cluster: ClusterContext,
  { networks, volumes, images, files }: Infrastructure,
  planned: ContainerPlan,
  after: pulumi.Input<pulumi.Resource[]> = [],
): docker.Container {
  const host = hostOfContainer(cluster, planned);
  const inputs = {
    plan: cluster.plan,
    image: chooseImage(cluster.spec, planned, host, images.get(host)!),
    network: networks.get(host)!.name,
    volumes: { config: volumes.config.get(host)!, alive: volumes.alive.get(host)!, own: volumes.data },
  };
  const dependsOn = pulumi
    .output(after)
    .apply((resources) =>
      onItsTurn(cluster, planned, [...files.values(), ...resources]).apply(() => [files.get(host)!, ...resources]),
    );
  const container = new docker.Container(`${cluster.prefix}${planned.name}`, containerArgs(inputs, planned), {
    ...host.options,
    deleteBeforeReplace: true,
    // An Engine adds its own defaults (daemon.json), for which every `up` would replace the container.
    ignoreChanges: ["logOpts", "ulimits", ...(portsLabel(planned).length > 0 ? ["ports"] : [])],
    dependsOn,
  });
  pulumi.all([cluster.rollout, container.urn]).apply(([rollout]) => rollout?.markDeployed(planned.name));
  return container;
}

/** Resolves when the container may be replaced. Its dependencies in Pulumi's state do not include what it has waited for. */
function onItsTurn(
  { rollout, dockerHost }: ClusterContext,
  planned: ContainerPlan,
  after: readonly pulumi.Resource[],
): pulumi.Output<unknown> {
  if (pulumi.runtime.isDryRun()) return pulumi.output(undefined);
  // A URN is known once Pulumi has created, replaced or skipped its resource.
  const deployed = pulumi.all(after.map(({ urn }) => urn));
  const turn = pulumi
    .all([rollout, dockerHost, deployed])
    .apply(([current, address]) => withDockerHost(address, async () => current?.awaitTurn(planned)).catch(abort));
  return pulumi.output(new Promise((resolve) => turn.apply(resolve)));
}
