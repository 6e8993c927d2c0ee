/** Where a stack's config is stored, relative to the project. */
export function stackConfigPath(stack: string): string {
  return `configs/Pulumi.${stack}.yaml`;
}

export const modes = ["async", "quorum", "logical"] as const;
export type Mode = (typeof modes)[number];

/**
 * A validated stack file with every default filled in. Plain data; sizes are in bytes. Features add their own
 * properties by module augmentation. Specs are recorded in Pulumi's state and read by later versions, so property names
 * must stay stable.
 */
export interface ClusterSpec {
  /** The Pulumi stack's name; prefixes every container, volume and network. */
  readonly stack: string;
  readonly mode: Mode;
  /** Host port that always routes to the primary; in mode logical, to the publisher. */
  readonly port: number;
  /** Host port that routes to any healthy standby. */
  readonly readOnlyPort: number;
  /** Host address on which `port` and `readOnlyPort` are published. */
  readonly publishAddress: string;
  /** Name of the application's database, and of the role that owns it. */
  readonly database: string;
  /** In declared order; a node is identified by its name. */
  readonly nodes: readonly NodeSpec[];
  /** The cluster's database hosts. If none are declared, one unnamed entry for the current Docker Engine. */
  readonly hosts: readonly HostSpec[];
  /** The entries of the key `hosts` with `role: client`, which are not in `hosts` here. Undefined if there are none. */
  readonly clientHosts?: readonly HostSpec[];
  /** The DNS name by which remote clients reach the host, or all hosts. */
  readonly dnsName?: string;
  /** Multi-host clusters only: the first port of the range that the hosts use among themselves. */
  readonly internalPorts?: number;
  /** Mode quorum only. */
  readonly synchronous?: SynchronousSpec;
  /** Set only if fast failover is disabled. */
  readonly fastFailover?: false;
  /** PostgreSQL parameters of every node: canonical names, values as PostgreSQL reads them. */
  readonly parameters: Parameters;
  /** Set if the cluster's and the nodes' `parameters` include derived ones. */
  readonly tuning?: "auto";
  /** Docker's restart policy for every container. */
  readonly restart: ContainerRestart;
  /** The generation of each kind of secret. */
  readonly rotation: RotationSpec;
  /** Validity in days: of the cluster's certificate, and of the CA certificate. */
  readonly certificates: { readonly days: number; readonly caDays: number };
  /** The subnet of the Docker network, such as `10.80.0.0/24`. Undefined if it is chosen automatically. */
  readonly subnet?: string;
  /** The major version of PostgreSQL. Undefined for `defaultVersion`; read it with `versionOf`. */
  readonly postgres?: number;
  /** The date of the image's last package update, such as `2026-12-20`. Undefined if it was never updated. */
  readonly updated?: string;
  /** The transfer rate limit of a base backup, in bytes per second. Undefined for no limit. */
  readonly baseBackupMaxRate?: number;
}

/** PostgreSQL parameters, by name. */
export type Parameters = Readonly<Record<string, string>>;

export interface HostSpec {
  /** Undefined in a single-host cluster. */
  readonly name?: string;
  /** The IP address at which other hosts and clients reach this host. */
  readonly address: string;
  /** The address of the host's Docker Engine, as in DOCKER_HOST. Undefined for the current Engine. */
  readonly docker?: string;
  /** Set on all hosts or on none. */
  readonly site?: string;
  readonly role?: "client";
}

export interface NodeSpec {
  /** A DNS label: lower-case letters, digits, hyphens. */
  readonly name: string;
  /** This node's overrides of the cluster's `parameters`. */
  readonly parameters: Parameters;
  readonly resources: ResourcesSpec;
  /** The node's major version, if not the cluster's. Such nodes replicate from the others during an upgrade. */
  readonly postgres?: number;
  /** Multi-host clusters only: the name of the node's host. */
  readonly host?: string;
  /** The node's `storage.folder`; undefined if its data is in Docker's own folder. */
  readonly dataFolder?: string;
  /** The host port at which clients reach this node without the proxy. */
  readonly directPort?: number;
  /** Mode logical: a subscriber's port on the host. */
  readonly port?: number;
  /** Mode logical, on a standby of the publisher: the publisher's name. */
  readonly follows?: string;
  /** Mode logical: the node that this one replaces in a major upgrade. Keys, outputs and backups keep that name. */
  readonly succeeds?: string;
}

/** The name by which keys, outputs and backups refer to a node. It stays the same across major upgrades. */
export const stableNameOf = ({ name, succeeds = name }: Pick<NodeSpec, "name" | "succeeds">): string => succeeds;

/** The nodes that run the cluster's version of PostgreSQL: all of them, except during a major upgrade. */
export const nodesWithClusterVersion = (nodes: readonly NodeSpec[]) =>
  nodes.filter(({ postgres }) => postgres === undefined);

/** A container's resource limits. Sizes are in bytes; `cpus` is in cores, and undefined for no limit. */
export interface ResourcesSpec {
  readonly memory: number;
  readonly shmSize: number;
  readonly cpus?: number;
}

/** Docker's accounting period for `cpus`, in microseconds. */
export const cpuPeriodMicroseconds = 100_000;

export interface SynchronousSpec {
  /** How many standbys must have flushed a commit before it is acknowledged. */
  readonly number: number;
  /** Whether commits wait (`required`) or continue (`preferred`) while no standby is available. */
  readonly dataDurability: (typeof dataDurabilities)[number];
}

export const dataDurabilities = ["required", "preferred"] as const;

export const containerRestarts = ["unless-stopped", "always", "on-failure", "no"] as const;
export type ContainerRestart = (typeof containerRestarts)[number];

/** Generation counters of the secrets. Incrementing one makes the next `up` create a new secret. */
export interface RotationSpec {
  readonly passwords: number;
  readonly certificates: number;
  readonly ca: number;
  /** CAs up to this generation are no longer trusted. It is `ca - 1` once a rotation is finished. */
  readonly retiredCa: number;
}

/** The project's name in Pulumi, which is also the namespace of its config keys. */
export const projectName = "postgres-cluster";
