import pg from "pg";
import { upgradeRole } from "../../cluster/config/patroni.ts";
import { bufferMemoryRemedy, checkBufferMemory, checkShmMemory, shmMemoryRemedy } from "../../cluster/nodes/memory.ts";
import { recloneAdvice } from "../../cluster/nodes/reclone.ts";
import { dockerCommand, isBeingUpgraded, psqlOnPrimary } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, note, pass, type Remedy, upRepairs } from "../../model/finding.ts";
import { paths } from "../../model/paths.ts";
import {
  declaredSettings,
  type Evidence,
  membersOf,
  parseOnce,
  reloadCommand,
  scopeOf,
} from "../../observe/evidence.ts";
import type { Server } from "../../observe/server.ts";
import { type Member, pendingChanges } from "../../postgres/patroni.ts";
import { psqlCommand, superuserPsql } from "../../util/commandLine.ts";
import { formatAgo, formatBytes } from "../../util/units.ts";

export function examineServer(evidence: Evidence, node: string, server: Server): Finding[] {
  return [
    ...examineParameters(evidence, node, server),
    examineAccess(evidence, node, server),
    examineChecksums(evidence, node, server),
    ...examineDiverged(evidence, node, server),
    ...examineBaseBackup(evidence, node, server),
  ];
}

/** Checks that a server runs with exactly the parameters in its configuration. */
function examineParameters(evidence: Evidence, node: string, server: Server): Finding[] {
  const { plan } = evidence;
  const up = upRepairs(plan);
  const scope = scopeOf(plan, node);
  const findings: Finding[] = [];
  const report = (detail: string, remedy: Remedy) => findings.push(fail("parameters", detail, remedy, node));

  const member = membersOf(evidence, scope.name).find(({ name }) => name === node) ?? {};
  const { pending_restart_reason: pending = {} }: Partial<Member> = member;
  // `examineSettings` compares the shared parameters with the declared ones. A node's own files take precedence.
  const shared = (server.dynamicConfiguration?.postgresql as { parameters?: object } | undefined)?.parameters;
  const own = ["patroni.yml", `${node}/node.yml`].map(
    (file) => parseOnce(plan.files[file]!).postgresql?.parameters ?? {},
  );
  const wanted: Record<string, unknown> = Object.assign({}, shared, ...own);
  // Patroni passes some parameters on the command line, which overrides later changes to the file.
  const running = { ...server.configured, ...server.startedWith };
  const different = Object.entries(wanted).filter(
    ([name, value]) => !(name in pending) && running[name.toLowerCase()] !== String(value),
  );
  const pendingRestart = pendingChanges(member);
  const reload = reloadCommand(evidence, node);
  const restart = `${dockerCommand(plan, "exec", node)} patronictl restart --force ${scope.name} ${node}`;
  for (const [name, value] of different) {
    const detail = `${name} is ${running[name.toLowerCase()] ?? "not set"}, not ${value}`;
    report(detail, name.toLowerCase() in server.startedWith ? restart : reload);
  }
  const { resources } = plan.nodes.find(({ name }) => name === node)!;
  const shortage = checkBufferMemory(resources.memory, wanted.shared_buffers?.toString());
  // Only a note with PostgreSQL's default `shared_buffers`: a small node works as long as its data is small.
  if (shortage) findings.push((wanted.shared_buffers ? fail : note)("parameters", shortage, bufferMemoryRemedy, node));
  const excess = checkShmMemory(resources, wanted.shared_buffers?.toString());
  if (excess) findings.push(note("parameters", excess, shmMemoryRemedy, node));
  if (pendingRestart.length > 0) report(`a restart is needed for ${pendingRestart.join(", ")}`, up);
  if (server.errors.length > 0) report(server.errors.join("; "), up);
  if (server.altered.length > 0) {
    const reset = `${superuserPsql(plan.stack, node)} -d postgres -c 'alter system reset all' -c 'select pg_reload_conf()'`;
    const remedy = `these override the stack file. If a value is to stay, first put it into \`parameters\` and run \`up\`; then ${reset}`;
    const finding = fail("parameters", `set by ALTER SYSTEM: ${server.altered.join(", ")}`, remedy, node);
    const affectsReplication = server.altered.some((setting) => /^(primary|recovery)_/.test(setting));
    // First, because no reload or restart corrects a value that is overridden.
    findings.unshift(affectsReplication ? breaking(finding, `replication ${node}`) : finding);
  }
  if (!server.loaded) report("the server has not read its configuration since it was changed", reload);
  return findings.length > 0 ? findings : [pass("parameters", "all applied", node)];
}

/** Checks that every network login needs TLS and a password, and that no superuser can log in over the network. */
function examineAccess(evidence: Evidence, node: string, server: Server): Finding {
  if (server.looseRules.length > 0) {
    const detail = `pg_hba.conf allows logins without TLS or SCRAM: ${server.looseRules.join(", ")}`;
    return fail("access", detail, reloadCommand(evidence, node), node);
  }
  // During an upgrade, pg_hba.conf admits the upgrade role, but only from other nodes.
  const isUpgraded = isBeingUpgraded(evidence.plan);
  const superusers = server.superusers.filter((role) => !(isUpgraded && role === upgradeRole));
  if (superusers.length > 0 && !server.standby) {
    const names = superusers.join(", ");
    const statements = superusers.map((role) => `alter role ${pg.escapeIdentifier(role)} nosuperuser`);
    const remedy = psqlCommand(psqlOnPrimary(evidence.plan, node), "postgres", statements);
    return fail("access", `superusers that can log in over the network: ${names}`, remedy, node);
  }
  if (server.indirectSuperusers.length > 0 && !server.standby) {
    const detail = `superusers, or their members, that the cluster did not create: ${server.indirectSuperusers.join(", ")}`;
    return note(
      "access",
      detail,
      "if no operator created them, treat the cluster as compromised: see SECURITY.md",
      node,
    );
  }
  return pass("access", "only with TLS and SCRAM", node);
}

/** Checks that data checksums are enabled, and that no page has failed verification. */
function examineChecksums(evidence: Evidence, node: string, { settings, checksumFailures }: Server): Finding {
  if (settings.data_checksums !== "on") {
    const remedy = "stop the cluster, and enable them with pg_checksums on every node";
    return fail("checksums", "data checksums are off", remedy, node);
  }
  if (checksumFailures > 0) {
    const remedy = `a new clone replaces the pages, and resets this counter. Check the node's disk; ${recloneAdvice(evidence, node)}`;
    return fail("checksums", `data corruption; page checksum failures: ${checksumFailures}`, remedy, node);
  }
  return pass("checksums", "on, no page damaged", node);
}

/** Reports data that was set aside before a rewind or a clone, because it may have commits that the primary lacks. */
function examineDiverged({ plan }: Evidence, node: string, { diverged }: Server): Finding[] {
  const scope = scopeOf(plan, node);
  return diverged.map(({ directory, transactions, last, forced }) => {
    const path = `${paths.dataVolume}/${directory}`;
    const server = `-o "${Object.entries(standalone)
      .map(([name, value]) => `-c ${name}=${value}`)
      .join(" ")}"`;
    const inspect = `pg_ctl start -D ${path} ${server}; psql -p 6432 ${plan.database}; pg_ctl stop -D ${path}`;
    const remedy = `to inspect the data: \`${dockerCommand(plan, "exec -it", node)} bash -c '${inspect}'\`; when it is no longer needed: ${dockerCommand(plan, "exec", node)} rm -r ${path}`;
    const missing = transactions
      ? `${transactions} transaction${transactions === 1 ? "" : "s"} up to ${last} did not reach the new primary`
      : "its WAL could not be examined, and may have commits that did not reach the primary";
    const cause = forced ? ", which was promoted by a forced failover" : "";
    const detail = `${missing}${cause}; the data was set aside in ${path}`;
    // With synchronous replication, an automatic failover never promotes a node that lacks an acknowledged commit.
    const isLost = declaredSettings(scope).standbys > 0 && !forced;
    return (isLost ? fail : note)("diverged", detail, remedy, node);
  });
}

/**
 * Parameters for opening set-aside data next to the node's own server, without replicating from the cluster or
 * archiving WAL. Only fatal errors are logged, because other messages would mix with psql's output.
 */
const standalone = {
  port: 6432,
  listen_addresses: "",
  primary_conninfo: "",
  recovery_target_timeline: "current",
  archive_mode: "off",
  max_logical_replication_workers: 0,
  log_min_messages: "fatal",
};

/** Reports the base backup from which a node was cloned. */
function examineBaseBackup({ at }: Evidence, node: string, { baseBackup }: Server): Finding[] {
  if (baseBackup === null) return [];
  const { at: takenAt, bytes, files, backup } = baseBackup;
  const source = backup ? ` of backup ${backup}` : "";
  return [
    pass("base-backup", `${formatBytes(bytes)} in ${files} files${source}, verified ${formatAgo(at, takenAt)}`, node),
  ];
}
