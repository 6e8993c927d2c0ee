import {
  allHosts,
  arbiterPorts,
  clientHost,
  findHost,
  nameOnHost,
  nodePorts,
  type Service,
  servicePorts,
} from "./addresses.ts";
import { type ClusterPlan, type ContainerPlan, type NodePlan, type PortPlan, scopeOf } from "./clusterPlan.ts";
import type { ClusterSpec, HostSpec, NodeSpec } from "./clusterSpec.ts";
import { internalHostName, paths, proxyHostName } from "./paths.ts";
import { defaultVersion, versionOfNode } from "./postgres/versions.ts";

/** Plans a container, and fills in its Docker name, alias and inter-host ports. Its name defaults to `role`. */
export function planContainer(
  { stack, hosts }: Pick<ClusterSpec, "stack" | "hosts">,
  role: string,
  { ports = [], ...overrides }: Partial<ContainerPlan> & Pick<ContainerPlan, "command">,
): ContainerPlan {
  const name = overrides.name ?? role;
  return {
    name,
    role,
    container: `${stack}-${name}`,
    aliases: [internalHostName(name)],
    ...overrides,
    ports: [...ports, ...interHostPorts(findHost(hosts, overrides.host), overrides.published)],
  };
}

/** The ports through which other hosts reach a container. They are bound to the host's address, never to 0.0.0.0. */
const interHostPorts = (host: HostSpec | undefined, published: ContainerPlan["published"] = {}): PortPlan[] =>
  Object.entries(published).map(([service, external]) => {
    return { key: "internalPorts", internal: servicePorts[service as Service], external, address: host!.address };
  });

/** Plans one container of `role` on each of `hosts`. */
export function planOnEachHost(
  spec: ClusterSpec,
  role: string,
  overrides: (name: string, host: HostSpec) => Parameters<typeof planContainer>[2],
  hosts = spec.hosts,
): ContainerPlan[] {
  return hosts.map((host) => {
    const name = nameOnHost(role, host);
    return planContainer(spec, role, { name, ...(host.name && { host: host.name }), ...overrides(name, host) });
  });
}

/** The address on which a host publishes client ports: its own, unless `publishAddress` is a wildcard. */
export function clientBindAddress({ publishAddress }: Pick<ClusterSpec, "publishAddress">, host: HostSpec): string {
  if (host.role === "client") return "127.0.0.1";
  return clientHost(publishAddress) === publishAddress ? host.address : publishAddress;
}

export function planNode(spec: ClusterSpec, node: NodeSpec): NodePlan {
  const { stack, mode, nodes, internalPorts } = spec;
  const { name, resources, follows, host, directPort, dataFolder } = node;
  const index = nodes.filter((each) => each.host === host && each.postgres === node.postgres).indexOf(node);
  const version = versionOfNode(spec, node);
  const placement = host && { host, published: nodePorts(internalPorts!, index, version) };
  const ports = (directPort ? [directPort] : []).map((external) => ({
    key: `nodes[${nodes.indexOf(node)}].directPort`,
    internal: servicePorts.postgres,
    external,
    address: clientBindAddress(spec, findHost(spec.hosts, host)!),
  }));
  return {
    ...(directPort && { directPort }),
    ...planContainer(spec, "node", { name, command: ["node"], ports, metrics: { port: 8008 }, ...placement }),
    volumeMount: { volume: `${stack}-${name}-data`, path: paths.dataVolume, isRetained: true },
    ...(dataFolder && { dataFolder }),
    scope: mode === "logical" ? (follows ?? name) : scopeOf(stack, version),
    ...(version !== defaultVersion && { postgres: version }),
    resources,
  };
}

/** Plans an arbiter for each host: etcd, which holds Patroni's leader key, and the sentinel. */
export const planArbiters = (spec: ClusterSpec): readonly ContainerPlan[] =>
  planOnEachHost(spec, "arbiter", (name) => ({
    command: ["arbiter"],
    metrics: { port: 2379 },
    volumeMount: { volume: `${spec.stack}-${name}`, path: paths.etcd, isRetained: false },
    ...(spec.internalPorts && { published: arbiterPorts(spec.internalPorts) }),
  }));

/** Plans a proxy for each host: HAProxy, the endpoint for clients. */
export const planProxies = (spec: ClusterSpec, listeners: ClusterPlan["listeners"]): readonly ContainerPlan[] =>
  planOnEachHost(
    spec,
    "proxy",
    (name, host) => ({
      command: ["haproxy", "-W", "-f", `${paths.config}/haproxy.cfg`],
      aliases: [...new Set([internalHostName(name), internalHostName("proxy"), proxyHostName(spec.stack)])],
      ports: listeners.map(({ key, internal, external }) => ({
        key,
        internal,
        external,
        address: clientBindAddress(spec, host),
      })),
      reload: { USR2: ["haproxy.cfg"] },
      metrics: { port: haproxyMetricsPort, open: true },
    }),
    allHosts(spec),
  );

/** The port of HAProxy's Prometheus metrics. */
export const haproxyMetricsPort = 8405;
