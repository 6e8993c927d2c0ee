import {
  checkMounts,
  describeOutdated,
  findOutdated,
  mayNotLead,
  outdatedRemedy,
} from "../cluster/nodes/outdatedData.ts";
import { describePendingPromotion } from "../cluster/nodes/promotion.ts";
import { failOverSite } from "../features/sites/failover.ts";
import { readSiteReports } from "../features/sites/reports.ts";
import { lockWithoutWaiting } from "../lock/lockCluster.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { hasTwoSites } from "../model/sites.ts";
import { readServerState } from "../observe/server.ts";
import { Connections } from "../postgres/connections.ts";
import { isDamaged, type Patroni } from "../postgres/patroni.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr, writeStdout } from "../util/output.ts";
import { formatBytes } from "../util/units.ts";
import { UserError } from "../util/userError.ts";
import { findScope, loadPlanWithNode } from "./switchover.ts";

export interface FailoverOptions {
  readonly stack: string;
  readonly to?: string;
  readonly allowDataLoss?: boolean;
  readonly otherSiteNotPromoted?: boolean;
}

/**
 * Manual failover, for when Patroni promotes no node because each remaining one could lack committed rows. Reports how much WAL
 * each standby has, and promotes one only with `allowDataLoss`.
 */
export async function failover({ stack, to, allowDataLoss, otherSiteNotPromoted }: FailoverOptions): Promise<number> {
  const plan = await loadPlanWithNode(stack, to);
  await using _lock = lockWithoutWaiting(plan, "failover");
  const promoted = hasTwoSites(plan) && (await failOverSite(plan, to, allowDataLoss ?? false, otherSiteNotPromoted));
  if (promoted) {
    writeStdout(`${promoted} is now the primary. When the other site returns, it becomes the standby site.\n`);
    return 0;
  }
  const patroni = await findScope(plan, to);
  const leader = await patroni.leader();
  if (leader) throw new UserError(await describeLeader(patroni, leader.name, stack));
  const standbySite = hasTwoSites(plan)
    ? (await readSiteReports(plan)).flatMap((each) => (each.is_standby ? each.node : []))
    : [];
  const responding = (await readWalPositions(patroni)).filter(({ name }) => !standbySite.includes(name));
  const positions = withoutDamaged(plan, responding, to);
  const newestTimeline = Math.max(...positions.map(({ timeline }) => timeline));
  const best = positions.find(({ name, timeline }) => (to === undefined ? timeline === newestTimeline : name === to));
  const upCommand = `${commandLine("up")} --stack ${stack}`;
  if (best === undefined) {
    throw new UserError(`${to ? `${to} is not` : "No standby is"} responding: \`${upCommand}\` starts stopped nodes.`);
  }
  const lines = positions.map(
    ({ name, lsn }) => `  ${name}: has received ${formatBytes(positions[0]!.lsn - lsn)} less`,
  );
  lines[0] = `  ${positions[0]!.name}: has received the most WAL`;
  writeStderr(`${lines.join("\n")}\n`);
  warnOfOutdatedData(plan, positions, standbySite);
  if (!allowDataLoss) {
    throw new UserError(
      `No node is the primary: Patroni promotes only a node that is certain to have every acknowledged commit.
If the old primary, or another standby, can be started, nothing is lost: \`${upCommand}\`.
If they are gone for good, promote ${best.name} and lose the rows that only they had: ${commandLine("failover")} --stack ${stack} --to ${best.name} --allow-data-loss`,
    );
  }
  const response = await patroni.request(best.name, "POST", "/failover", { candidate: best.name });
  if (response?.status !== 200) {
    throw new UserError(`Patroni refuses: ${response?.body ?? `${best.name} is not responding`}`);
  }
  writeStdout(`${best.name} is now the primary.\n`);
  return 0;
}

/** A damaged node may appear to have the most WAL. Throws a UserError if `to` is damaged, or no other node responds. */
export function withoutDamaged(plan: ClusterPlan, nodes: readonly WalPosition[], to?: string): WalPosition[] {
  const [damaged, usable] = [findOutdated(nodes.filter(isDamaged)), nodes.filter((node) => !isDamaged(node))];
  if (damaged.length === 0) return usable;
  const reason = describeOutdated(damaged);
  if (usable.length === 0)
    throw new UserError(`No node can be promoted: ${reason}.\nWhat to do: ${outdatedRemedy(plan, damaged)}`);
  if (damaged.some(({ name }) => name === to))
    throw new UserError(`${to} cannot be promoted: ${reason}.\nWithout --to, this command shows the other nodes.`);
  writeStderr(`Warning: ${reason}.\n`);
  return usable;
}

function warnOfOutdatedData(plan: ClusterPlan, nodes: readonly WalPosition[], standbySite: readonly string[]): void {
  const outdated = findOutdated(nodes).filter(mayNotLead);
  if (outdated.length === 0) return;
  const names = outdated.map(({ name }) => name);
  writeStderr(`Warning: ${describeOutdated(outdated)}.\nTo lose nothing, ${checkMounts(plan, names)}.\n`);
  if (standbySite.length === 0) return;
  const command = `${commandLine("failover")} --stack ${plan.stack} --to ${standbySite[0]}`;
  writeStderr(`The other site may have newer data: ${command}\n`);
}

/** Explains why there is no failover while a node holds the leader key, which does not imply that it accepts writes. */
async function describeLeader(patroni: Patroni, leader: string, stack: string): Promise<string> {
  await using connections = new Connections();
  const server = await connections.useIfUp(patroni.container(leader), (client) => readServerState(client, "postgres"));
  const details = `Details: ${commandLine("status")} --stack ${stack}`;
  if (server === undefined) return `${leader} holds the leader key, but PostgreSQL does not answer there. ${details}`;
  if (server.standby) return `${leader} ${describePendingPromotion(server)}. ${details}`;
  return `${leader} is the primary, so no failover is needed. For a planned change: ${commandLine("switchover")} --stack ${stack}`;
}

interface WalPosition {
  readonly name: string;
  readonly lsn: number;
  readonly timeline: number;
  readonly tags?: object;
}

/** The end of the WAL that each responding node has received, in bytes, highest first. */
async function readWalPositions(patroni: Patroni): Promise<WalPosition[]> {
  const positions = patroni.scope.nodes.map(async (name) => {
    const response = await patroni.request(name, "GET", "/patroni");
    const { xlog, timeline, tags } = JSON.parse(response?.body ?? "{}");
    if (!xlog) return [];
    const lsn = Math.max(xlog.received_location ?? 0, xlog.replayed_location ?? 0);
    return [{ name, lsn, timeline: timeline ?? 0, tags }];
  });
  return (await Promise.all(positions)).flat().sort((a, b) => b.lsn - a.lsn);
}
