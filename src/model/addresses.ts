import type { ClusterSpec, HostSpec } from "./clusterSpec.ts";
import { internalHostName } from "./paths.ts";

/**
 * The services that containers offer each other, with their ports inside the container. `role` is the health check that
 * tells the proxy a node's role, `archive` is pgBackRest, and `peers` is etcd's peer port.
 */
export const servicePorts = {
  postgres: 5432,
  patroni: 8008,
  role: 8009,
  archive: 8432,
  etcd: 2379,
  peers: 2380,
} as const;
export type Service = keyof typeof servicePorts;

export type Hosts = Pick<ClusterSpec, "hosts" | "clientHosts">;

/** The database hosts, followed by the client hosts. */
export const allHosts = ({ hosts, clientHosts = [] }: Hosts): readonly HostSpec[] => [...hosts, ...clientHosts];

/** In a spec, a host's ssh key is the fragment of its Engine's address, so that each process that has the address can verify the host. */
export const withHostKey = (url: string, hostKey: string | undefined): string =>
  hostKey && url.startsWith("ssh://") ? `${url}#${hostKey.trim().split(" ", 2).join(":")}` : url;

export function splitHostKey(address: string): { readonly url: string; readonly hostKey?: string } {
  const [, url, type, key] = /^(ssh:.*)#([\w@.-]+):([\w+/=]+)$/.exec(address) ?? [];
  return url ? { url, hostKey: `${type} ${key}` } : { url: address };
}

/** Finds a host by name. Undefined if no such host is declared. */
export const findHost = (hosts: readonly HostSpec[], host: string | undefined): HostSpec | undefined =>
  hosts.find(({ name }) => name === host);

/** The name of something that exists once per host: `proxy-a` on host a, or just `proxy` on a single host. */
export const nameOnHost = (baseName: string, { name }: Pick<HostSpec, "name">): string =>
  name ? `${baseName}-${name}` : baseName;

/** Whether the cluster declares `hosts`. Its containers then reach each other only through published ports. */
export const isMultiHost = ({ hosts }: { readonly hosts: readonly HostSpec[] }): boolean =>
  hosts.length > 1 || hosts[0]?.site !== undefined;

/** The address at which a client on the Docker host reaches a published port: a wildcard address becomes loopback. */
export function clientHost(publishAddress: string): string {
  if (publishAddress === "0.0.0.0") return "127.0.0.1";
  return publishAddress === "::" ? "::1" : publishAddress;
}

/** `publishAddress` before and after an edit. With `hosts`, its default is the first host's address, and an edit of that is no edit of the key. */
export function publishAddressesOf(old: ClusterSpec, spec: ClusterSpec): [string, string] {
  const isDefault = (each: ClusterSpec) => isMultiHost(each) && each.publishAddress !== "0.0.0.0";
  return [(isDefault(old) && isDefault(spec) ? spec : old).publishAddress, spec.publishAddress];
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

/**
 * The address at which other containers reach a container's service. On a single host, this is its name in the Docker
 * network. On several hosts, it is a port published on its host, which needs neither a second cluster manager nor DNS.
 */
export function serviceAddress(
  hosts: readonly HostSpec[],
  { name, host, published }: { readonly name: string; readonly host?: string; readonly published?: PublishedPorts },
  service: Service,
): Address {
  if (!isMultiHost({ hosts })) return { host: internalHostName(name), port: servicePorts[service] };
  const port = published?.[service];
  if (port === undefined) throw new Error(`${name} publishes no port for ${service}`);
  return { host: findHost(hosts, host)!.address, port };
}

export const hostAndPort = ({ host, port }: Address): string => `${host}:${port}`;

/** The host ports through which other hosts reach a container, by service. */
export type PublishedPorts = Readonly<Partial<Record<Service, number>>>;

/** The number of nodes that fit into the 20 ports of `internalPorts`, at four ports each. */
export const maxNodesPerHost = 4;

/** The host ports of an arbiter. Here and below, `first` is the stack's `internalPorts`. */
export const arbiterPorts = (first: number): PublishedPorts => ({ etcd: first, peers: first + 1 });
/** The host port of a backup container. `index` is 0, or 1 for the second one that exists during a major upgrade. */
export const backupPorts = (first: number, index: number): PublishedPorts => ({ archive: first + 2 + index });

/**
 * The host ports of a node. `index` is its position among the nodes of its host with the same PostgreSQL version. Odd
 * and even versions allocate from opposite ends of the range, so a node keeps its ports while an upgrade adds and
 * removes nodes.
 */
export function nodePorts(first: number, index: number, version: number): PublishedPorts {
  const base = first + 4 + 4 * (version % 2 === 1 ? index : maxNodesPerHost - 1 - index);
  return { postgres: base, patroni: base + 1, role: base + 2, archive: base + 3 };
}

/** The `allowed` text of a validation error for a key that names a host. */
export const describeAllowedHosts = (hosts: readonly HostSpec[]): string =>
  hosts.flatMap(({ name = [] }) => name).join(", ") || "no value, because `hosts` is not set";
