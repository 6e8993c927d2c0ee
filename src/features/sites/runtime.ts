import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { machineHasAddress } from "../../docker/ports.ts";
import { type ClusterPlan, dockerCommand } from "../../model/clusterPlan.ts";
import { type Finding, fail, note, pass } from "../../model/finding.ts";
import { hasTwoSites, siteOf, sitesOf } from "../../model/sites.ts";
import { type Evidence, serverOf } from "../../observe/evidence.ts";
import { formatBytes } from "../../util/units.ts";
import { defaultCandidate, takeoverCommand } from "./failover.ts";
import { maxSilenceSeconds, readSiteReports, type SiteReport } from "./reports.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** Only with two sites. `stateSite`: the site of this machine, if it is one of the hosts and has Pulumi's state in files. */
    readonly sites?: { readonly reports: readonly SiteReport[]; readonly stateSite: string | undefined };
  }
}

export const sites: RuntimeFeature = {
  observe: async (plan) =>
    hasTwoSites(plan) ? { sites: { reports: await readSiteReports(plan), stateSite: await findStateSite(plan) } } : {},
  examine(evidence) {
    if (!evidence.sites) return [];
    const { reports } = evidence.sites;
    const [primary, ...stale] = reports.filter(({ is_writable }) => is_writable).toSorted((a, b) => b.term - a.term);
    if (!primary) return examineWithoutPrimary(evidence.plan, reports);
    const splitBrain = stale
      .filter(({ site }) => site !== primary.site)
      .map(({ site }) => {
        const stops = reports
          .filter((each) => each.site === site)
          .map(({ node }) => dockerCommand(evidence.plan, "stop", node));
        return fail(
          "site",
          `split brain: site ${site} accepts writes, although site ${primary.site} has replaced it`,
          stops.join("; "),
        );
      });
    return splitBrain.length > 0
      ? splitBrain
      : [examineStandbySite(evidence, primary), ...examineDependencies(evidence, primary.site)];
  },
};

async function findStateSite({ hosts }: ClusterPlan): Promise<string | undefined> {
  if (!process.env.PULUMI_BACKEND_URL?.startsWith("file:")) return undefined;
  for (const { address, site } of hosts) if (await machineHasAddress(address)) return site;
  return undefined;
}

function examineWithoutPrimary(plan: ClusterPlan, reports: readonly SiteReport[]): Finding[] {
  const handover = reports.find((each) => each.handover)?.handover;
  const candidate = defaultCandidate(reports);
  // Other checks report a failure within the primary site.
  if (!candidate || (candidate.is_standby && !handover && candidate.silence < maxSilenceSeconds)) return [];
  const detail = handover
    ? `a switchover has stopped the old primary, but has not reached ${handover.to}`
    : candidate.is_standby
      ? `site ${candidate.site} has not heard from the primary site for ${Math.round(candidate.silence)} s`
      : `site ${candidate.site} accepts no writes until the other site confirms that it has not been promoted`;
  return [
    fail(
      "site",
      detail,
      `repair the other site, or the link. If that site is lost, and takes no writes: ${takeoverCommand(plan, candidate.node)}`,
    ),
  ];
}

function examineStandbySite(evidence: Evidence, primary: SiteReport): Finding {
  const site = sitesOf(evidence.plan).find((each) => each !== primary.site)!;
  const reports = evidence.sites!.reports.filter((each) => each.site === site);
  if (reports.some(({ system }) => system && system !== primary.system))
    return fail(
      "site",
      `site ${site} has another database than site ${primary.site}`,
      "remove that site with one `up`, delete its volumes, and add it again",
    );
  const rows = serverOf(evidence, primary.node)?.standbys ?? [];
  const lags = reports.flatMap(({ node, is_standby, silence }) => {
    const row = rows.find(({ name, state }) => name === node && state === "streaming");
    const seconds = serverOf(evidence, node)?.replayLagSeconds ?? 0;
    return row && is_standby && silence < maxSilenceSeconds ? { bytes: row.replayLag ?? 0, seconds } : [];
  });
  const [lag] = lags.toSorted((a, b) => a.bytes - b.bytes);
  if (lag)
    return pass(
      "site",
      `${primary.site} is primary; ${site} is ${lag.seconds.toFixed(1)} s and ${formatBytes(lag.bytes)} behind`,
    );
  return fail(
    "site",
    `site ${site} does not replicate from site ${primary.site}, so the loss of ${primary.site} would lose recent commits`,
    `check the hosts of ${site}, and that the sites reach each other at \`internalPorts\`; ${site} then catches up by itself`,
  );
}

/** Names what a disaster on the primary site would destroy besides its nodes. */
function examineDependencies({ plan, sites }: Evidence, site: string): Finding[] {
  const { backups } = plan;
  const findings: Finding[] = [];
  if (backups && !backups.repository.s3 && siteOf(plan, backups) === site) {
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
