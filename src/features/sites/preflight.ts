import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { hasTwoSites, siteOf } from "../../model/sites.ts";
import { commandLine } from "../../util/commandLine.ts";
import { readSiteReports } from "./reports.ts";

/** Returns a refusal if an edit keeps the nodes of one site only, and that site is not known to be primary. */
export async function checkSiteRemoval(applied: ClusterPlan, plan: ClusterPlan): Promise<string | undefined> {
  if (!hasTwoSites(applied)) return undefined;
  const kept = applied.nodes.filter((old) =>
    plan.nodes.some(({ name, host = old.host }) => name === old.name && host === old.host),
  );
  if (new Set(kept.map((node) => siteOf(applied, node))).size !== 1) return undefined;
  if ((await readSiteReports(applied, kept)).some(({ is_writable }) => is_writable)) return undefined;
  return `This edit keeps only site ${siteOf(applied, kept[0]!)}, which does not accept writes. Undo the edit, and first: ${commandLine("switchover")} --stack ${plan.stack} --to ${kept[0]!.name}
If the other site is lost, use \`failover\` instead.`;
}
