import { isDeepStrictEqual } from "node:util";
import { findMisplacedMembers } from "../../cluster/nodes/misplacedMembers.ts";
import { describeExtraWal, saveDataCommand } from "../../cluster/nodes/reclone.ts";
import { containerPlanOf, containersWithRole, psqlOnPrimary, type ScopePlan, slotOf } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, needing, pass, reaching, streamingTo, upRepairs } from "../../model/finding.ts";
import { onSameSite } from "../../model/sites.ts";
import {
  declaredSettings,
  type Evidence,
  membersOf,
  type Primary,
  permanentLogicalSlots,
  primaryOf,
  restartRemedy,
  serverOf,
} from "../../observe/evidence.ts";
import type { Server } from "../../observe/server.ts";
import { keepSettings } from "../../plan/settings.ts";
import { isDamaged } from "../../postgres/patroni.ts";
import { logsCommand, psqlCommand, superuserPsql, upRepairsText } from "../../util/commandLine.ts";
import { examineLeader, examineScheduledSwitchover } from "./leader.ts";

/** Checks one Patroni cluster: the primary, replication, synchronous commit and settings. */
export function examineCluster(evidence: Evidence, scope: ScopePlan): Finding[] {
  const primary = primaryOf(evidence, scope);
  return [
    ...examineAddresses(evidence, scope),
    ...examineLeader(evidence, scope),
    ...examineScheduledSwitchover(evidence, scope),
    ...(primary ? [...examineStandbys(evidence, scope, primary), ...examineDurability(evidence, scope, primary)] : []),
    ...examineSettings(evidence, scope),
  ];
}

/** Leaves out a node whose container is absent or serves: then the stack file has a new address that `up` has not applied yet. */
function examineAddresses(evidence: Evidence, scope: ScopePlan): Finding[] {
  return findMisplacedMembers(evidence.plan, membersOf(evidence, scope.name))
    .filter(({ name }) => !serverOf(evidence, name) && !/absent|unknown/.test(evidence.containers[name]?.state ?? ""))
    .map(({ name, detail, remedy }) => breaking(fail("host", detail, remedy, name), ...reaching(name)));
}

/** Checks from both sides that each standby streams from the primary, on its timeline, over TLS and from its own slot. */
function examineStandbys(evidence: Evidence, scope: ScopePlan, { name: primary, server }: Primary): Finding[] {
  const { plan } = evidence;
  const members = membersOf(evidence, scope.name);
  // Only from etcd does a standby learn which node to follow.
  const arbitersOf = (node: string) => {
    const arbiters = onSameSite(plan, containerPlanOf(plan, node), containersWithRole(plan, "arbiter"));
    return arbiters.length === 1 ? reaching(arbiters[0]!.name) : ["etcd" as const];
  };
  return scope.nodes.flatMap((node) => {
    const standby = serverOf(evidence, node);
    if (node === primary || standby === undefined || !standby.standby) return [];
    const fault = (detail: string, remedy = `see the node's log: ${logsCommand(plan.stack, node)}`) => [
      needing(fail("replication", detail, remedy, node), ...reaching(primary), ...arbitersOf(node)),
    ];
    const row = server.standbys.find(({ name }) => name === node);
    const member = members.find(({ name }) => name === node);
    if (member && isDamaged(member)) return []; // the check `data` reports it
    // A diverged standby stays connected, and keeps asking for its old timeline.
    const isFollowing = row !== undefined && standby.walEnd?.timeline === server.timeline;
    const extra = !isFollowing && describeExtraWal(standby, { name: primary, server });
    if (extra) {
      const detail = `does not stream from ${primary}, and ${extra}`;
      return [fail("replication", detail, extraWalRemedy(evidence, node), node)];
    }
    if (row === undefined) {
      const log = logsCommand(plan.stack, node);
      return fault(`does not stream from ${primary}`, `${restartRemedy(plan, node)}. The log has the reason: ${log}`);
    }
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
    if (members.length > 0 && !member) {
      return fault(
        "is streaming, but its Patroni is not responding, so it cannot be promoted",
        restartRemedy(plan, node),
      );
    }
    return [pass("replication", `streams from ${primary}, ${row.tls}, timeline ${server.timeline}`, node)];
  });
}

const extraWalRemedy = ({ plan }: Evidence, node: string): string =>
  `that WAL may have acknowledged commits, so do not re-clone the node or delete its volume. After a failover, Patroni rewinds it within seconds. If this persists, save its data: ${saveDataCommand(plan, node)}`;

/** How many synchronous standbys a commit needs, how many are connected, and whether commits are blocked as a result. */
export function synchronousCommitState({ settings, standbys }: Server) {
  const names = settings.synchronous_standby_names ?? "";
  const required = names === "" ? 0 : Number(/^(?:any|first)?\s*(\d+)\s*\(/i.exec(names)?.[1] ?? 1);
  const connected = standbys.filter(({ syncState }) => syncState === "quorum" || syncState === "sync").length;
  return { required, connected, blocked: required > connected && !skipsStandbys(settings.synchronous_commit ?? "on") };
}

const skipsStandbys = (value: string) => !/^(on|remote_apply|true|yes|1)$/i.test(value);

/** Describes an edit of Patroni's settings by which commits wait for fewer standbys than `declared`, however many are running. */
function describeWeakenedSettings({ dynamicConfiguration }: Server, declared: number): string | undefined {
  if (dynamicConfiguration === null) return undefined;
  const { synchronous_mode: mode, synchronous_node_count: count = 1 } = dynamicConfiguration;
  if (!/^(quorum|on|true|yes|1)$/i.test(String(mode)))
    return "Patroni's synchronous_mode is off, so commits do not wait for standbys";
  return Number(count) < declared
    ? `Patroni's synchronous_node_count is ${count}, but the stack file declares ${declared}`
    : undefined;
}

function examineDurability({ plan }: Evidence, scope: ScopePlan, { name: primary, server }: Primary): Finding[] {
  const { standbys: declared, strict } = declaredSettings(scope);
  const { required, connected, blocked } = synchronousCommitState(server);
  // A drain may leave fewer standbys than are declared.
  const inService = onSameSite(plan, containerPlanOf(plan, primary), plan.nodes).filter(
    (each) => each.scope === scope.name,
  );
  const findings: Finding[] = [];
  const report = (detail: string, remedy: string) => findings.push(fail("durability", detail, remedy, primary));
  const lacksStandbys = (detail: string) =>
    needing(
      fail("durability", detail, `start the missing standbys: ${upRepairsText(plan)}`, primary),
      ...scope.nodes.flatMap(streamingTo),
      "etcd",
    );
  const weakened = required < declared && describeWeakenedSettings(server, declared);
  if (blocked) {
    const detail = `commits are blocked; synchronous standbys connected: ${connected} of ${required}`;
    findings.push(breaking(lacksStandbys(detail), "commits"));
  } else if (weakened) {
    findings.push(fail("durability", weakened, upRepairs(plan), primary));
  } else if (required < Math.min(declared, inService.length - 1)) {
    const lowered = required === 0 ? `0${strict ? "" : " (dataDurability: preferred)"}` : required;
    const detail = `Patroni has lowered the number of synchronous standbys from ${declared} to ${lowered} until more are available`;
    findings.push(lacksStandbys(detail));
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
    const reset = psqlCommand(psqlOnPrimary(plan, primary), "postgres", [`alter ${target} reset synchronous_commit`]);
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
  const slots = permanentLogicalSlots(evidence, scope).join(", ");
  const warning = slots && `. Patroni then no longer copies these logical slots to the standbys: ${slots}`;
  return [fail("settings", detail, upRepairs(evidence.plan, warning))];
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
