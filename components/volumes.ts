import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { provideDataVolume } from "../src/cluster/nodes/dataFolder.ts";
import { findPingError } from "../src/docker/clusterContainers.ts";
import { engineAt } from "../src/docker/engine.ts";
import { backupSecretsVolume, type NodePlan, stateVolume } from "../src/model/clusterPlan.ts";
import { dockerLabels } from "./containers.ts";
import type { ClusterContext, Host } from "./context.ts";
import { hostOfContainer, type PerHost, perHost } from "./hosts.ts";
import type { Images } from "./image.ts";
import { abort } from "./runtime.ts";

export interface Volumes {
  /** The rendered config files. */
  readonly config: PerHost<docker.Volume>;
  /** Shared by nodes and arbiter, so that the sentinel notices at once when a node dies. */
  readonly alive: PerHost<docker.Volume>;
  /** The backups' secrets, and the copy of Pulumi's state. A client host has neither. */
  readonly secrets: PerHost<readonly docker.Volume[]>;
  /** By container name. Several containers may share one volume. */
  readonly data: Readonly<Record<string, docker.Volume>>;
}

/** A retained volume outlives the stack: `destroy` only drops it from the state, and a later `up` adopts it by name. */
const retained = { retainOnDelete: true, ignoreChanges: ["name", "labels", "driver", "driverOpts"] };

export function createVolumes(cluster: ClusterContext, images: PerHost<Images>): Volumes {
  const { plan, prefix } = cluster;
  const create = (host: Host, resource: string, name: pulumi.Input<string>, options = {}) =>
    new docker.Volume(resource, { name, labels: dockerLabels(plan.stack) }, { ...host.options, ...options });
  const config = perHost(cluster, (host) => create(host, host.resourceName("config"), plan.configVolume));
  const alive = perHost(cluster, (host) => create(host, host.resourceName("alive"), plan.aliveVolume));
  const secrets = perHost(cluster, (host) =>
    host.role === "client"
      ? []
      : [
          create(host, host.resourceName("backup-secrets"), backupSecretsVolume(plan.stack)),
          create(host, host.resourceName("state"), stateVolume(plan.stack)),
        ],
  );
  const byResource: Record<string, docker.Volume> = {};
  const data = plan.containers.flatMap((container) => {
    const { name, volumeMount } = container;
    if (volumeMount === undefined) return [];
    const resource = `${prefix}${volumeMount.resource ?? `${name}-data`}`;
    const host = hostOfContainer(cluster, container);
    const node = plan.nodes.find((each) => each.name === name);
    const volume = node?.dataFolder ? bindToFolder(cluster, node, host, images.get(host)!) : volumeMount.volume;
    byResource[resource] ??= create(host, resource, volume, volumeMount.isRetained ? retained : {});
    return [[name, byResource[resource]] as const];
  });
  return { config, alive, secrets, data: Object.fromEntries(data) };
}

/** Creates the volume of a node with `storage.folder`, which needs a container to create its subfolder. Pulumi adopts it by name. */
function bindToFolder(
  { plan: { stack }, driftSummary }: ClusterContext,
  node: NodePlan,
  host: Host,
  { main, copyHooks }: Images,
): pulumi.Input<string> {
  if (pulumi.runtime.isDryRun()) return node.volumeMount.volume;
  const afterPreflightAndImage = pulumi.all([driftSummary, ...copyHooks.map(({ stdout }) => stdout)]);
  return pulumi.all([host.dockerHost, main, afterPreflightAndImage]).apply(async ([address, image]) => {
    const engine = engineAt(address);
    // An unreachable host must not block the update of the others.
    if ((await findPingError(engine)) === undefined)
      await provideDataVolume({ engine, stack, image }, node).catch(abort);
    return node.volumeMount.volume;
  });
}
