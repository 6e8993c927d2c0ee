import { clientHost, describeAllowedHosts, type Hosts, maxNodesPerHost, withHostKey } from "../../model/addresses.ts";
import { type HostSpec, type NodeSpec, nodesWithClusterVersion } from "../../model/clusterSpec.ts";
import type { Section } from "../../model/keys/section.ts";
import { sitesOf } from "../../model/sites.ts";
import type { keys } from "./keys.ts";

/** Reads `hosts`. Without that key, returns one unnamed host for the current Docker Engine. */
export function readHosts(root: Section<typeof keys>, publishAddress: string): Hosts {
  if (root.get("hosts") === undefined) return { hosts: [{ address: clientHost(publishAddress) }] };
  const sections = root.sections(
    "hosts",
    "a list of hosts, each { name: a, address: 10.0.0.11, docker: ssh://root@10.0.0.11 }",
  );
  const hasSites = sections.some((section) => section.get("site") !== undefined);
  const all = sections.map((section): HostSpec => {
    for (const key of ["name", "address", "docker"] as const) {
      const first = sections.find((each) => each.get(key) === section.get(key));
      if (first === section || section.get(key) === undefined) continue;
      section.refuse(key, `is the same as ${first!.at(key)}`, "a value that no other host has");
    }
    const [docker, hostKey] = [section.required("docker", ""), section.read("hostKey")];
    if (hostKey && docker.startsWith("tcp://")) section.refuse("hostKey", "is set without ssh", "no value");
    return {
      name: section.required("name", ""),
      address: section.required("address", ""),
      docker: withHostKey(docker, hostKey),
      ...(hasSites && { site: section.required("site", "") }),
      ...(section.read("role") === "client" && { role: "client" }),
    };
  });
  const { hosts = [], clientHosts } = Object.groupBy(all, ({ role }) => (role ? "clientHosts" : "hosts"));
  for (const [index, { site }] of all.entries()) {
    if (!site || sitesOf({ hosts }).includes(site)) continue;
    sections[index]!.refuse("site", "has no database host", sitesOf({ hosts }).join(", "));
  }
  if (clientHosts && hosts.length < (hasSites ? 1 : 2)) {
    const allowed = "three or more; or one, if it and the client hosts have the same `site`";
    root.refuse("hosts", "has too few database hosts", allowed);
  } else if (hasSites) refuseInvalidSites(root, hosts);
  else if (hosts.length === 1) {
    root.refuse("hosts", "has only one", "three or more", "remove `hosts`, and set DOCKER_HOST");
  } else if (hosts.length === 2) {
    root.refuse(
      "hosts",
      "has only two: in a network partition, neither would have a majority",
      "three or more",
      "replace a lost host in the same edit, or add a small third host without a node; or give each host a `site` of its own",
    );
  }
  return { hosts, ...(clientHosts && { clientHosts }) };
}

function refuseInvalidSites(root: Section<typeof keys>, hosts: readonly HostSpec[]): void {
  const sites = sitesOf({ hosts }).filter(Boolean);
  if (sites.length > 2) root.refuse("hosts", `has ${sites.length} sites`, "one or two sites");
  for (const site of sites.filter((name) => hosts.filter((host) => host.site === name).length === 2))
    root.refuse(
      "hosts",
      `has two on site ${site}: in a network partition, neither would have a majority`,
      "one host on a site, or three and more",
    );
}

/** Reads a node's `host`, which must be one of `hosts`. */
export function readHost(section: Section<typeof keys.nodes.keys>, hosts: readonly HostSpec[]): Pick<NodeSpec, "host"> {
  const host = section.get("host");
  if (hosts.some(({ name }) => name === host)) return typeof host === "string" ? { host } : {};
  section.refuse(
    "host",
    host === undefined ? "is missing" : "is not among the database `hosts`",
    describeAllowedHosts(hosts),
  );
  return {};
}

/** Records a fault for each host that has more nodes than `internalPorts` has ports for. */
export function refuseTooManyNodesPerHost(root: Section<typeof keys>, nodes: readonly NodeSpec[]): void {
  for (const [host, hostNodes] of Map.groupBy(nodes, (node) => node.host)) {
    if (host === undefined || hostNodes.length <= maxNodesPerHost) continue;
    root.refuse("nodes", `has ${hostNodes.length} nodes on host ${host}`, `up to ${maxNodesPerHost} nodes on a host`);
  }
}

/** Two odd or two even versions on one host would get the same ports: see `nodePorts`. */
export function refuseSkippedVersion(root: Section<typeof keys>, nodes: readonly NodeSpec[], version: number): void {
  const hosts = nodesWithClusterVersion(nodes).map(({ host }) => host);
  const other = nodes.find(({ host, postgres }) => host && postgres && hosts.includes(host))?.postgres;
  if (other === undefined || (other - version) % 2 !== 0) return;
  root.refuse(
    "nodes",
    `would run PostgreSQL ${version} and ${other} on the same host and the same ports`,
    "with `hosts`, an upgrade by one major version at a time",
    `upgrade to ${Math.min(version, other) + 1} first`,
  );
}
