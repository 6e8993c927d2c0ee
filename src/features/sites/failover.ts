import { containerOf } from "../../docker/clusterContainers.ts";
import { type ClusterPlan, containerPlanOf } from "../../model/clusterPlan.ts";
import { onSameSite } from "../../model/sites.ts";
import { withConnection } from "../../postgres/connections.ts";
import { commandLine } from "../../util/commandLine.ts";
import { say } from "../../util/progress.ts";
import { formatBytes } from "../../util/units.ts";
import { untilOrTimeout } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { readSiteReports, requestSiteChange, type SiteReport } from "./reports.ts";
import { awaitPromoted } from "./switchover.ts";

/** The primary site reports every 2 s, with a timeout of 3 s. */
const reportSeconds = 5;

/** Whether a node can be promoted only by overriding the other site: it is on the standby site, or waits for that site's consent. */
const needsTakeover = ({ is_standby, is_leader, may_write, position }: SiteReport): boolean =>
  position > 0 && (is_standby || (is_leader && !may_write));

export const takeoverCommand = ({ stack }: ClusterPlan, node: string): string =>
  `${commandLine("failover")} --stack ${stack} --to ${node} --allow-data-loss`;

/** The node with the most WAL among those that a forced failover could promote. */
const bestCandidate = (reports: readonly SiteReport[]): SiteReport | undefined =>
  reports.filter(needsTakeover).toSorted((a, b) => b.position - a.position)[0];

/** The node that a forced failover promotes by default: the standby site counts only if no node of the primary site reports. */
export function defaultCandidate(reports: readonly SiteReport[]): SiteReport | undefined {
  const primarySite = reports.filter(({ is_standby }) => !is_standby);
  return bestCandidate(primarySite.length > 0 ? primarySite : reports);
}

/**
 * Promotes a site without the consent of the other, and returns the new primary. Undefined if the failover is one within the
 * primary site.
 */
export async function failOverSite(
  plan: ClusterPlan,
  to: string | undefined,
  allowDataLoss: boolean,
): Promise<string | undefined> {
  const site = to === undefined ? plan.nodes : onSameSite(plan, containerPlanOf(plan, to), plan.nodes);
  const others = plan.nodes.filter((node) => !site.includes(node));
  // The other site is probably unreachable, and must not delay the failover.
  const reports = (await Promise.all([readSiteReports(plan, site), readSiteReports(plan, others, 3_000)])).flat();
  const target = to ? reports.filter(needsTakeover).find(({ node }) => node === to) : defaultCandidate(reports);
  if (target === undefined) return undefined;
  const primary = reports.find(({ is_writable }) => is_writable);
  if (primary) throw refusal(plan, target, `${primary.node} on site ${primary.site} accepts writes`);
  say(await describeData(plan, target, reports));
  if (!allowDataLoss) {
    throw new UserError(`Nothing was changed. If the other site can be started or reached again, nothing is lost.
If it is lost, make sure that no client writes there, then: ${takeoverCommand(plan, target.node)}`);
  }
  if (target.is_standby) await awaitSilence(plan, target);
  await requestSiteChange(plan, target.node, "/takeover", target.node);
  await awaitPromoted(plan, target.node);
  return target.node;
}

const refusal = ({ stack }: ClusterPlan, { node }: SiteReport, reason: string) =>
  new UserError(`Nothing was changed, because ${reason}.
For a planned change, which loses nothing: ${commandLine("switchover")} --stack ${stack} --to ${node}
To abandon that site, stop its nodes first.`);

async function describeData(plan: ClusterPlan, target: SiteReport, reports: readonly SiteReport[]): Promise<string> {
  const { rows } = await withConnection(containerOf(plan, target.node), (client) =>
    client.query("select pg_last_xact_replay_timestamp() as at"),
  );
  const time = rows[0].at
    ? `has the commits up to ${rows[0].at.toISOString()}`
    : "has replayed no commit since it started";
  const best = bestCandidate(reports)!;
  const behind =
    best.position > target.position
      ? ` ${best.node} has ${formatBytes(best.position - target.position)} more WAL.`
      : "";
  return `${target.node} on site ${target.site} ${time}.${behind}`;
}

/** Waits until the primary site has not reported for long enough: with fencing, until that site must have stopped writing. */
async function awaitSilence(plan: ClusterPlan, target: SiteReport): Promise<void> {
  const nodes = onSameSite(plan, containerPlanOf(plan, target.node), plan.nodes);
  const seconds = (target.fencing ?? 0) + reportSeconds;
  if (target.fencing && target.silence < seconds)
    say(
      `Waiting ${Math.ceil(seconds - target.silence)} s, until the other site has stopped writing (siteFencingSeconds).`,
    );
  const isSilent = async () => {
    const reports = await readSiteReports(plan, nodes);
    return (reports.length > 0 && reports.every(({ silence }) => silence > seconds)) || undefined;
  };
  if (!(await untilOrTimeout(isSilent, { timeout: 1000 * (seconds + 1), interval: 250 })))
    throw refusal(plan, target, `the primary site still reports to site ${target.site}`);
}
