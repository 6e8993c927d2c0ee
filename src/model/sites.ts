import { findHost } from "./addresses.ts";
import type { HostSpec } from "./clusterSpec.ts";

// With two sites, a cluster is still one scope, whose nodes all stream from one primary. But each site has its own etcd, and so
// its own Patroni members and dynamic configuration.

interface Placed {
  readonly name: string;
  readonly host?: string;
}
type Hosts = { readonly hosts: readonly HostSpec[] };

/** The names of the sites, in declared order. Empty if no host has a `site`. */
export const sitesOf = ({ hosts }: Hosts): string[] => [...new Set(hosts.flatMap(({ site = [] }) => site))];

export const hasTwoSites = (spec: Hosts): boolean => sitesOf(spec).length > 1;

/** The site of a node or another container. */
export const siteOf = ({ hosts }: Hosts, { host }: Pick<Placed, "host">): string | undefined =>
  findHost(hosts, host)?.site;

/** Those of `all` that are on the same site as `one`. */
export const onSameSite = <T extends Placed>(spec: Hosts, one: Pick<Placed, "host">, all: readonly T[]): T[] =>
  all.filter((each) => siteOf(spec, each) === siteOf(spec, one));

/** Groups names of containers by site. Without two sites there is one group, which also has the names that are not declared. */
export function groupBySite(
  plan: Hosts & { readonly containers: readonly Placed[] },
  names: readonly string[],
): (readonly string[])[] {
  if (!hasTwoSites(plan)) return [names];
  return [
    ...Map.groupBy(names, (name) => siteOf(plan, plan.containers.find((each) => each.name === name) ?? {})).values(),
  ];
}
