import { setTimeout as delay } from "node:timers/promises";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { hostAndPort, serviceAddress } from "../../model/addresses.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { siteOf, sitesOf } from "../../model/sites.ts";
import { requestPatroni } from "../../postgres/patroni.ts";
import { UserError } from "../../util/userError.ts";

/** As `MAX_SILENCE` in the image's site_link.py. */
export const maxSilenceSeconds = 10;

/** A node's view of its site (`GET /site`). image/patroni_patches/site_rule.py explains the terms. */
export interface SiteReport {
  readonly node: string;
  readonly site: string;
  readonly term: number;
  /** The highest term that this node has heard of. An earlier release does not report it. */
  readonly highest_term?: number;
  readonly is_standby: boolean;
  readonly is_leader: boolean;
  readonly is_writable: boolean;
  readonly may_write: boolean;
  readonly system: string | null;
  /** In bytes of WAL; 0 if the server is not running. */
  readonly position: number;
  /** On a standby site: seconds since the primary site last reported to this node. */
  readonly silence: number;
  readonly fencing: number | null;
  readonly handover: { readonly to: string } | null;
  readonly is_handing_over: boolean;
  /** Why this node has cancelled its last switchover. */
  readonly handover_error: string | null;
}

/** The reports of the nodes that respond in time, in declared order. */
export async function readSiteReports(
  plan: ClusterPlan,
  nodes = plan.nodes,
  timeoutMs = 10_000,
): Promise<SiteReport[]> {
  const timeout = delay(timeoutMs, undefined, { ref: false });
  const reports = nodes.map(async (node) => {
    const response = await Promise.race([requestPatroni(containerOf(plan, node.name), "GET", "/site"), timeout]);
    return response?.status === 200 ? parseReport(plan, node, response.body) : [];
  });
  return (await Promise.all(reports)).flat();
}

/** As `readSiteReports`, but asks from the node `via`, which also reaches nodes whose Docker Engine does not answer. */
export async function readSiteReportsThrough(
  plan: ClusterPlan,
  via: string,
  nodes: readonly NodePlan[],
): Promise<SiteReport[]> {
  const get = `curl -sf --noproxy '*' --max-time 3 --cacert ${paths.ca} --cert ${paths.certificate} "https://$1/site"`;
  const reports = nodes.map(async (node) => {
    if (node.name === via) return readSiteReports(plan, [node]);
    const address = hostAndPort(serviceAddress(plan.hosts, node, "patroni"));
    const result = await Shell.in(containerOf(plan, via)).run(get, address).catch(ignoreNotRunning);
    return result?.exitCode === 0 ? parseReport(plan, node, result.stdout) : [];
  });
  return (await Promise.all(reports)).flat();
}

function parseReport(plan: ClusterPlan, node: NodePlan, body: string): SiteReport[] {
  const report = JSON.parse(body);
  // The Patroni of an earlier release answers with its status.
  return "term" in report ? [{ ...report, site: siteOf(plan, node) }] : [];
}

export const otherSite = (plan: ClusterPlan, site: string): string => sitesOf(plan).find((each) => each !== site)!;

/** Asks a node to change its site's role. Throws a UserError if the node refuses. */
export async function requestSiteChange(
  plan: ClusterPlan,
  node: string,
  path: "/handover" | "/takeover",
  to: string,
): Promise<void> {
  const response = await requestPatroni(containerOf(plan, node), "POST", path, { to });
  if (response?.status !== 200)
    throw new UserError(`Patroni on ${node} did not confirm the request. It is safe to repeat this command.`);
  const { error } = JSON.parse(response.body);
  if (error) throw new UserError(`${to} was not promoted: ${error}.`);
}
