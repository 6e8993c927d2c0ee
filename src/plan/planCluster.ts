import { renderEtcd, renderEtcdMember } from "../cluster/config/etcd.ts";
import { allowingOnly, renderHaproxy } from "../cluster/config/haproxy.ts";
import { renderMembers, renderNode, renderPatroni } from "../cluster/config/patroni.ts";
import { allHosts, findHost, isMultiHost, serviceAddress } from "../model/addresses.ts";
import {
  type ClusterPlan,
  type ContainerPlan,
  containerPlanOf,
  isClientScope,
  type Listener,
  type NodePlan,
  scopeOf,
} from "../model/clusterPlan.ts";
import { type ClusterSpec, type NodeSpec, nodesWithClusterVersion, stableNameOf } from "../model/clusterSpec.ts";
import { planArbiters, planNode, planProxies } from "../model/containers.ts";
import type { AddressResolver } from "../model/feature.ts";
import { allowedNetworks } from "../model/guarantees.ts";
import { findParameter, versionOf, versionOfNode } from "../model/postgres/versions.ts";
import { hasTwoSites, onSameSite, siteOf } from "../model/sites.ts";
import { features } from "./features.ts";
import { renderSettings } from "./settings.ts";

/** Derives containers, ports, settings and config files from a spec. Pure: equal specs give byte-identical plans. */
export function planCluster(spec: ClusterSpec): ClusterPlan {
  const { stack, database, hosts } = spec;
  const nodes = spec.nodes.map((node) => planNode(spec, node));
  const listeners = planListeners(spec);
  const arbiters = planArbiters(spec);
  const planned = [
    ...nodes,
    ...arbiters,
    ...planProxies(spec, listeners),
    ...features.flatMap((each) => each.containers?.(spec) ?? []),
  ];
  const { containers = [], clientContainers } = Object.groupBy(planned, ({ host }) =>
    findHost(hosts, host) ? "containers" : "clientContainers",
  );
  const at: AddressResolver = (name, service) => serviceAddress(hosts, containerPlanOf({ containers }, name), service);
  const scopes = [...Map.groupBy(nodes, ({ scope }) => scope)].map(([name, members]) => {
    const stanza = stanzaOf(spec, name);
    const replicatesFrom = upstreamScopeOf(spec, name);
    const settings = renderSettings(withVersionDefaults(specForScope(spec, name), members[0]!), stanza);
    return {
      name,
      nodes: members.map((node) => node.name),
      stanza,
      settings,
      ...(replicatesFrom && { replicatesFrom }),
    };
  });
  const files = renderCoreFiles(spec, nodes, arbiters, listeners, at);
  const plan: ClusterPlan = {
    ...spec,
    network: stack,
    owner: database,
    containers,
    ...(clientContainers && { clientContainers }),
    nodes,
    scopes,
    listeners,
    configVolume: `${stack}-config`,
    aliveVolume: `${stack}-alive`,
    files,
  };
  for (const each of features) Object.assign(files, each.files?.(plan, at));
  return plan;
}

/** A scope's pgBackRest stanza, which holds one major version only. In mode logical, a scope has its node's name. */
function stanzaOf(spec: ClusterSpec, scope: string): string {
  if (!spec.logical) return scope;
  const node = spec.nodes.find(({ name }) => name === scope)!;
  return scopeOf(`${spec.stack}-${stableNameOf(node)}`, versionOfNode(spec, node));
}

/** During a major upgrade: the scope from which `scope` replicates, which is its counterpart that clients reach. */
function upstreamScopeOf(spec: ClusterSpec, scope: string): string | undefined {
  if (!spec.logical) return isClientScope(spec, scope) ? undefined : scopeOf(spec.stack, versionOf(spec));
  const node = spec.nodes.find(({ name }) => name === scope)!;
  return nodesWithClusterVersion(spec.nodes).find((each) => each !== node && stableNameOf(each) === stableNameOf(node))
    ?.name;
}

/** Renders the config files of Patroni, etcd and HAProxy, by path. */
function renderCoreFiles(
  spec: ClusterSpec,
  nodes: readonly NodePlan[],
  arbiters: readonly ContainerPlan[],
  listeners: readonly Listener[],
  at: AddressResolver,
): Record<string, string> {
  const etcdAddress = ({ name }: ContainerPlan) => at(name, "etcd");
  const nearestFirst = (node: NodeSpec) =>
    onSameSite(spec, node, arbiters)
      .toSorted((a, b) => Number(b.host === node.host) - Number(a.host === node.host))
      .map(etcdAddress);
  const renderMember = (arbiter: ContainerPlan) => {
    const members = onSameSite(spec, arbiter, arbiters).map(({ name }) => name);
    return renderEtcdMember(arbiter.name, members, at);
  };
  const nodeFiles = spec.nodes.map((node, index) => {
    const { scope } = nodes[index]!;
    const etcd = isMultiHost(spec) ? nearestFirst(node) : undefined;
    return [`${node.name}/node.yml`, renderNode(node, scope, stanzaOf(spec, scope), at, etcd)];
  });
  const logins = features.flatMap((each) => each.logins?.(spec) ?? []);
  return {
    "patroni.yml": renderPatroni(spec, arbiters.map(etcdAddress), logins),
    ...Object.fromEntries(nodeFiles),
    "members.json": renderMembers(nodes),
    ...(isMultiHost(spec)
      ? Object.fromEntries(arbiters.map((each) => [`${each.name}/etcd.yml`, renderMember(each)]))
      : { "etcd.yml": renderEtcd() }),
    "haproxy.cfg": renderHaproxy(
      listeners,
      isMultiHost(spec) ? at : undefined,
      spec.allow && allowingOnly(allowedNetworks(spec)),
    ),
  };
}

/**
 * The spec from which a scope's settings are rendered. A publisher with standbys replicates as in mode quorum: a
 * subscriber can continue from a new primary only if that primary has everything that the subscriber has received.
 */
function specForScope(spec: ClusterSpec, scope: string): ClusterSpec {
  const hasStandbys = spec.nodes.some(({ follows }) => follows === scope);
  return hasStandbys ? { ...spec, mode: "quorum", synchronous: { number: 1, dataDurability: "preferred" } } : spec;
}

/** Adds parameters that a node's version needs. A stack file can't set them: in an upgrade, it serves two versions. */
function withVersionDefaults(spec: ClusterSpec, node: NodePlan): ClusterSpec {
  // Since PostgreSQL 18, this parameter also limits the number of subscriptions.
  const origins = findParameter(node, "max_active_replication_origins");
  const workers = spec.parameters.max_logical_replication_workers ?? "0";
  // Patroni imposes its own default of 64, which since PostgreSQL 19 allows only half as many locks.
  const locks = findParameter(node, "max_locks_per_transaction")!;
  const needed = {
    ...(origins && Number(workers) > Number(origins.boot) && { [origins.name]: workers }),
    ...(locks.boot !== "64" && { [locks.name]: locks.boot }),
  };
  return { ...spec, parameters: { ...needed, ...spec.parameters } };
}

/** The proxy's port for the first subscriber, inside the Docker network. */
const firstSubscriberPort = 6001;

function planListeners(spec: ClusterSpec): Listener[] {
  const { port, readOnlyPort, logical, nodes: specs } = spec;
  const remoteHosts = specs.map((node) => [
    node.name,
    allHosts(spec)
      .filter(({ site }) => site !== siteOf(spec, node))
      .map(({ name }) => name),
  ]);
  const nodesWithPort = (nodePort?: number) => specs.filter((node) => node.port === nodePort).map(({ name }) => name);
  const nodes = nodesWithPort();
  // If the publisher has no standbys, the read-only port routes to the publisher itself.
  const readRole = logical && specs.every(({ follows }) => !follows) ? "primary" : "standby";
  return [
    { name: "primary", key: "port", internal: 5432, external: port, role: "primary" as const, nodes },
    {
      name: "standby",
      key: "readOnlyPort",
      internal: 5433,
      external: readOnlyPort,
      role: readRole,
      nodes: [...nodes],
      ...(hasTwoSites(spec) && { remoteHosts: Object.fromEntries(remoteHosts) }),
    },
    ...nodesWithClusterVersion(specs)
      .filter((node) => node.port !== undefined)
      .map((node, index) => ({
        name: stableNameOf(node),
        key: `nodes[${specs.indexOf(node)}].port`,
        internal: firstSubscriberPort + index,
        external: node.port!,
        role: "primary" as const,
        nodes: nodesWithPort(node.port),
      })),
  ];
}
