import {
  editGuard,
  type Guards,
  pass,
  refuse,
  refuseIf,
  refuseIfThrows,
  repairFirst,
  unknown,
  type Verdict,
} from "../../cluster/guard.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { imageNameOf } from "../../docker/images.ts";
import type { Changes, Cost } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { hasTwoSites, siteOf } from "../../model/sites.ts";
import { commandLine } from "../../util/commandLine.ts";
import { refuseEmptyPrimarySite } from "./emptySite.ts";
import { maxSilenceSeconds, readSiteReports } from "./reports.ts";

export const siteGuards: Guards = {
  target: [
    {
      subject: "whether the primary site has data",
      async check({ plan, record }) {
        const running = (await record)?.plan ?? plan;
        return refuseIfThrows(() => refuseEmptyPrimarySite(running));
      },
    },
  ],
  edit: [
    editGuard("whether the remaining site is primary", ({ applied, plan }) => checkSiteRemoval(applied.plan, plan)),
    editGuard("the link between the sites", async ({ applied, plan, changes, image }) =>
      refuseIf(await checkSiteLink(applied.plan, plan, changes, image)),
    ),
  ],
};

/** Does not pass if an edit keeps the nodes of one site only, and that site is not known to be primary. */
async function checkSiteRemoval(applied: ClusterPlan, plan: ClusterPlan): Promise<Verdict> {
  if (!hasTwoSites(applied)) return pass();
  const kept = applied.nodes.filter((old) =>
    plan.nodes.some(({ name, host = old.host }) => name === old.name && host === old.host),
  );
  if (new Set(kept.map((node) => siteOf(applied, node))).size !== 1) return pass();
  const reports = await readSiteReports(applied, kept);
  if (reports.some(({ is_writable }) => is_writable)) return pass();
  const silent = kept.map(({ name }) => name).filter((name) => reports.every(({ node }) => node !== name));
  if (silent.length > 0 && !reports.some(({ is_standby }) => is_standby))
    return unknown(`Patroni does not answer on ${silent.join(", ")}`, repairFirst);
  return refuse(`This edit keeps only site ${siteOf(applied, kept[0]!)}, which does not accept writes. Undo the edit, and first: ${commandLine("switchover")} --stack ${plan.stack} --to ${kept[0]!.name}
If the other site is lost, use \`failover\` instead.`);
}

const rollingCosts: readonly Cost[] = ["replace", "restart", "restartTwice", "primaryFirst"];

/**
 * Returns a refusal if an edit restarts nodes while the link is broken: each restart would wait for the standby site to stream. An edit
 * of addresses or ports passes, because it may be the repair. So does any edit while a site's nodes are down.
 */
async function checkSiteLink(
  applied: ClusterPlan,
  plan: ClusterPlan,
  { list }: Changes,
  image: string,
): Promise<string | undefined> {
  if (!hasTwoSites(applied) || applied.files["sites.json"] !== plan.files["sites.json"]) return undefined;
  const reports = await readSiteReports(applied);
  const standbys = reports.filter(({ is_standby }) => is_standby);
  const primary = reports.find(({ is_writable }) => is_writable);
  if (!primary || !standbys[0] || standbys.some(({ silence }) => silence < maxSilenceSeconds)) return undefined;
  const isRolling =
    list.some(({ cost }) => rollingCosts.includes(cost)) ||
    (await imageNameOf(containerOf(applied, primary.node))) !== image;
  if (!isRolling) return undefined;
  return `This edit restarts nodes, but site ${standbys[0].site} has not heard from site ${primary.site} for ${Math.round(standbys[0].silence)} s. Repair the link between the sites, and run \`up\` again.`;
}
