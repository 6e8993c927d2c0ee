import packageJson from "../../package.json" with { type: "json" };
import { examineValidity } from "../cluster/pki/validity.ts";
import { formatEndpoints } from "../cluster/proxy/connectionString.ts";
import { type EndpointState, firstReachable, probeEndpoints } from "../cluster/proxy/endpointProbe.ts";
import { endpointNeeds, endpointRemedy, examineEndpoints } from "../cluster/proxy/unreachableEndpoints.ts";
import { checkPublishAddress, publishAddressRemedy } from "../docker/ports.ts";
import { withoutDrainedHosts } from "../features/drain/runtime.ts";
import { isMultiHost } from "../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, containersWithRole } from "../model/clusterPlan.ts";
import { breaking, type Finding, fail, needing } from "../model/finding.ts";
import {
  type Evidence,
  type GatherOptions,
  membersOf,
  type NoAnswer,
  primaryOf,
  scopeOf,
} from "../observe/evidence.ts";
import type { Connections } from "../postgres/connections.ts";
import { commandLine } from "../util/commandLine.ts";
import { textTable } from "../util/textTable.ts";
import { formatAgo } from "../util/units.ts";
import { examine } from "./checks/examine.ts";
import { unreachableLeader } from "./checks/leader.ts";
import { diagnose } from "./diagnose.ts";
import { gather } from "./gather.ts";
import { describeImpact, type Impact, reasonsDown } from "./impact.ts";
import { formatLag, renderRemedies } from "./report.ts";

/** What `status --json` prints. */
export interface Status extends Impact {
  readonly stack: string;
  readonly mode: string;
  /** Of this command, which may be newer than the one that ran the last `up`. */
  readonly version: string;
  /** `down`: clients cannot write. `degraded`: they can, but a check has failed or has no evidence. */
  readonly health: "healthy" | "degraded" | "down";
  /** Why clients cannot write. */
  readonly down: readonly string[];
  /** The failed checks and the notes, each with its remedy. Each root cause precedes its consequences. */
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
  return (await readStatusWithEvidence(plan, connections, packages)).status;
}

/** `readStatus`, with the evidence from which the status was derived. */
export async function readStatusWithEvidence(
  plan: ClusterPlan,
  connections: Connections,
  packages?: GatherOptions["packages"],
): Promise<{ status: Status; evidence: Evidence }> {
  const first = await readOnce(plan, connections, packages);
  // A busy host can miss one timeout. If nothing else is wrong, the cluster is degraded only if that happens twice.
  const isInconclusive =
    first.status.health === "degraded" && first.status.faults.every(({ result }) => result !== "bad");
  return isInconclusive ? readOnce(plan, connections, packages) : first;
}

async function readOnce(declared: ClusterPlan, connections: Connections, packages: GatherOptions["packages"]) {
  const plan = await withoutDrainedHosts(declared);
  const [evidence, endpoints] = await Promise.all([
    gather(plan, connections, { load: true, packages }).evidence,
    probeEndpoints(plan, plan.port),
  ]);
  const endpoint = firstReachable(endpoints);
  const down = isAbsent(evidence)
    ? [`the cluster has no containers: \`${commandLine("up")} --stack ${plan.stack}\` creates them`]
    : reasonsDown(evidence, !("noAnswer" in endpoint));
  if ("noAnswer" in endpoint) down.push(describeUnreachable(plan, endpoint));
  // A cluster without containers has no other faults worth reporting.
  const findings = isAbsent(evidence)
    ? []
    : [...(await examineAddress(evidence)), ...examine(evidence), ...examineProxies(evidence, endpoints)];
  const faults = diagnose(plan, findings).filter(({ remedy }) => remedy !== undefined);
  const health = down.length > 0 ? "down" : faults.some(({ ok }) => !ok) ? "degraded" : "healthy";
  const members = Object.keys(evidence.containers).map((name) => {
    const { host } = containerPlanOf(plan, name);
    return { ...memberStatus(evidence, name), ...(host && { host }) };
  });
  const backups = findings.flatMap(({ check, ok, node, detail, remedy }) => {
    const prefix = (plan.scopes.length > 1 || check === "client-host") && node ? `${node}: ` : "";
    return ok &&
      (["backup", "archive", "packages", "upgrade"].includes(check) ||
        (["site", "client-host", "second-backup", "copies"].includes(check) && !remedy))
      ? [`${check}: ${prefix}${detail}`]
      : [];
  });
  const impact = describeImpact(evidence, findings, down);
  if (!plan.backups) backups.push("backup: no backups are taken: they are turned off");
  const { stack, mode } = plan;
  const status: Status = {
    stack,
    mode,
    version: packageJson.version,
    health,
    ...impact,
    down,
    faults,
    members,
    backups,
  };
  return { status, evidence };
}

const isAbsent = ({ containers }: Evidence) => Object.values(containers).every(({ state }) => state === "absent");

const describeUnreachable = (plan: ClusterPlan, { noAnswer }: NoAnswer) =>
  `clients cannot connect to ${formatEndpoints(plan, plan.port)}: ${noAnswer}`;

function examineProxies(evidence: Evidence, endpoints: readonly EndpointState[]): Finding[] {
  const { plan, at } = evidence;
  const endpoint = firstReachable(endpoints);
  if (!("noAnswer" in endpoint))
    return [
      examineValidity(plan, "the certificate", endpoint, at),
      ...examineEndpoints(evidence, "proxy", plan.port, endpoints),
    ];
  if (endpoint.expired) return [examineValidity(plan, "the certificate", endpoint.expired, at)];
  const proxies = containersWithRole(plan, "proxy").map(({ name }) => name);
  const finding = fail("clients", describeUnreachable(plan, endpoint), endpointRemedy(plan, proxies[0]!, endpoint));
  return [breaking(needing(finding, ...endpointNeeds(plan, proxies)), "logins")];
}

async function examineAddress({ plan, containers }: Evidence): Promise<Finding[]> {
  const lost = isMultiHost(plan) || containers.proxy?.state === "absent" ? undefined : await checkPublishAddress(plan);
  const published = plan.containers
    .filter(({ ports }) => ports.length > 0)
    .map(({ name }) => `container ${name}` as const);
  return lost ? [breaking(fail("address", lost, publishAddressRemedy), ...published)] : [];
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
    ? (scope.replicatesFrom ?? scope.name) === plan.logical.publisher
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

export function renderStatus(status: Status): string {
  const { stack, mode, version, health, clients, recovery, faults, members } = status;
  const summary = [...status.backups, `version: postgres-cluster ${version}`];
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
  const headline = `${stack} (${mode}): ${health}`;
  const indent = (lines: readonly string[]) => lines.map((line) => `  ${line}`);
  if (health === "healthy") return [table, headline, ...indent(summary), ...renderRemedies(faults)].join("\n");
  const details = members.length > 0 ? ["", table, ...indent(summary)] : [];
  return [headline, ...indent([clients, recovery]), ...renderRemedies(faults), ...details].join("\n");
}
