import { describePendingPromotion } from "../../cluster/nodes/promotion.ts";
import {
  type ClusterPlan,
  containersWithRole,
  dockerCommand,
  isClientScope,
  type ScopePlan,
} from "../../model/clusterPlan.ts";
import {
  breaking,
  type Dependency,
  type Finding,
  fail,
  needing,
  note,
  pass,
  reaching,
  unknown,
  upRepairs,
} from "../../model/finding.ts";
import { isArbiterHealthy } from "../../observe/arbiter.ts";
import {
  describeExhaustedConnections,
  type Evidence,
  membersOf,
  serverOf,
  writableNodes,
} from "../../observe/evidence.ts";
import { exhaustedConnectionsRemedy } from "../../observe/sessions.ts";
import { isRunningPrimary } from "../../postgres/patroni.ts";
import { commandLine, logsCommand, upRepairsText } from "../../util/commandLine.ts";

/** Checks that exactly one node of a scope accepts writes, that it holds the leader key, and that clients can log in there. */
export function examineLeader(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan, patroni } = evidence;
  const view = patroni[scope.name]!;
  const writable = writableNodes(evidence, scope);
  const leader = "noAnswer" in view ? writable[0] : view.members.find(({ role }) => role === "leader")?.name;
  const stopsWrites = (finding: Finding) => (isClientScope(plan, scope.name) ? breaking(finding, "writes") : finding);
  const findings = examinePatroni(evidence, scope);
  for (const node of writable.filter((each) => each !== leader)) {
    const remedy = `writes on this node are not replicated. Stop it: ${dockerCommand(plan, "stop", node)}`;
    const detail = `accepts writes, but ${leader ?? "no node"} holds the leader key (risk of split brain)`;
    findings.push(breaking(fail("leader", detail, remedy, node), `replication ${node}`));
  }
  const exhausted = leader && describeExhaustedConnections(evidence, scope, leader);
  if (exhausted) {
    const remedy = exhaustedConnectionsRemedy(evidence.exhaustedConnections![leader]!);
    return [...findings, stopsWrites(needing(fail("connections", exhausted, remedy, leader), "commits", "locks"))];
  }
  if (writable.length > 0)
    return findings.length > 0 ? findings : [pass("leader", "is the only node that accepts writes", leader)];
  if (unreachableLeader(evidence, scope))
    return [...findings, pass("leader", "is the primary, according to the other nodes", leader)];
  return [...findings, stopsWrites(explainMissingPrimary(evidence, scope, leader))];
}

function examinePatroni(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan, patroni, containers, arbiter } = evidence;
  const view = patroni[scope.name]!;
  const [primary] = writableNodes(evidence, scope);
  if ("noAnswer" in view) {
    if (!primary || !isArbiterHealthy(arbiter)) return [];
    return [needing(fail("leader", view.noAnswer, logsCommand(plan.stack, primary)), ...electionNeeds(plan, scope))];
  }
  if (!view.pause) return [];
  const running = scope.nodes.filter((node) => containers[node]?.state === "running");
  const resume = `${patronictl(evidence, scope)} resume`;
  const paused = fail("leader", "Patroni is in maintenance mode (paused), so automatic failover is disabled", resume);
  // In maintenance mode, Patroni neither starts a server nor promotes one.
  const notStarted = running.filter((node) => !serverOf(evidence, node)).map((node) => `network ${node}` as const);
  return [breaking(paused, ...notStarted, ...(primary ? [] : ["writes" as const]))];
}

/** The command that runs `patronictl`, preferably on the primary, and otherwise on a running node. */
function patronictl(evidence: Evidence, scope: ScopePlan): string {
  const running = scope.nodes.filter((node) => evidence.containers[node]?.state === "running");
  const [node] = [...writableNodes(evidence, scope), ...running, ...scope.nodes];
  return `${dockerCommand(evidence.plan, "exec", node!)} patronictl`;
}

export function examineScheduledSwitchover(evidence: Evidence, scope: ScopePlan): Finding[] {
  const view = evidence.patroni[scope.name]!;
  if ("noAnswer" in view || !view.scheduled_switchover) return [];
  const { at, from, to = "any standby" } = view.scheduled_switchover;
  const remedy = `nothing, if that is intended. To cancel it: ${patronictl(evidence, scope)} flush --force ${scope.name} switchover`;
  return [note("leader", `a switchover to ${to} is scheduled for ${at}`, remedy, from)];
}

const electionNeeds = (plan: ClusterPlan, scope: ScopePlan): Dependency[] => [
  ...(isClientScope(plan, scope.name) ? ["writes" as const] : []),
  "etcd",
  ...scope.nodes.flatMap(reaching),
  ...containersWithRole(plan, "arbiter").flatMap(({ name }) => reaching(name)),
];

function explainMissingPrimary(evidence: Evidence, scope: ScopePlan, leader: string | undefined): Finding {
  const { plan, patroni, containers } = evidence;
  const log = logsCommand(plan.stack, leader ?? scope.nodes[0]!);
  const needs = electionNeeds(plan, scope);
  const isRunning = (node: string) => containers[node]?.state === "running";
  const unreachable = unreachableNodes(evidence, scope);
  // Any of these may be the primary, unless another node knows otherwise.
  const unresponsive = scope.nodes.filter(
    (node) => !serverOf(evidence, node) && (unreachable.includes(node) || isRunning(node)),
  );
  const view = patroni[scope.name]!;
  const isElectionKnown = !("noAnswer" in view);
  if (unresponsive.length > 0 && !isElectionKnown) {
    const detail = `cannot determine whether any node accepts writes: no response from ${unresponsive.join(" and ")}`;
    return needing(unknown("leader", detail, log), ...needs);
  }
  if (leader && !scope.nodes.includes(leader)) {
    const detail = `${leader} is the primary, but no longer in the stack file, so the proxy sends no client there`;
    return fail("leader", detail, upRepairs(plan));
  }
  if (leader && isRunning(leader)) {
    const server = serverOf(evidence, leader);
    const waitForReplay = `writes resume when replay has finished; if it does not advance, see the log: ${log}`;
    const finding = server
      ? fail("leader", describePendingPromotion(server), waitForReplay, leader)
      : fail("leader", "holds the leader key, but PostgreSQL is not responding there", log, leader);
    return needing(finding, "writes", ...reaching(leader));
  }
  if (isElectionKnown && view.pause) {
    const remedy = `Patroni holds no election in maintenance mode: ${patronictl(evidence, scope)} resume`;
    return needing(fail("leader", "no node accepts writes", remedy), ...needs);
  }
  const stopped = scope.nodes.filter((node) => !isRunning(node));
  if (stopped.length === 0 || !isElectionKnown) return needing(fail("leader", "no node accepts writes", log), ...needs);
  const waiting = `Patroni is waiting for ${stopped.join(" or ")}, which may have commits that the other nodes lack`;
  const failOver = `If that node is permanently lost: ${commandLine("failover")} --stack ${plan.stack}`;
  const finding = fail("leader", "no node accepts writes", `${waiting}: ${upRepairsText(plan)}. ${failOver}`);
  return needing({ ...finding, fallback: `${waiting}. ${failOver}` }, ...needs);
}

/**
 * Nodes that could not be inspected, because their host's Docker Engine is unreachable or their container was renamed.
 * Their servers may be running, and clients may be writing there.
 */
const unreachableNodes = ({ containers }: Evidence, { nodes }: ScopePlan): readonly string[] =>
  nodes.filter((node) => {
    const { state, renamed } = containers[node]!;
    return state === "unknown" || renamed !== undefined;
  });

/** The primary according to the other nodes, if it is a node that could not be inspected. */
export function unreachableLeader(evidence: Evidence, scope: ScopePlan): string | undefined {
  const leader = membersOf(evidence, scope.name).find(isRunningPrimary);
  return unreachableNodes(evidence, scope).find((node) => node === leader?.name);
}
