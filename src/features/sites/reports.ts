import { setTimeout as delay } from "node:timers/promises";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { siteOf } from "../../model/sites.ts";
import { requestPatroni } from "../../postgres/patroni.ts";
import { UserError } from "../../util/userError.ts";

/** As `MAX_SILENCE` in the image's site_link.py. */
export const maxSilenceSeconds = 10;

/** A node's view of its site (`GET /site`). image/patroni_patches/site_rule.py explains the terms. */
export interface SiteReport {
  readonly node: string;
  readonly site: string;
  readonly term: number;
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
    const report = response?.status === 200 ? JSON.parse(response.body) : {};
    // The Patroni of an earlier release answers with its status.
    return "term" in report ? [{ ...report, site: siteOf(plan, node) }] : [];
  });
  return (await Promise.all(reports)).flat();
}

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
