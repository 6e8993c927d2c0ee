import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { machineHasAddress } from "../../docker/ports.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { hasTwoSites } from "../../model/sites.ts";
import { examineSites } from "./checks.ts";
import { findSuccessorOfEmptySite } from "./emptySite.ts";
import { readSiteReports, type SiteReport } from "./reports.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** Only with two sites. */
    readonly sites?: {
      readonly reports: readonly SiteReport[];
      /** The site of this machine, if it is one of the hosts and has Pulumi's state in files. */
      readonly stateSite: string | undefined;
      /** The node to promote, if the primary site has no data. */
      readonly successorOfEmptySite?: SiteReport | undefined;
    };
  }
}

export const sites: RuntimeFeature = {
  async observe(plan) {
    if (!hasTwoSites(plan)) return {};
    const [reports, unreachable] = await Promise.all([readSiteReports(plan), findUnreachableHosts(plan)]);
    const successorOfEmptySite = await findSuccessorOfEmptySite(plan, reports, unreachable);
    return { sites: { reports, successorOfEmptySite, stateSite: await findStateSite(plan) } };
  },
  examine: examineSites,
};

async function findStateSite({ hosts }: ClusterPlan): Promise<string | undefined> {
  if (!process.env.PULUMI_BACKEND_URL?.startsWith("file:")) return undefined;
  for (const { address, site } of hosts) if (await machineHasAddress(address)) return site;
  return undefined;
}
