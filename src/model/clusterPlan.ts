import { superuserPsql } from "../util/commandLine.ts";
import { allHosts, findHost, type Hosts, type PublishedPorts, splitHostKey } from "./addresses.ts";
import type { ClusterSpec, HostSpec, ResourcesSpec } from "./clusterSpec.ts";
import { defaultVersion, versionOf } from "./postgres/versions.ts";

/**
 * Everything derived from a spec: names, ports, config files, settings. Plain data without secrets, computed by
 * `planCluster`. Plans are serialized and compared across versions, so property names must stay stable.
 */
export interface ClusterPlan extends Omit<ClusterSpec, "nodes"> {
  /** The Docker network, named `<stack>`, in which containers reach each other as `<name>.cluster.internal`. */
  readonly network: string;
  /** The role that owns the application's database and that applications log in with. It has the database's name. */
  readonly owner: string;
  /** The containers on the database hosts: nodes, arbiters, proxies, and those that features add. */
  readonly containers: readonly ContainerPlan[];
  /** The proxies and poolers on `clientHosts`. They are kept apart, so that nothing depends on them by default. */
  readonly clientContainers?: readonly ContainerPlan[];
  /** The containers that run PostgreSQL. */
  readonly nodes: readonly NodePlan[];
  /**
   * The Patroni clusters. Modes async and quorum have one. In mode logical, the publisher with its standbys is one, and
   * each subscriber is another. A major upgrade doubles them.
   */
  readonly scopes: readonly ScopePlan[];
  readonly listeners: readonly Listener[];
  /** The volume that holds `files`. */
  readonly configVolume: string;
  /** The volume with each node's lock file, by which the sentinel detects that the node's processes have died. */
  readonly aliveVolume: string;
  /** The config files mounted at /etc/postgres-cluster, by path. Keys and certificates are added at deployment. */
  readonly files: Readonly<Record<string, string>>;
}

export interface ContainerPlan {
  /** The name within the stack, such as `pg-1`. It is also the container's host name: see `internalHostName`. */
  readonly name: string;
  /** `node`, `arbiter`, `proxy`, or a role that a feature defines, such as `backup`. */
  readonly role: string;
  /** The Docker container's name: `<stack>-<name>`. */
  readonly container: string;
  readonly command: readonly string[];
  /** The container's DNS names in the Docker network. One wildcard certificate covers them all. */
  readonly aliases: readonly string[];
  readonly ports: readonly PortPlan[];
  /** Multi-host clusters only: the container's host, and the ports through which other hosts reach the container. */
  readonly host?: string;
  readonly published?: PublishedPorts;
  /**
   * The container's own volume, mounted at `path`. With `isRetained`, the volume is retained when the container or the
   * stack is removed. `resource` is the volume's name in Pulumi, if that is not derived from the container's name.
   */
  readonly volumeMount?: {
    readonly volume: string;
    readonly path: string;
    readonly isRetained: boolean;
    readonly resource?: string;
  };
  /**
   * A bind mount: the folder `host` of the Docker host, mounted at `path`. `key` is the stack key that sets it, and
   * `parts` are the subfolders that must be writable.
   */
  readonly folder?: {
    readonly key: string;
    readonly host: string;
    readonly path: string;
    readonly parts: readonly string[];
  };
  /** A bind mount for large temporary files. */
  readonly scratch?: ContainerPlan["folder"];
  /**
   * Set on a container that runs as root, to read the Docker host's folder `host`, mounted at `path`, and to write `file` in
   * the config volume.
   */
  readonly installs?: { readonly host: string; readonly path: string; readonly file: string };
  /** The signals that make the container reload its config, each with the path prefixes that it applies to. */
  readonly reload?: Readonly<Record<string, readonly string[]>>;
  /** Set if a package update alone must not replace the container, because its clients would be disconnected. */
  readonly staysConnected?: true;
  /** The PostgreSQL version of the data on which the container starts servers. It needs the image of that version. */
  readonly startsServers?: number;
  /** The container's relative CPU weight under contention. Docker's default is 1024. */
  readonly cpuShares?: number;
  /** The port of the Prometheus metrics. Scraping requires the cluster's certificate, unless `open` is set. */
  readonly metrics?: { readonly port: number; readonly open?: true };
}

/** A port that a container publishes on its host: `internal` in the container, `external` on the host. */
export interface PortPlan {
  /** The stack key that sets the port, for error messages. */
  readonly key: string;
  readonly internal: number;
  readonly external: number;
  /** The host address to bind to; 0.0.0.0 for all addresses. */
  readonly address: string;
}

export interface NodePlan extends ContainerPlan {
  /** The node's major version of PostgreSQL. Omitted for `defaultVersion`. */
  readonly postgres?: number;
  /** The host port for clients that do not use the proxy. It is also in `ports`. */
  readonly directPort?: number;
  /** The data volume, `<stack>-<name>-data`. */
  readonly volumeMount: NonNullable<ContainerPlan["volumeMount"]>;
  /** The folder of the host in which the data volume has its subfolder; undefined for Docker's own folder. */
  readonly dataFolder?: string;
  /** The name of the node's Patroni cluster. */
  readonly scope: string;
  readonly resources: ResourcesSpec;
}

/** One Patroni cluster, which Patroni calls a scope: a primary and its physical standbys. */
export interface ScopePlan {
  readonly name: string;
  readonly nodes: readonly string[];
  /** The pgBackRest stanza of the scope's backups. It is unique within a repository that other stacks may share. */
  readonly stanza: string;
  /** Patroni's dynamic configuration (`patronictl show-config`), as YAML: the settings of all of the scope's nodes. */
  readonly settings: string;
  /** During a major upgrade, on the scope that clients do not use: the scope from which it replicates. */
  readonly replicatesFrom?: string;
}

/** The name of the Patroni scope for a stack's nodes of one major version. */
export const scopeOf = (stack: string, version: number): string =>
  version === defaultVersion ? stack : `${stack}.v${version}`;

/** The declared login roles other than the application's owner, each with the database of its connection string. */
export const loginsOf = ({ database, databases, roles }: Pick<ClusterSpec, "database" | "databases" | "roles">) => [
  ...databases.filter(({ name, remove }) => !remove && name !== database).map(({ name }) => ({ name, database: name })),
  ...roles.filter(({ remove }) => !remove).map(({ name, databases }) => ({ name, database: databases[0]! })),
];

type ClientRouting = Pick<ClusterPlan, "stack" | "postgres" | "logical">;

/** The Patroni cluster that clients reach: in mode logical the publisher's, else that with the cluster's version. */
export const clientScope = (plan: ClientRouting & Pick<ClusterPlan, "scopes">): ScopePlan =>
  plan.scopes.find(({ name }) => isClientScope(plan, name)) ?? plan.scopes[0]!;

/** Whether clients reach `scope`. Unlike `clientScope`, this also works on a plan that omits unreachable hosts. */
export const isClientScope = (plan: ClientRouting, scope: string): boolean =>
  scope === (plan.logical?.publisher ?? scopeOf(plan.stack, versionOf(plan)));

type Containers = Pick<ClusterPlan, "containers" | "clientContainers">;

export const allContainers = ({ containers, clientContainers = [] }: Containers): readonly ContainerPlan[] => [
  ...containers,
  ...clientContainers,
];

/** The plan with the client hosts among `hosts` and `containers`, for work that is the same on every Docker Engine. */
export function withClientHosts(plan: ClusterPlan): ClusterPlan {
  const { clientHosts, clientContainers, ...rest } = plan;
  return { ...rest, hosts: allHosts(plan), containers: allContainers(plan) };
}

/** The host of a container. For one that is not declared, only a single-host cluster has an answer. */
export const hostOf = (plan: Hosts & Containers, name: string): HostSpec | undefined =>
  findHost(allHosts(plan), allContainers(plan).find((each) => each.name === name)?.host);

/** Finds a container's plan by name, and throws if there is none. */
export function containerPlanOf({ containers }: Pick<ClusterPlan, "containers">, name: string): ContainerPlan {
  const container = containers.find((each) => each.name === name);
  if (container === undefined) throw new Error(`there is no container ${name}`);
  return container;
}

/** The containers with a role. A multi-host cluster has one arbiter, proxy and so on for each host. */
export const containersWithRole = (
  { containers }: Pick<ClusterPlan, "containers">,
  role: string,
): readonly ContainerPlan[] => containers.filter((each) => each.role === role);

/** The name of the arbiter on the same host as a container. */
export function arbiterOf(plan: Pick<ClusterPlan, "containers">, name: string): string {
  const { host } = containerPlanOf(plan, name);
  return containersWithRole(plan, "arbiter").find((each) => each.host === host)!.name;
}

/**
 * The Docker name of a container. Also works for a node that is no longer declared: such a node exists, and may even be
 * the primary, until `up` has removed it.
 */
export const containerNameOf = (
  { stack, containers }: Pick<ClusterPlan, "stack" | "containers">,
  name: string,
): string => containers.find((each) => each.name === name)?.container ?? `${stack}-${name}`;

/** The name that Patroni gives a node's replication slot. */
export const slotOf = (node: string) => node.replaceAll("-", "_");

/**
 * The psql command for a remedy that must run on `primary`. Where that node is the primary that clients reach, the command does not
 * name it, and so still works after a failover. A subscriber, or a node of an upgrade's other version, is named.
 */
export function psqlOnPrimary(plan: ClientRouting & Pick<ClusterPlan, "scopes">, primary: string): string {
  const scope = plan.scopes.find(({ nodes }) => nodes.includes(primary));
  return superuserPsql(plan.stack, scope && isClientScope(plan, scope.name) ? undefined : primary);
}

/** A Docker command for one of the containers: `docker restart quorum-pg-1`. */
export function dockerCommand(
  plan: Pick<ClusterPlan, "stack" | "containers" | "hosts">,
  command: string,
  name: string,
): string {
  return dockerCommandOnHost(hostOf(plan, name), command, containerNameOf(plan, name));
}

/** A Docker command for a container on `host`, with `-H` if the host has its own Engine address. */
export const dockerCommandOnHost = (host: HostSpec | undefined, command: string, container: string): string =>
  `docker ${host?.docker ? `-H ${splitHostKey(host.docker).url} ` : ""}${command} ${container}`;

/** The volume of the backup repository. Like the nodes' data, it is retained when the stack is destroyed. */
export const backupsVolume = (stack: string): string => `${stack}-backups`;

/** On each database host: the volume of `secretsFolder`. */
export const backupSecretsVolume = (stack: string): string => `${stack}-backup-secrets`;

/** On each database host: the volume with the copy of Pulumi's state. No container of the cluster mounts it. */
export const stateVolume = (stack: string): string => `${stack}-state`;

/** The volumes that belong to no single container. `up` can fill all of them again. */
export const commonVolumes = ({ stack, configVolume, aliveVolume }: ClusterPlan): string[] => [
  configVolume,
  aliveVolume,
  backupSecretsVolume(stack),
  stateVolume(stack),
];

/** For each repository, the container that has the backups of the cluster's PostgreSQL version. */
export const repositoryContainers = ({ backups }: Pick<ClusterSpec, "backups">): string[] =>
  backups ? ["backup", ...(backups.second ? ["backup-second"] : [])] : [];

/** A port of the proxy, which routes to those of `nodes` that currently have `role`. */
export interface Listener {
  readonly name: string;
  /** The stack key that sets the port, for error messages. */
  readonly key: string;
  /** The port inside the Docker network. */
  readonly internal: number;
  /** The port on the host. */
  readonly external: number;
  readonly role: "primary" | "standby";
  readonly nodes: readonly string[];
  /** By node: the hosts of the other site, whose proxies use that node only if their own site has none with the role. */
  readonly remoteHosts?: Readonly<Record<string, readonly string[]>>;
}

/** The folders of the host that these containers write to. */
export const bindMountsOf = (
  containers: readonly Pick<ContainerPlan, "folder" | "scratch">[],
): NonNullable<ContainerPlan["folder"]>[] =>
  containers.flatMap(({ folder = [], scratch = [] }) => [folder, scratch].flat());

export const isBeingUpgraded = ({ scopes }: ClusterPlan): boolean =>
  scopes.some(({ replicatesFrom }) => replicatesFrom);
