import { examineValidity } from "../cluster/pki/validity.ts";
import { formatEndpoints } from "../cluster/proxy/connectionString.ts";
import { firstReachable, probeEndpoints } from "../cluster/proxy/endpointProbe.ts";
import { examineEndpoints } from "../cluster/proxy/unreachableEndpoints.ts";
import { checkPublishAddress, publishAddressRemedy } from "../docker/ports.ts";
import { isMultiHost } from "../model/addresses.ts";
import { type ClusterPlan, clientScope, containerPlanOf } from "../model/clusterPlan.ts";
import { type Finding, fail } from "../model/finding.ts";
import {
  describeExhaustedConnections,
  type Evidence,
  type GatherOptions,
  membersOf,
  primaryOf,
  scopeOf,
} from "../observe/evidence.ts";
import type { Connections } from "../postgres/connections.ts";
import { commandLine } from "../util/commandLine.ts";
import { textTable } from "../util/textTable.ts";
import { formatAgo } from "../util/units.ts";
import { synchronousCommitState, unreachableLeader } from "./checks/cluster.ts";
import { examine } from "./checks/examine.ts";
import { gather } from "./gather.ts";
import { formatLag, renderRemedies } from "./report.ts";

/** What `status --json` prints. */
export interface Status {
  readonly stack: string;
  readonly mode: string;
  /** `down`: clients cannot write. `degraded`: they can, but a check has failed. */
  readonly health: "healthy" | "degraded" | "down";
  /** Why clients cannot write. */
  readonly down: readonly string[];
  /** The failed checks and the notes, each with its remedy. */
  readonly faults: readonly Finding[];
  readonly members: readonly MemberStatus[];
  /** How old the last backup and the last archived WAL are, and what can be restored. */
  readonly backups: readonly string[];
}

/** A node, the arbiter or the proxy. Null where it does not apply or is not known. */
export interface MemberStatus {
  readonly name: string;
  /** Set only in a cluster with several hosts. */
  readonly host?: string;
  readonly role: string | null;
  readonly state: string;
  readonly timeline: number | null;
  readonly syncState: string | null;
  /** Behind the primary's flushed WAL. */
  readonly lagBytes: number | null;
  readonly lagSeconds: number | null;
  /** ISO 8601: when the container started or stopped. */
  readonly since: string | null;
  readonly container: string;
}

/** Needs no secrets, and so does not log in as a client: only `verify` checks passwords. */
export async function readStatus(
  plan: ClusterPlan,
  connections: Connections,
  packages?: GatherOptions["packages"],
): Promise<Status> {
  const [evidence, endpoints] = await Promise.all([
    gather(plan, connections, { load: true, packages }).evidence,
    probeEndpoints(plan, plan.port),
  ]);
  const endpoint = firstReachable(endpoints);
  const down = reasonsDown(evidence, !("noAnswer" in endpoint));
  if ("noAnswer" in endpoint) {
    down.push(`clients cannot connect to ${formatEndpoints(plan, plan.port)}: ${endpoint.noAnswer}`);
  }
  const certificate =
    "noAnswer" in endpoint ? undefined : examineValidity(plan, "the certificate", endpoint, evidence.at);
  // A cluster without containers has no other faults worth reporting.
  const findings = isAbsent(evidence)
    ? []
    : [
        ...(await examineAddress(evidence)),
        ...examine(evidence),
        ...(certificate ? [certificate, ...examineEndpoints(evidence, "proxy", plan.port, endpoints)] : []),
      ];
  const faults = findings.filter(({ ok, remedy }) => !ok || remedy !== undefined);
  const health = down.length > 0 ? "down" : faults.some(({ ok }) => !ok) ? "degraded" : "healthy";
  const members = Object.keys(evidence.containers).map((name) => {
    const { host } = containerPlanOf(plan, name);
    return { ...memberStatus(evidence, name), ...(host && { host }) };
  });
  const backups = findings.flatMap(({ check, ok, node, detail, remedy }) => {
    const prefix = plan.scopes.length > 1 && node ? `${node}: ` : "";
    return ok && (["backup", "archive", "packages", "upgrade"].includes(check) || (check === "site" && !remedy))
      ? [`${check}: ${prefix}${detail}`]
      : [];
  });
  return { stack: plan.stack, mode: plan.mode, health, down, faults, members, backups };
}

const isAbsent = ({ containers }: Evidence) => Object.values(containers).every(({ state }) => state === "absent");

/**
 * Why clients cannot write to their scope, which in mode logical is the publisher's. `isReachable`: the endpoint
 * accepts connections, so there is a primary, even if it cannot be inspected or is too busy to report its state.
 */
function reasonsDown(evidence: Evidence, isReachable: boolean): string[] {
  const { plan } = evidence;
  if (isAbsent(evidence)) {
    return [`the cluster has no containers: \`${commandLine("up")} --stack ${plan.stack}\` creates them`];
  }
  const scope = clientScope(plan);
  const { name: primary, server } = primaryOf(evidence, scope) ?? {};
  const leader = primary ?? membersOf(evidence, scope.name).find(({ role }) => role === "leader")?.name;
  const exhausted = leader && describeExhaustedConnections(evidence, scope, leader);
  if (exhausted) return [`no client can log in on ${leader}: ${exhausted}`];
  if (!server) return isReachable ? [] : ["no node accepts writes"];
  const { required, connected, blocked } = synchronousCommitState(server);
  return blocked
    ? [`commits are blocked on ${primary}; synchronous standbys connected: ${connected} of ${required}`]
    : [];
}

async function examineAddress({ plan, containers }: Evidence): Promise<Finding[]> {
  const lost = isMultiHost(plan) || containers.proxy?.state === "absent" ? undefined : await checkPublishAddress(plan);
  return lost ? [fail("address", lost, publishAddressRemedy)] : [];
}

function memberStatus(evidence: Evidence, name: string): MemberStatus {
  const { plan, containers, servers } = evidence;
  const { state, renamed, since = null } = containers[name]!;
  const common: MemberStatus = {
    name,
    role: null,
    state,
    timeline: null,
    syncState: null,
    lagBytes: null,
    lagSeconds: null,
    since,
    container: `${plan.stack}-${name}`,
  };
  const server = servers[name];
  if (server === undefined) return { ...common, role: containerPlanOf(plan, name).role };
  const scope = scopeOf(plan, name);
  const member = membersOf(evidence, scope.name).find((each) => each.name === name);
  const primaryRole = plan.logical
    ? (scope.follows ?? scope.name) === plan.logical.publisher
      ? "publisher"
      : "subscriber"
    : "primary";
  if ("noAnswer" in server) {
    // A server that has run out of connections still has its role.
    const isKnown = server.server === "full" || unreachableLeader(evidence, scope) === name;
    const role = isKnown && member ? (member.role === "leader" ? primaryRole : "standby") : null;
    const shownState = state === "running" ? (member?.state ?? "no answer") : renamed ? "renamed" : state;
    return { ...common, role, state: shownState };
  }
  if (!server.standby) return { ...common, role: primaryRole, state: "running", timeline: server.timeline };
  const primary = primaryOf(evidence, scope);
  const row = primary?.server.standbys.find((each) => each.name === name);
  return {
    ...common,
    role: "standby",
    // If the primary did not respond, use the state that Patroni reports.
    state: row?.state ?? (primary === undefined ? member?.state : undefined) ?? "not streaming",
    timeline: server.timeline,
    syncState: row?.syncState ?? null,
    lagBytes: row?.replayLag ?? null,
    lagSeconds: server.replayLagSeconds,
  };
}

export function renderStatus({ stack, mode, health, down, faults, members, backups }: Status): string {
  const now = Date.now();
  const hasHosts = members.some(({ host }) => host);
  const table = textTable(
    ["name", ...(hasHosts ? ["host"] : []), "role", "state", "timeline", "sync", "lag", "container", "since"],
    members.map((each) => [
      each.name,
      ...(hasHosts ? [each.host ?? ""] : []),
      each.role ?? "?",
      each.state,
      String(each.timeline ?? ""),
      each.syncState ?? "",
      formatLag(each.lagBytes, each.lagSeconds),
      each.container,
      each.since === null ? "" : formatAgo(now, each.since),
    ]),
  );
  return [
    ...(members.length > 0 ? [table] : []),
    `${stack} (${mode}): ${health}`,
    ...[...down, ...backups].map((line) => `  ${line}`),
    ...renderRemedies(faults),
  ].join("\n");
}
