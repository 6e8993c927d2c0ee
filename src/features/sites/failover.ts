import { setTimeout as delay } from "node:timers/promises";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { type ClusterPlan, containerPlanOf, dockerCommand, type NodePlan } from "../../model/clusterPlan.ts";
import { onSameSite, siteOf } from "../../model/sites.ts";
import { psqlSession, withConnection } from "../../postgres/connections.ts";
import { commandLine } from "../../util/commandLine.ts";
import { say } from "../../util/progress.ts";
import { formatBytes } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import {
  bestCandidate,
  canResume,
  defaultCandidate,
  needsTakeover,
  resumeCommand,
  takeoverCommand,
} from "./candidate.ts";
import { findSuccessorOfEmptySite } from "./emptySite.ts";
import { awaitSilence } from "./fencing.ts";
import { otherSite, readSiteReports, requestSiteChange, type SiteReport } from "./reports.ts";
import { awaitPromoted } from "./switchover.ts";

/** The other site is probably unreachable, and must not delay the failover. */
const otherSiteTimeoutMs = 3_000;

/**
 * Promotes a site without the consent of the other, and returns the new primary. Undefined if the failover is one within the
 * primary site. `otherSiteNotPromoted`: the operator confirms what the primary site is waiting to hear from the other.
 */
export async function failOverSite(
  plan: ClusterPlan,
  to: string | undefined,
  allowDataLoss: boolean,
  otherSiteNotPromoted = false,
): Promise<string | undefined> {
  const site = to === undefined ? plan.nodes : onSameSite(plan, containerPlanOf(plan, to), plan.nodes);
  const others = plan.nodes.filter((node) => !site.includes(node));
  const [writable, ...perSite] = await Promise.all([
    findWritableServer(plan),
    readSiteReports(plan, site),
    readSiteReports(plan, others, otherSiteTimeoutMs),
  ]);
  const reports = perSite.flat();
  const target = to
    ? reports.filter(needsTakeover).find(({ node }) => node === to)
    : (defaultCandidate(reports) ?? (await findSuccessorOfEmptySite(plan, reports)));
  if (target === undefined) return undefined;
  const primary = reports.find(({ is_writable }) => is_writable)?.node ?? writable?.name;
  if (primary)
    throw refusal(plan, target, `${primary} on site ${siteOf(plan, containerPlanOf(plan, primary))} accepts writes`);
  if (!canResume(target, reports)) {
    say(await describeData(plan, target, reports));
    if (!allowDataLoss) throw takeoverNeedsConsent(plan, target);
  } else if (!otherSiteNotPromoted && !allowDataLoss) throw resumeNeedsConsent(plan, target);
  if (target.is_standby) await refuseWhileInContact(plan, target);
  await requestSiteChange(plan, target.node, "/takeover", target.node);
  await awaitPromoted(plan, target.node);
  return target.node;
}

/** Asks the servers themselves: a primary whose etcd is down sends no report, but may keep writing. */
async function findWritableServer(plan: ClusterPlan): Promise<NodePlan | undefined> {
  const timeout = delay(otherSiteTimeoutMs, undefined, { ref: false });
  const script = `${psqlSession}; psql -XAtc "select pg_is_in_recovery()"`;
  const queries = plan.nodes.map(({ name }) => Shell.in(containerOf(plan, name)).run(script).catch(ignoreNotRunning));
  const results = await Promise.all(queries.map((query) => Promise.race([query, timeout])));
  return plan.nodes.find((_, index) => results[index]?.stdout === "f");
}

const takeoverNeedsConsent = (plan: ClusterPlan, { node }: SiteReport) =>
  new UserError(`Nothing was changed. If the other site can be started or reached again with its data, nothing is lost.
If it is lost, make sure that no client writes there, then: ${takeoverCommand(plan, node)}`);

function resumeNeedsConsent(plan: ClusterPlan, { site }: SiteReport): UserError {
  const other = otherSite(plan, site);
  return new UserError(`Nothing was changed. Site ${site} resumes writes by itself when it reaches site ${other}.
If nobody has promoted ${other}, this resumes them now, and loses nothing: ${resumeCommand(plan)}`);
}

const refusal = ({ stack }: ClusterPlan, { node }: SiteReport, reason: string) =>
  new UserError(`Nothing was changed, because ${reason}.
For a planned change, which loses nothing: ${commandLine("switchover")} --stack ${stack} --to ${node}
To abandon that site, stop its nodes first.`);

async function refuseWhileInContact(plan: ClusterPlan, target: SiteReport): Promise<void> {
  const { heard, unknown } = await awaitSilence(plan, target);
  if (heard.length > 0)
    throw refusal(plan, target, `the primary site still reports to ${heard.join(", ")} on site ${target.site}`);
  if (unknown.length === 0) return;
  const restarts = unknown.map((node) => dockerCommand(plan, "restart", node)).join(" && ");
  throw new UserError(`Nothing was changed. Not answering, but possibly in contact with the primary site: ${unknown.join(", ")}.
Run \`${restarts}\`, or power off what you cannot reach. Then repeat this command.`);
}

/** A standby that has replayed no commit since its start has all commits before the checkpoint at which it started. */
const dataAgeQuery =
  "select greatest(pg_last_xact_replay_timestamp(), checkpoint_time) as at from pg_control_checkpoint()";

async function describeData(plan: ClusterPlan, target: SiteReport, reports: readonly SiteReport[]): Promise<string> {
  const { rows } = await withConnection(containerOf(plan, target.node), (client) => client.query(dataAgeQuery));
  const best = bestCandidate(reports)!;
  const behind =
    best.position > target.position
      ? ` ${best.node} has ${formatBytes(best.position - target.position)} more WAL.`
      : "";
  return `${target.node} on site ${target.site} has the commits up to ${rows[0].at.toISOString()}.${behind}`;
}
