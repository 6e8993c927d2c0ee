import type * as command from "@pulumi/command";
import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import type { ContainerPlan } from "../src/model/clusterPlan.ts";
import { containerArgs, portsLabel } from "./containers.ts";
import type { ClusterContext } from "./context.ts";
import { hostOfContainer, type PerHost } from "./hosts.ts";
import { chooseImage, type Images } from "./image.ts";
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
  return new docker.Container(`${cluster.prefix}${planned.name}`, containerArgs(inputs, planned), {
    ...host.options,
    deleteBeforeReplace: true,
    // An Engine adds its own defaults (daemon.json), for which every `up` would replace the container.
    ignoreChanges: ["logOpts", "ulimits", ...(portsLabel(planned).length > 0 ? ["ports"] : [])],
    dependsOn: pulumi.output(after).apply((resources) => [files.get(host)!, ...resources]),
  });
}
