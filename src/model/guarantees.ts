import { parse } from "yaml";
import { allHosts, type Hosts } from "./addresses.ts";
import type { Declared } from "./change.ts";
import type { ClusterPlan } from "./clusterPlan.ts";
import type { ClusterSpec } from "./clusterSpec.ts";
import { hasTwoSites } from "./sites.ts";

/**
 * The PostgreSQL parameters that the plan sets on a node. In rising precedence: the scope's dynamic configuration, the
 * config file of all nodes, and the node's own file.
 */
export function parametersOf({ scopes, files }: ClusterPlan, node: string): Record<string, string> {
  const texts = [
    scopes.find(({ nodes }) => nodes.includes(node))!.settings,
    files["patroni.yml"],
    files[`${node}/node.yml`],
  ];
  return Object.assign({}, ...texts.map((text) => parse(text ?? "")?.postgresql?.parameters));
}

/**
 * The number of nodes whose loss an acknowledged commit survives, for comparing two specs. `preferred` durability
 * counts half a node less, because commits then continue without a standby.
 */
export function toleratedNodeLosses({ mode, synchronous }: ClusterSpec): number {
  if (mode !== "quorum" || !synchronous) return 0;
  return synchronous.number - (synchronous.dataDurability === "preferred" ? 0.5 : 0);
}

/** Describes which failures an acknowledged commit survives. */
export const describeDurability = (spec: ClusterSpec): string =>
  describeNodeLoss(spec) +
  (hasTwoSites(spec) ? "; losing the primary site loses the commits that the other site has not received" : "");

function describeNodeLoss({ mode, nodes, synchronous }: ClusterSpec): string {
  if (mode === "logical") return "commits are stored on the publisher; subscribers have only the published data";
  if (nodes.length === 1) return "commits are stored on one node only";
  if (!synchronous) return "losing the primary may lose its last commits";
  const { number, dataDurability } = synchronous;
  const survives = `commits survive the loss of any ${number === 1 ? "1 node" : `${number} nodes`}`;
  return dataDurability === "required"
    ? `${survives}; while no standby is available, writes wait`
    : `${survives}; while no standby is available, writes continue on the primary alone`;
}

/** Describes from where clients can connect, and with which TLS version. */
export function describeAccess({ spec: { publishAddress, nodes, allow }, plan }: Declared): string {
  const remote = allow ? `${allow.join(", ")} and the cluster's hosts` : `any network that reaches ${publishAddress}`;
  const from = isLoopback(publishAddress) ? "this machine only" : remote;
  return `clients connect from ${from}, with ${parametersOf(plan, nodes[0]!.name).ssl_min_protocol_version} or newer`;
}

export const isLoopback = (address: string) => address.startsWith("127.") || address === "::1";

/** The networks of `allow`, and the hosts' own addresses. A host's loopback clients arrive from the gateway of the Docker network. */
export const allowedNetworks = ({ allow = [], ...hosts }: Pick<ClusterSpec, "allow"> & Hosts): string[] => [
  ...new Set([...allow, ...allHosts(hosts).flatMap(({ address }) => (isLoopback(address) ? [] : `${address}/32`))]),
];
