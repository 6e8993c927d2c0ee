import type { Client } from "pg";
import { type ContainerLocations, containerOf } from "../docker/clusterContainers.ts";
import { type Container, ignoreNotRunning } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import { timeLimits } from "../docker/timeLimits.ts";
import { type ClusterPlan, dockerCommand, type ScopePlan } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { groupBySite, hasTwoSites } from "../model/sites.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { type Connections, psqlSession } from "./connections.ts";
import { RecoveryWatch } from "./recoveryWatch.ts";

/** A member as Patroni describes it (`GET /cluster`). */
export interface Member {
  readonly name: string;
  readonly role: "leader" | "standby_leader" | "sync_standby" | "quorum_standby" | "replica";
  /** Such as `running`, `streaming`, `starting`, `creating replica`, `stopped`, `start failed`. */
  readonly state: string;
  readonly timeline?: number;
  /** The URL at which other nodes reach this member's REST API. */
  readonly api_url?: string;
  /** The replay lag in bytes; `unknown` while the member does not respond. */
  readonly lag?: number | "unknown";
  readonly pending_restart?: boolean;
  readonly tags?: {
    /** During a bootstrap election, when etcd has no leader: the nodes that have yet to report what data they have. */
    readonly waits_for?: string;
    /** Why the node may not lead: see `OutdatedNode`. */
    readonly outdated?: string;
  };
  /** By parameter: the value that the server runs with, and the value that a restart would apply. */
  readonly pending_restart_reason?: Readonly<
    Record<string, { readonly old_value: string; readonly new_value: string }>
  >;
}

/** Whether a member holds the leader key and its server is running. */
export const isRunningPrimary = ({ role, state }: Pick<Member, "role" | "state">) =>
  role === "leader" && state === "running";

/** Whether a standby has WAL that the primary never wrote. It may appear to stream, but is about to be cloned again. */
export const isDamaged = ({ tags }: Pick<Member, "tags">) => tags?.outdated === "damaged";

/** Whether a member is the running primary or a streaming standby. */
export const isServing = (member: Pick<Member, "role" | "state" | "tags">) =>
  isRunningPrimary(member) || (member.state === "streaming" && !isDamaged(member));

/** Describes each parameter that a restart would change: `max_connections 100 → 120`. */
export const pendingChanges = ({ pending_restart_reason: reason = {} }: Pick<Member, "pending_restart_reason">) =>
  Object.entries(reason).map(([name, { old_value, new_value }]) => `${name} ${old_value} → ${new_value}`);

/**
 * The command that re-clones a standby. Patroni refuses it for the leader, and while there is no leader. Remedies print it
 * only through `recloneAdvice`.
 */
export function recloneCommand(plan: ClusterPlan, node: string): string {
  // patronictl does not accept the leader of a standby site.
  if (hasTwoSites(plan))
    return `${dockerCommand(plan, "exec", node)} curl -sS -X POST --cacert ${paths.ca} --cert ${paths.certificate} https://localhost:8008/reinitialize`;
  const { scope } = plan.nodes.find(({ name }) => name === node)!;
  return `${dockerCommand(plan, "exec", node)} patronictl reinit --force --wait ${scope} ${node}`;
}

/** The response to `GET /cluster`. */
export interface PatroniView {
  readonly members: readonly Member[];
  /** Maintenance mode (`patronictl pause`), in which automatic failover is off. */
  readonly pause?: boolean;
  /** Requested with `patronictl switchover --scheduled`. `at` is in ISO 8601. */
  readonly scheduled_switchover?: { readonly at: string; readonly from?: string; readonly to?: string };
}

export interface PatroniResponse {
  readonly status: number;
  readonly body: string;
}

interface AwaitStreamingOptions {
  readonly timeout: number;
  readonly nodes?: readonly string[];
  readonly interrupted?: AbortSignal;
  /** Creates the error for a timeout, given the members to which no primary is streaming. */
  readonly explain: (behind: readonly Pick<Member, "name" | "state">[]) => Error | Promise<Error>;
}

/**
 * A client for the REST API of one Patroni scope. Requests run inside the nodes' containers, because the API is not
 * published to clients and requires the cluster's certificate.
 */
export class Patroni {
  readonly scope: ScopePlan;
  private readonly plan: ContainerLocations;
  private readonly containers: ReadonlyMap<string, Container>;

  constructor(plan: ContainerLocations, scope: ScopePlan) {
    this.plan = plan;
    this.scope = scope;
    this.containers = new Map(scope.nodes.map((name) => [name, containerOf(plan, name)]));
  }

  container(node: string): Container {
    const container = this.containers.get(node);
    if (!container) throw new Error(`${this.scope.name} has no node ${node}`);
    return container;
  }

  /** A client for each site, limited to that site's nodes. */
  sites(): Patroni[] {
    const groups = groupBySite(this.plan, this.scope.nodes);
    return groups.length === 1 ? [this] : groups.map((nodes) => new Patroni(this.plan, { ...this.scope, nodes }));
  }

  siteOf(node: string): Patroni {
    const site = this.sites().find(({ scope }) => scope.nodes.includes(node));
    if (!site) throw new Error(`${this.scope.name} has no node ${node}`);
    return site;
  }

  /** The state of all sites. Where both have a leader, the one that has replaced the other comes first. */
  async view(): Promise<PatroniView | undefined> {
    const views = (await Promise.all(this.sites().map((site) => site.viewOfSite()))).flatMap((each) => each ?? []);
    if (views.length < 2) return views[0];
    const timelineOf = ({ members }: PatroniView) => members.find(isRunningPrimary)?.timeline ?? 0;
    const members = views.toSorted((a, b) => timelineOf(b) - timelineOf(a)).flatMap((each) => each.members);
    const scheduled = views.find((each) => each.scheduled_switchover);
    return { ...scheduled, members, pause: views.some(({ pause }) => pause) };
  }

  /**
   * The state of one site, preferably from the leader: a partitioned node may report stale state for 30 s. If no
   * node reports itself as the leader, returns the first response; undefined if no node responds.
   */
  private async viewOfSite(): Promise<PatroniView | undefined> {
    let first: PatroniView | undefined;
    for await (const { node, body } of this.responses("GET", "/cluster")) {
      const view: PatroniView = JSON.parse(body);
      if (view.members.some(({ name, role }) => name === node && role.endsWith("leader"))) return view;
      first ??= view;
    }
    return first;
  }

  /** The cluster's members. Undefined if no node responds. */
  async members(): Promise<readonly Member[] | undefined> {
    return (await this.view())?.members;
  }

  /** The leader, if its server is running. If no Patroni responds, falls back to a server that is not in recovery. */
  async leader(): Promise<Member | undefined> {
    const members = (await this.members()) ?? (await this.writableMembers());
    return members.find(isRunningPrimary);
  }

  /** Runs `work` on a connection to the primary. Undefined if there is no primary, or it is unavailable. */
  async queryPrimary<T>(connections: Connections, work: (client: Client) => Promise<T>): Promise<T | undefined> {
    const leader = await this.leader();
    return leader && connections.useIfUp(this.container(leader.name), work);
  }

  /**
   * The standbys to which `leader` is streaming, as the leader reports them. A standby's own state is not enough: it is
   * also "streaming" while still connected to the old primary. Empty if the leader does not respond.
   */
  async streamingStandbys(leader: string): Promise<readonly string[]> {
    return parseStreamingStandbys(await this.request(leader, "GET", "/health"));
  }

  /**
   * Waits until a primary streams to all other members, or to all other `nodes` if given, and returns its name. Only
   * observes, and repairs nothing. Throws the error from `explain` after `timeout` milliseconds without progress.
   */
  async awaitStreaming({ timeout, nodes, interrupted, explain }: AwaitStreamingOptions): Promise<string> {
    let behind: readonly Pick<Member, "name" | "state">[] = [];
    const recovery = new RecoveryWatch();
    return until(
      async () => {
        interrupted?.throwIfAborted();
        const members = (await this.members()) ?? [];
        const leader = members.find(isRunningPrimary)?.name;
        const streaming = leader === undefined ? [] : [leader, ...(await this.streamingStandbys(leader))];
        behind = (nodes ?? members.map(({ name }) => name))
          .filter((node) => !streaming.includes(node) || members.some((each) => each.name === node && isDamaged(each)))
          .map((name) => {
            const { state = "unreachable" } = members.find((each) => each.name === name) ?? {};
            return { name, state: state === "streaming" ? "not yet streaming from the primary" : state };
          });
        const recovering = behind.filter(
          ({ name, state }) => state !== "unreachable" && this.scope.nodes.includes(name),
        );
        await recovery.poll(recovering.map(({ name }) => this.container(name)));
        return behind.length === 0 ? leader : undefined;
      },
      {
        timeout,
        interval: 100,
        progress: () => JSON.stringify([behind, recovery.progress]),
        onTimeout: () => explain(behind),
      },
    );
  }

  /**
   * The name of the primary, once it accepts writes. Unlike `leader`, this checks the server: Patroni reports a leader
   * before it is promoted, and for a moment after it has died.
   */
  async primary(): Promise<string | undefined> {
    const name = (await this.leader())?.name;
    const state = name === undefined ? undefined : await this.isInRecovery(name);
    // Empty output means that the server refused the session. The caller will see the reason when it connects.
    return state === undefined || state === "t" ? undefined : name;
  }

  private async writableMembers(): Promise<readonly Member[]> {
    const probes = this.scope.nodes.map(
      async (name): Promise<Member[]> =>
        (await this.isInRecovery(name)) === "f" ? [{ name, role: "leader", state: "running" }] : [],
    );
    return (await Promise.all(probes)).flat();
  }

  /** The output of `pg_is_in_recovery()`: `t`, `f`, or empty if psql failed. Undefined if the container is stopped. */
  private async isInRecovery(node: string): Promise<string | undefined> {
    const query = Shell.in(this.container(node)).run(`${psqlSession}; psql -XAtc "select pg_is_in_recovery()"`);
    return (await query.catch(ignoreNotRunning))?.stdout;
  }

  /** Sends a request to one node. Undefined if its container or its Patroni is not running. */
  request(node: string, method: string, path: string, body?: unknown): Promise<PatroniResponse | undefined> {
    return requestPatroni(this.container(node), method, path, body);
  }

  /** Sends a request to one node after another, and returns the first response that is not a server error. */
  async requestAny(method: string, path: string, body?: unknown): Promise<PatroniResponse | undefined> {
    for await (const response of this.responses(method, path, body)) return response;
    return undefined;
  }

  /** Yields the nodes' responses, skipping server errors. Each request is sent only when its response is needed. */
  private async *responses(
    method: string,
    path: string,
    body?: unknown,
  ): AsyncGenerator<PatroniResponse & { node: string }> {
    for (const node of this.scope.nodes) {
      const response = await this.request(node, method, path, body);
      if (response !== undefined && response.status < 500) yield { ...response, node };
    }
  }
}

/** From a leader's response to `GET /health`. */
export function parseStreamingStandbys(response: PatroniResponse | undefined): readonly string[] {
  if (response?.status !== 200) return [];
  const { replication = [] }: { replication?: readonly { application_name: string; state: string }[] } = JSON.parse(
    response.body,
  );
  return replication.filter(({ state }) => state === "streaming").map(({ application_name }) => application_name);
}

/**
 * Takes Patroni out of maintenance mode (`patronictl pause`), in which no server starts in a new container and no
 * failover happens. Applying the declared settings would end it too, but they are written last.
 */
export async function endMaintenance(node: Container, say: (line: string) => void): Promise<void> {
  const isPaused = `grep -qs '"pause": true' ${paths.data}/patroni.dynamic.json`;
  if ((await Shell.in(node).run(isPaused).catch(ignoreNotRunning))?.exitCode !== 0) return;
  const response = await requestPatroni(node, "PATCH", "/config", { pause: null });
  if (response?.status === 200) say("Patroni was in maintenance mode (paused), and has been resumed.");
}

/**
 * curl's exit codes that mean "no response": could not connect (7), timed out (28), or Patroni closed the connection.
 * Patroni does that when etcd does not respond, while it reloads its certificate (35), and for an expired certificate.
 */
const noResponseExitCodes = [7, 28, 35, 52, 55, 56];

/**
 * The server's certificate is not verified: any process that listens in the same container has the key anyway, and a
 * cluster whose certificate has expired must be queried before it gets a new one.
 */
const curl = `curl -sS -X "$1" $([ "$1" = GET ] && echo --max-time 5) --insecure --cert ${paths.certificate} \\
  -w '\\n%{http_code}' \${3:+--data-binary} \${3:+"$3"} "https://localhost:8008$2" 2>&1`;

/** Sends a request to the Patroni in one container. Undefined if the container or its Patroni is not running. */
export async function requestPatroni(
  container: Container,
  method: string,
  path: string,
  body?: unknown,
): Promise<PatroniResponse | undefined> {
  const args = [method, path, ...(body === undefined ? [] : [JSON.stringify(body)])];
  const result = await Shell.in(path === "/restart" ? container.withTimeLimit(timeLimits.maintenance) : container)
    .run(curl, ...args)
    .catch(ignoreNotRunning);
  if (result === undefined || noResponseExitCodes.includes(result.exitCode)) return undefined;
  const end = result.stdout.lastIndexOf("\n");
  const text = result.stdout.slice(0, Math.max(end, 0));
  if (result.exitCode !== 0)
    throw new UserError(`${container.name}: the request ${method} ${path} to Patroni failed: ${text}`);
  return { status: Number(result.stdout.slice(end + 1)), body: text };
}
