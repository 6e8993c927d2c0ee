import { parse } from "yaml";
import type { DiskSpace } from "../docker/diskSpace.ts";
import type { Packages } from "../docker/packages.ts";
import { type ClusterPlan, dockerCommand, type ScopePlan } from "../model/clusterPlan.ts";
import type { Finding } from "../model/finding.ts";
import type { Secrets } from "../model/secrets.ts";
import { ServerUnavailable } from "../postgres/connections.ts";
import type { Member, PatroniView } from "../postgres/patroni.ts";
import type { Crash } from "./crashes.ts";
import type { Metrics } from "./metrics.ts";
import type { Server } from "./server.ts";
import type { SessionSummary } from "./sessions.ts";

/** A snapshot of a cluster's state, gathered concurrently and without changing anything. Plain data without secrets. */
export interface Evidence {
  readonly plan: ClusterPlan;
  /** Milliseconds since the epoch. */
  readonly at: number;
  /** Set for the checks of `up`, which must not fail for work that only begins or ends after them. */
  readonly isForUp?: boolean;
  /** By container: the nodes, `arbiter`, `proxy` and so on. */
  readonly containers: Readonly<Record<string, ContainerState>>;
  /** By node: the server's state, or why it could not be read. */
  readonly servers: Readonly<Record<string, Server | NoAnswer>>;
  /** By scope: the cluster as Patroni reports it. */
  readonly patroni: Readonly<Record<string, PatroniView | NoAnswer>>;
  readonly arbiter: ArbiterState | NoAnswer;
  /** By node. */
  readonly fastFailover?: Readonly<Record<string, Reading<FastFailoverState>>>;
  /** By node or arbiter: the space on the disk that holds its data. */
  readonly diskSpace?: Readonly<Record<string, DiskSpace | undefined>>;
  /** By scope: what `up` would repair on the primary. */
  readonly drift?: Readonly<Record<string, readonly (string | Finding)[] | NoAnswer>>;
  /** What `up` has deployed to each host, by the container that was asked. */
  readonly deployments?: Readonly<Record<string, Reading<Deployment>>>;
  /** The errors of readings that are left out of the other fields. */
  readonly failures?: readonly NoAnswer[];
  /** By node: its server's crashes of the last hour. */
  readonly crashes?: Readonly<Record<string, readonly Crash[]>>;
  /** The metrics that the containers export. Undefined if not requested: load is no reason to refuse an edit. */
  readonly metrics?: Metrics | undefined;
  /** Undefined if not requested: pending updates are no reason to refuse an edit either. */
  readonly packages?: Packages | undefined;
  /** Only for nodes that have run out of connections: who holds them. */
  readonly exhaustedConnections?: Readonly<Record<string, SessionSummary>>;
}

/** Optional checks, whose faults are no reason to refuse an edit. */
export interface GatherOptions {
  /** Whether to read the metrics, so that excessive load counts as a fault. */
  readonly load?: boolean;
  /** Without secrets, passwords are not checked. */
  readonly secrets?: Secrets | undefined;
  /** The image's packages and their pending updates. */
  readonly packages?: Packages | Promise<Packages | undefined> | undefined;
}

/** A value, or why it could not be read. Evidence with a `NoAnswer` anywhere never counts as healthy. */
export type Reading<T> = T | NoAnswer;

export interface NoAnswer {
  readonly noAnswer: string;
  /** Set if a node's container is running: its server does not accept connections, or has no free connection. */
  readonly server?: "unavailable" | "full";
  /** The errors that an unavailable server has logged since its container started. */
  readonly logErrors?: readonly string[];
}

export interface ContainerState {
  /** `absent`, `unknown` (the host is unreachable), or Docker's state: `running`, `exited`, `paused`, `restarting`, `created`, … */
  readonly state: string;
  /** The container's current name, if it was renamed. */
  readonly renamed?: string;
  /** ISO 8601: when the container started or exited. */
  readonly since?: string;
  /** Docker's error message for a container that is not running. */
  readonly error?: string;
  readonly exitCode?: number;
  /** The address in the cluster's network; undefined if the container is disconnected from it. */
  readonly address?: string;
  /** The image's name rather than its id, because ids differ between hosts. */
  readonly image?: string;
  /** The DNS aliases in the cluster's network. */
  readonly aliases?: readonly string[];
}

/** The state of etcd and the sentinel. */
export interface ArbiterState {
  /** Why etcd is not healthy. */
  readonly etcdFault?: string | undefined;
  /** By arbiter: why its etcd member is not healthy. The other members may still have a quorum. */
  readonly memberFaults?: Readonly<Record<string, string>>;
  /** Nodes whose processes hold the lock on their liveness file. */
  readonly alive: readonly string[];
  /** Nodes that the sentinel monitors. */
  readonly watched: readonly string[];
  /** Nodes to which a TCP connection times out: it is neither accepted nor refused. */
  readonly unreachable?: readonly string[];
}

/** Whether a node can take part in a fast failover, which uses a connection to etcd separate from Patroni's own. */
export interface FastFailoverState {
  /** Why the node cannot reach etcd. */
  readonly etcdFault?: string;
  /**
   * Only for a node of an earlier release, which keeps using the certificate that it started with: when the certificate
   * files were last replaced, in milliseconds since the epoch.
   */
  readonly replacedAt?: number;
}

/** What `up` last deployed to one host, according to that host. */
export interface Deployment {
  /** When `up` wrote the configuration files, in milliseconds since the epoch; 0 if it has not recorded them. */
  readonly writtenAt: number;
  /** The checksums of the configuration files and certificates, by path. */
  readonly checksums: Readonly<Record<string, string>>;
  /** The files that no longer have those checksums. */
  readonly damaged: readonly string[];
  /** The image that the containers should run. Earlier releases did not record it. */
  readonly image: string | undefined;
  /** From the cluster record of the host's arbiter, if that is running: a hash of the spec, and when it was applied. */
  readonly record: { readonly spec: string; readonly appliedAt: number } | undefined;
}

/** The state of a node's server; undefined if it did not respond. */
export function serverOf({ servers }: Pick<Evidence, "servers">, node: string): Server | undefined {
  const server = servers[node];
  return server === undefined || "noAnswer" in server ? undefined : server;
}

export function membersOf({ patroni }: Evidence, scope: string): readonly Member[] {
  const view = patroni[scope]!;
  return "noAnswer" in view ? [] : view.members;
}

/** Describes who holds a node's connections if none is free; undefined if clients can still log in. */
export function describeExhaustedConnections(evidence: Evidence, scope: ScopePlan, node: string): string | undefined {
  const { max_connections } = declaredSettings(scope).all.postgresql.parameters;
  const sessions = evidence.exhaustedConnections?.[node];
  return sessions && `all connections are in use (max_connections = ${max_connections}): ${sessions.text}`;
}

/** The command that reloads a node's configuration. It sends a signal, so it also works with an invalid certificate. */
export const reloadCommand = ({ plan }: Evidence, node: string): string =>
  `${dockerCommand(plan, "exec", node)} kill -HUP 1`;

/** The remedy for a hung container. A hung process does not exit by itself, so this shortens Docker's stop timeout. */
export const restartRemedy = (plan: ClusterPlan, name: string): string =>
  `if this persists: \`${dockerCommand(plan, "restart -t 10", name)}\``;

type Roles = Pick<Evidence, "servers"> & Partial<Pick<Evidence, "patroni">>;

/**
 * The nodes of a scope that accept writes. In a split brain, the first is the holder of the leader key or, if that is not
 * known, the node with the most standbys.
 */
export function writableNodes(evidence: Roles, { name, nodes }: ScopePlan): string[] {
  const view = evidence.patroni?.[name];
  const leader = view && "members" in view ? view.members.find(({ role }) => role === "leader")?.name : undefined;
  const rank = (node: string) =>
    node === leader ? Number.POSITIVE_INFINITY : serverOf(evidence, node)!.standbys.length;
  return nodes.filter((node) => serverOf(evidence, node)?.standby === false).sort((a, b) => rank(b) - rank(a));
}

/** The node that accepts writes, and its server. */
export interface Primary {
  readonly name: string;
  readonly server: Server;
}

export function primaryOf(evidence: Roles, scope: ScopePlan): Primary | undefined {
  const [name] = writableNodes(evidence, scope);
  return name === undefined ? undefined : { name, server: serverOf(evidence, name)! };
}

/**
 * The logical slots that an operator has added to Patroni's setting `slots`, and that all responding nodes have. Patroni
 * copies them itself, so they survive a failover although PostgreSQL does not synchronize them.
 */
export function permanentLogicalSlots(evidence: Roles, { nodes }: ScopePlan): string[] {
  const servers = nodes.flatMap((node) => serverOf(evidence, node) ?? []);
  const isOn = (name: string) => (server: Server) =>
    server.slots.some((slot) => slot.name === name && slot.copied !== null && slot.status !== "lost");
  return Object.keys(servers[0]?.dynamicConfiguration?.slots ?? {}).filter((name) => servers.every(isOn(name)));
}

export const scopeOf = ({ scopes }: ClusterPlan, node: string): ScopePlan =>
  scopes.find(({ nodes }) => nodes.includes(node))!;

const parsed = new Map<string, unknown>();

/** Parses YAML with a cache, because many checks read the same text. */
// biome-ignore lint/suspicious/noExplicitAny: like parse itself
export function parseOnce(text: string): any {
  if (!parsed.has(text)) parsed.set(text, parse(text));
  return parsed.get(text);
}

/** A scope's declared Patroni settings. `standbys`: how many standbys must flush a commit. */
export function declaredSettings({ settings }: ScopePlan) {
  const all = parseOnce(settings);
  const synchronous = all.synchronous_mode !== undefined && all.synchronous_mode !== "off";
  return {
    all,
    standbys: synchronous ? Number(all.synchronous_node_count ?? 1) : 0,
    strict: all.synchronous_mode_strict === true,
  };
}

/** SQLSTATE `too_many_connections`. */
export const tooManyConnections = "53300";

/** Turns a server's or container's error into evidence, so that it never aborts a verification. Rethrows programming errors. */
export function noAnswer(error: unknown): NoAnswer {
  const isBug = [TypeError, RangeError, ReferenceError, SyntaxError].some((type) => error instanceof type);
  if (isBug) throw error;
  const { message, cause } = error as Error & { cause?: { code?: string } };
  if (!(error instanceof ServerUnavailable)) return { noAnswer: message };
  return { noAnswer: message, server: cause?.code === tooManyConnections ? "full" : "unavailable" };
}
