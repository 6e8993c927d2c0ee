import * as docker from "@pulumi/docker";
import { dockerLabels } from "./containers.ts";
import type { ClusterContext } from "./context.ts";
import { type PerHost, perHost } from "./hosts.ts";

/** Creates the cluster's bridge network on each host. */
export function createNetworks(cluster: ClusterContext): PerHost<docker.Network> {
  const { network: name, stack, subnet } = cluster.plan;
  const args = { name, driver: "bridge", labels: dockerLabels(stack), ...ipamArgs(subnet) };
  return perHost(cluster, (host) => new docker.Network(host.resourceName("network"), args, host.options));
}

/** Spells out the gateway that Docker would choose, because some versions report an omitted one as a difference. */
function ipamArgs(subnet: string | undefined): Partial<docker.NetworkArgs> {
  if (subnet === undefined) return {};
  const [network = ""] = subnet.split("/");
  return { ipamConfigs: [{ subnet, gateway: network.replace(/\d+$/, (last) => `${Number(last) + 1}`) }] };
}
