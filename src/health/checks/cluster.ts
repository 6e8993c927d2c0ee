import { isDeepStrictEqual } from "node:util";
import { describePendingPromotion } from "../../cluster/nodes/promotion.ts";
import { dockerCommand, type ScopePlan, slotOf } from "../../model/clusterPlan.ts";
import { type Finding, fail, pass, upRepairs } from "../../model/finding.ts";
import { isArbiterHealthy } from "../../observe/arbiter.ts";
import {
  declaredSettings,
  describeExhaustedConnections,
  type Evidence,
  membersOf,
  type Primary,
  primaryOf,
  serverOf,
  writableNodes,
} from "../../observe/evidence.ts";
import type { Server } from "../../observe/server.ts";
import { exhaustedConnectionsRemedy } from "../../observe/sessions.ts";
import { keepSettings } from "../../plan/settings.ts";
import { isRunningPrimary } from "../../postgres/patroni.ts";
import { commandLine, logsCommand, superuserPsql, upRepairsText } from "../../util/commandLine.ts";
import { examineDiskSpace } from "./disks.ts";

/** Checks one Patroni cluster: disk space, the primary, replication, synchronous commit and settings. */
export function examineCluster(evidence: Evidence, scope: ScopePlan): Finding[] {
  const primary = primaryOf(evidence, scope);
  return [
    ...examineDiskSpace(evidence, scope),
    ...examineLeader(evidence, scope),
    ...(primary ? [...examineStandbys(evidence, scope, primary), ...examineDurability(evidence, scope, primary)] : []),
    ...examineSettings(evidence, scope),
  ];
}

function examineLeader(evidence: Evidence, scope: ScopePlan): Finding[] {
  const { plan, patroni, containers } = evidence;
  const view = patroni[scope.name]!;
  const writable = writableNodes(evidence, scope);
  const log = logsCommand(plan.stack, scope.nodes[0]!);
  const findings: Finding[] = [];
  const unreachable = unreachableNodes(evidence, scope);
  // Any of these may be the primary, unless another node knows otherwise.
  const unresponsive = scope.nodes.filter(
    (node) => !serverOf(evidence, node) && (unreachable.includes(node) || containers[node]?.state === "running"),
  );
  const isPrimaryUnknown = writable.length === 0 && unresponsive.length > 0;
  let leader = writable[0];
  if (!("noAnswer" in view)) {
    leader = view.members.find(({ role }) => role === "leader")?.name;
    const resume = `${dockerCommand(plan, "exec", scope.nodes[0]!)} patronictl resume`;
    const paused = "Patroni is in maintenance mode (paused), so automatic failover is disabled";
    if (view.pause) findings.push(fail("leader", paused, resume));
  } else if (isArbiterHealthy(evidence.arbiter) && !isPrimaryUnknown) findings.push(fail("leader", view.noAnswer, log));
  for (const node of writable.filter((each) => each !== leader)) {
    const remedy = `writes on this node are not replicated. Stop it: ${dockerCommand(plan, "stop", node)}`;
    const detail = `accepts writes, but ${leader ?? "no node"} holds the leader lock (risk of split brain)`;
    findings.push(fail("leader", detail, remedy, node));
  }
  if (writable.length > 0)
    return findings.length > 0 ? findings : [pass("leader", "is the only node that accepts writes", leader)];
  const exhausted = leader && describeExhaustedConnections(evidence, scope, leader);
  if (exhausted) {
    const remedy = exhaustedConnectionsRemedy(evidence.exhaustedConnections![leader!]!);
    findings.push(fail("connections", exhausted, remedy, leader));
  } else if (isPrimaryUnknown && unreachableLeader(evidence, scope)) {
    findings.push(pass("leader", "is the primary, according to the other nodes", leader));
  } else if (isPrimaryUnknown && "noAnswer" in view) {
    const detail = `cannot determine whether any node accepts writes: no response from ${unresponsive.join(" and ")}`;
    findings.push(fail("leader", detail, unreachable.length > 0 ? "resolve the other failed checks first" : log));
  } else if (leader && !scope.nodes.includes(leader)) {
    const detail = `${leader} is the primary, but no longer in the stack file, so the proxy sends no client there`;
    findings.push(fail("leader", detail, upRepairs(plan)));
  } else if (leader && containers[leader]?.state === "running") {
    const server = serverOf(evidence, leader);
    const detail = server
      ? describePendingPromotion(server)
      : "holds the leader lock, but PostgreSQL is not responding there";
    const remedy = `${server ? "writes resume when replay has finished; if it does not advance, see the log: " : ""}${logsCommand(plan.stack, leader)}`;
    findings.push(fail("leader", detail, remedy, leader));
  } else {
    const stopped = scope.nodes.filter((node) => containers[node]?.state !== "running");
    const waitOrFailOver = `Patroni is waiting for ${stopped.join(" or ")}, which may have commits that the other nodes lack: ${upRepairsText(plan)}. If that node is permanently lost: ${commandLine("failover")} --stack ${plan.stack}`;
    findings.push(fail("leader", "no node accepts writes", stopped.length > 0 ? waitOrFailOver : log));
  }
  return findings;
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

/** Checks from both sides that each standby streams from the primary, on its timeline, over TLS and from its own slot. */
function examineStandbys(evidence: Evidence, scope: ScopePlan, { name: primary, server }: Primary): Finding[] {
  const { plan } = evidence;
  const members = membersOf(evidence, scope.name);
  return scope.nodes.flatMap((node) => {
    const standby = serverOf(evidence, node);
    if (node === primary || standby === undefined || !standby.standby) return [];
    const fault = (detail: string, remedy = `see the node's log: ${logsCommand(plan.stack, node)}`) => [
      fail("replication", detail, remedy, node),
    ];
    const row = server.standbys.find(({ name }) => name === node);
    if (row === undefined) return fault(`does not stream from ${primary}`);
    if (row.state !== "streaming") return fault(`does not stream from ${primary}: its state there is ${row.state}`);
    if (row.tls === null) return fault("streams without TLS");
    if (row.slot !== slotOf(node)) return fault(`streams from ${row.slot ?? "no slot"}, not from slot ${slotOf(node)}`);
    if (standby.timeline !== server.timeline) {
      return fault(`is on timeline ${standby.timeline}, and ${primary} on ${server.timeline}`);
    }
    if (standby.replayPaused) {
      const resume = `${superuserPsql(plan.stack, node)} -d postgres -c 'select pg_wal_replay_resume()'`;
      return fault("replay is paused", resume);
    }
    // Patroni drops a member that has not responded for 20 s.
    if (members.length > 0 && !members.some(({ name }) => name === node)) {
      // A hung Patroni does not exit by itself, so shorten Docker's stop timeout.
      const restart = dockerCommand(plan, "restart -t 10", node);
      return fault("is streaming, but its Patroni is not responding, so it cannot be promoted", restart);
    }
    return [pass("replication", `streams from ${primary}, ${row.tls}, timeline ${server.timeline}`, node)];
  });
}

/** How many synchronous standbys a commit needs, how many are connected, and whether commits are blocked as a result. */
export function synchronousCommitState({ settings, standbys }: Server) {
  const names = settings.synchronous_standby_names ?? "";
  const required = names === "" ? 0 : Number(/^(?:any|first)?\s*(\d+)\s*\(/i.exec(names)?.[1] ?? 1);
  const connected = standbys.filter(({ syncState }) => syncState === "quorum" || syncState === "sync").length;
  return { required, connected, blocked: required > connected && !skipsStandbys(settings.synchronous_commit ?? "on") };
}

const skipsStandbys = (value: string) => !/^(on|remote_apply|true|yes|1)$/i.test(value);

function examineDurability({ plan }: Evidence, scope: ScopePlan, { name: primary, server }: Primary): Finding[] {
  const { standbys: declared, strict } = declaredSettings(scope);
  const { required, connected, blocked } = synchronousCommitState(server);
  const findings: Finding[] = [];
  const report = (detail: string, remedy = `start the missing standbys: ${upRepairsText(plan)}`) =>
    findings.push(fail("durability", detail, remedy, primary));
  if (blocked) report(`commits are blocked; synchronous standbys connected: ${connected} of ${required}`);
  else if (required < declared) {
    const lowered = required === 0 ? `0${strict ? "" : " (dataDurability: preferred)"}` : required;
    report(
      `Patroni has lowered the number of synchronous standbys from ${declared} to ${lowered} until more are available`,
    );
  } else
    findings.push(
      pass("durability", `a commit waits for ${required || "no"} standby${required > 1 ? "s" : ""}`, primary),
    );
  if (declared === 0) return findings;
  const { synchronous_commit = "on" } = server.settings;
  if (skipsStandbys(synchronous_commit)) {
    report(
      `synchronous_commit is ${synchronous_commit}, so commits do not wait for standbys`,
      "remove it from `parameters`",
    );
  }
  for (const { target, value } of server.commitOverrides) {
    if (!skipsStandbys(value)) continue;
    const reset = `ALTER ${target.replace("role all", "role ALL")} RESET synchronous_commit;`;
    report(`${target} has synchronous_commit=${value}, so its commits do not wait for standbys`, reset);
  }
  return findings;
}

/** Checks Patroni's dynamic configuration for drift from the declared settings. */
function examineSettings(evidence: Evidence, scope: ScopePlan): Finding[] {
  const declared = declaredSettings(scope).all;
  const configs = scope.nodes.flatMap((node) => {
    // Maintenance mode is reported by `examineLeader`.
    const { pause: _, ...actual } = serverOf(evidence, node)?.dynamicConfiguration ?? {};
    return Object.keys(actual).length > 0 ? [actual] : [];
  });
  if (configs.length === 0) return [];
  const names = [...new Set(configs.flatMap((each) => differences(keepSettings(declared, each, evidence.plan), each)))];
  if (names.length === 0) return [pass("settings", "are as declared")];
  const detail = `Patroni's settings differ from the stack file: ${names.join(", ")}`;
  return [fail("settings", detail, upRepairs(evidence.plan))];
}

/** The paths that differ, such as `postgresql.parameters.work_mem`. Like Patroni, treats 100 and "100" as equal. */
function differences(declared: unknown, actual: unknown, path: readonly string[] = []): string[] {
  const isObject = (value: unknown): value is Record<string, unknown> =>
    typeof value === "object" && value !== null && !Array.isArray(value);
  if (!isObject(declared) || !isObject(actual)) {
    const same = isDeepStrictEqual(declared, actual) || String(declared) === String(actual);
    return same ? [] : [path.join(".")];
  }
  const keys = new Set([...Object.keys(declared), ...Object.keys(actual)]);
  return [...keys].flatMap((key) => differences(declared[key], actual[key], [...path, key]));
}
