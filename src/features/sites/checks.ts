import { type ClusterPlan, type ContainerPlan, containerPlanOf, dockerCommand } from "../../model/clusterPlan.ts";
import {
  breaking,
  type Dependency,
  type Finding,
  fail,
  needing,
  note,
  pass,
  reaching,
  streamingTo,
  unknown,
} from "../../model/finding.ts";
import { siteOf } from "../../model/sites.ts";
import { type Evidence, serverOf } from "../../observe/evidence.ts";
import { logsCommand } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";
import { canResume, defaultCandidate, resumeCommand, takeoverCommand } from "./candidate.ts";
import { describeEmptySite } from "./emptySite.ts";
import { maxSilenceSeconds, otherSite, type SiteReport } from "./reports.ts";

/** The check `site`. Pure. */
export function examineSites(evidence: Evidence): Finding[] {
  if (!evidence.sites) return [];
  const { plan, sites } = evidence;
  const [primary] = sites.reports.filter(({ is_writable }) => is_writable).toSorted((a, b) => b.term - a.term);
  if (!primary) return examineWithoutPrimary(evidence);
  const other = otherSite(plan, primary.site);
  if (!sites.reports.some(({ site, is_writable }) => site === other && is_writable))
    return [examineStandbySite(evidence, primary), ...examineDependencies(evidence, primary.site)];
  const detail = `split brain: site ${other} accepts writes, although site ${primary.site} has replaced it`;
  const stops = nodesOn(plan, other).map(({ name }) => dockerCommand(plan, "stop", name));
  return [breaking(fail("site", detail, `\`${stops.join("; ")}\``), ...networks(containersOn(plan, other)))];
}

const containersOn = (plan: ClusterPlan, site: string) => plan.containers.filter((each) => siteOf(plan, each) === site);
const nodesOn = (plan: ClusterPlan, site: string) => plan.nodes.filter((each) => siteOf(plan, each) === site);
const arbitersOn = (plan: ClusterPlan, site: string) =>
  containersOn(plan, site).filter(({ role }) => role === "arbiter");
const dependencies = (containers: readonly ContainerPlan[]) =>
  containers.map(({ name }): Dependency => `container ${name}`);
const networks = (containers: readonly ContainerPlan[]) => containers.map(({ name }): Dependency => `network ${name}`);

/** A node reports only while its Patroni and its site's etcd work. */
function missingReports(plan: ClusterPlan, nodes: readonly ContainerPlan[]): Finding {
  const detail = `the state of the sites is not known: no report from ${nodes.map(({ name }) => name).join(", ")}`;
  const finding = unknown("site", detail, `see the node's log: ${logsCommand(plan.stack, nodes[0]!.name)}`);
  const needed = [...nodes, ...arbitersOn(plan, siteOf(plan, nodes[0]!)!)];
  return needing(finding, "etcd", ...needed.flatMap(({ name }) => reaching(name)));
}

function examineWithoutPrimary(evidence: Evidence): Finding[] {
  const { plan } = evidence;
  const { reports, successorOfEmptySite } = evidence.sites!;
  const writable = plan.nodes.filter(({ name }) => serverOf(evidence, name)?.standby === false);
  if (writable.length > 0) return [missingReports(plan, writable)];
  if (successorOfEmptySite) {
    const { detail, remedy } = describeEmptySite(plan, successorOfEmptySite);
    const empty = containersOn(plan, otherSite(plan, successorOfEmptySite.site));
    return [breaking(fail("site", detail, remedy), "writes", "etcd", ...dependencies(empty))];
  }
  const candidate = defaultCandidate(reports);
  // Other checks report a failure within the primary site.
  return candidate ? [examineCandidate(evidence, candidate)] : [];
}

/** Explains why `candidate` is not promoted, although no node is known to accept writes. */
function examineCandidate(evidence: Evidence, candidate: SiteReport): Finding {
  const { plan } = evidence;
  const { reports } = evidence.sites!;
  const { site, node } = candidate;
  const other = otherSite(plan, site);
  const unreachable = containersOn(plan, other).filter(({ name }) => evidence.containers[name]?.state === "unknown");
  const outage = (detail: string, remedy: string) =>
    breaking(fail("site", detail, remedy), "writes", ...dependencies(unreachable));
  if (canResume(candidate, reports)) {
    return outage(
      `site ${site} accepts no writes until site ${other} confirms that it has not been promoted`,
      `if nobody has promoted ${other}, \`${resumeCommand(plan)}\` resumes writes now. ` +
        `They also resume when ${other} is reachable again`,
    );
  }
  const takeover =
    `if site ${other} is lost, and no client writes there: \`${takeoverCommand(plan, node)}\`. ` +
    `If you can repair ${other} or the link instead, nothing is lost`;
  const handover = reports.find((each) => each.handover)?.handover;
  if (handover) return outage(`a switchover has stopped the old primary, but has not reached ${handover.to}`, takeover);
  if (!candidate.is_standby) return outage(`site ${other} has replaced site ${site}, but has no primary`, takeover);
  const silence = Math.min(...reports.filter((each) => each.site === site).map((each) => each.silence));
  if (silence < maxSilenceSeconds) return missingReports(plan, nodesOn(plan, other));
  const detail = `site ${site} has not heard from the primary site for ${Math.round(silence)} s`;
  if (unreachable.length > 0) return outage(detail, takeover);
  // The hosts answer, so the nodes can probably be started, which loses nothing.
  const fallback = `If site ${other} is lost, and no client writes there: ${takeoverCommand(plan, node)}`;
  const remedy = `see the node's log: \`${logsCommand(plan.stack, nodesOn(plan, other)[0]!.name)}\`. ${fallback}`;
  const needs = dependencies([...nodesOn(plan, other), ...arbitersOn(plan, other)]);
  return needing({ ...fail("site", detail, remedy), fallback }, "etcd", ...needs);
}

function examineStandbySite(evidence: Evidence, primary: SiteReport): Finding {
  const { plan } = evidence;
  const site = otherSite(plan, primary.site);
  const nodes = nodesOn(plan, site);
  const reports = evidence.sites!.reports.filter((each) => each.site === site);
  if (primary.system && reports.some(({ system }) => system && system !== primary.system)) {
    const detail = `site ${site} has another database than site ${primary.site}`;
    const remedy = `find out which of the two databases you need. Only if that of site ${site} can be discarded: remove that site with one \`up\`, delete its volumes, and add it again`;
    return breaking(fail("site", detail, remedy), ...networks(nodes));
  }
  const streams = serverOf(evidence, primary.node)?.standbys.filter(({ state }) => state === "streaming");
  if (!streams) return missingReports(plan, [containerPlanOf(plan, primary.node)]);
  const inContact = reports.filter(({ is_standby, silence }) => is_standby && silence < maxSilenceSeconds);
  const lags = inContact.flatMap(({ node }) => {
    const bytes = streams.find(({ name }) => name === node)?.replayLag;
    const server = serverOf(evidence, node);
    return server && typeof bytes === "number" ? { bytes, seconds: server.replayLagSeconds } : [];
  });
  const [lag] = lags.toSorted((a, b) => a.bytes - b.bytes);
  if (lag) {
    const time = lag.seconds === null ? "" : `${lag.seconds.toFixed(1)} s and `;
    return pass("site", `${primary.site} is primary; ${site} is ${time}${formatBytes(lag.bytes)} behind`);
  }
  const isStreaming = nodes.some((node) => streams.some(({ name }) => name === node.name));
  if (reports.length === 0 && isStreaming) return missingReports(plan, nodes);
  const detail =
    `site ${site} does not replicate from site ${primary.site}, ` +
    `so the loss of ${primary.site} would lose recent commits`;
  if (reports.length > 0 && inContact.length === 0) {
    const remedy = `repair the link: the sites must reach each other at \`internalPorts\`. ${site} then catches up by itself`;
    return breaking(fail("site", detail, remedy), ...networks(containersOn(plan, site)));
  }
  const remedy = `see the node's log: ${logsCommand(plan.stack, nodes[0]!.name)}`;
  const needs = [...nodes.flatMap(({ name }) => streamingTo(name)), ...dependencies(arbitersOn(plan, site))];
  return needing(fail("site", detail, remedy), ...needs);
}

/** Names what a disaster on the primary site would destroy besides its nodes. */
function examineDependencies({ plan, sites }: Evidence, site: string): Finding[] {
  const { backups } = plan;
  const findings: Finding[] = [];
  if (
    backups &&
    [backups, backups.second ?? backups].every((each) => !each.repository.s3 && siteOf(plan, each) === site)
  ) {
    const remedy = "use `backups.s3`, or set `backups.host` to a host of the other site";
    findings.push(note("site", `the only backups are on the primary site, ${site}`, remedy));
  }
  if (sites!.stateSite === site) {
    const detail = `Pulumi's state is in files on the primary site, ${site}; \`failover\` works without it, but \`up\` does not`;
    const remedy = "keep the state and its passphrase elsewhere: see docs/how-to/disaster-recovery.md";
    findings.push(note("site", detail, remedy));
  }
  return findings;
}
