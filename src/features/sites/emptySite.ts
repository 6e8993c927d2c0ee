import { containerOf, findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { ignoreNotFound, ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { hasTwoSites, siteOf } from "../../model/sites.ts";
import { UserError } from "../../util/userError.ts";
import { bestCandidate, takeoverCommand } from "./candidate.ts";
import { maxSilenceSeconds, otherSite, readSiteReports, type SiteReport } from "./reports.ts";

/** If every node of the primary site is known to have no data, returns the standby site's best node. */
export async function findSuccessorOfEmptySite(
  plan: ClusterPlan,
  reports: readonly SiteReport[],
  unreachableHosts?: ReadonlyMap<string | undefined, string>,
): Promise<SiteReport | undefined> {
  const candidate = bestCandidate(reports);
  if (!candidate?.is_standby || candidate.silence < maxSilenceSeconds) return undefined;
  if (reports.some(({ site, position }) => site !== candidate.site && position > 0)) return undefined;
  const nodes = plan.nodes.filter((node) => siteOf(plan, node) !== candidate.site);
  const unreachable = unreachableHosts ?? (await findUnreachableHosts(plan));
  if (nodes.length === 0 || nodes.some(({ host }) => unreachable.has(host))) return undefined;
  const results = await Promise.all(nodes.map((node) => isKnownEmpty(plan, node)));
  return results.every(Boolean) ? candidate : undefined;
}

/** Fails for a folder that cannot be read, which may have data. */
const isEmptyScript = `cd ${paths.dataVolume} || exit
[ ! -e ${paths.data} ] || { files=$(ls -A ${paths.data}) && [ -z "$files" ]; }`;

async function isKnownEmpty(plan: ClusterPlan, node: NodePlan): Promise<boolean> {
  const container = containerOf(plan, node.name);
  const result = await Shell.in(container).run(isEmptyScript).catch(ignoreNotRunning);
  if (result) return result.exitCode === 0;
  // A folder outlives its volume.
  if (node.dataFolder) return false;
  return (await container.engine.getVolume(node.volumeMount.volume).inspect().catch(ignoreNotFound)) === undefined;
}

export function describeEmptySite(plan: ClusterPlan, { node, site }: SiteReport): { detail: string; remedy: string } {
  const empty = otherSite(plan, site);
  return {
    detail: `the primary site, ${empty}, has no data; site ${site} has a copy`,
    remedy:
      `\`${takeoverCommand(plan, node)}\` promotes that copy. ` +
      `If the disks of ${empty} are only not mounted, mount them and restart its hosts instead`,
  };
}

/** Throws a UserError if the primary site has no data: `up` would wait for a primary that is never elected. */
export async function refuseEmptyPrimarySite(plan: ClusterPlan): Promise<void> {
  if (!hasTwoSites(plan)) return;
  const successor = await findSuccessorOfEmptySite(plan, await readSiteReports(plan));
  if (!successor) return;
  const { detail, remedy } = describeEmptySite(plan, successor);
  throw new UserError(`No primary can be elected: ${detail}.\n${remedy}.\nThen run \`up\` again.`);
}
