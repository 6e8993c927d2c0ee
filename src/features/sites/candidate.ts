import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { commandLine } from "../../util/commandLine.ts";
import type { SiteReport } from "./reports.ts";

/** Whether a node can be promoted only by overriding the other site: it is on the standby site, or waits for consent. */
export const needsTakeover = ({ is_standby, is_leader, may_write, position }: SiteReport): boolean =>
  position > 0 && (is_standby || (is_leader && !may_write));

/** The node with the most WAL among those that a forced failover could promote. */
export const bestCandidate = (reports: readonly SiteReport[]): SiteReport | undefined =>
  reports.filter(needsTakeover).toSorted((a, b) => b.position - a.position)[0];

/**
 * The node that a forced failover promotes by default. The standby site counts only if no node of the primary site
 * reports. Of two sites that both were primary, the later one counts.
 */
export function defaultCandidate(reports: readonly SiteReport[]): SiteReport | undefined {
  const primarySites = reports.filter(({ is_standby }) => !is_standby);
  if (primarySites.length === 0) return bestCandidate(reports);
  const newest = Math.max(...primarySites.map(({ term }) => term));
  return bestCandidate(primarySites.filter(({ term }) => term === newest));
}

/** Whether a candidate is on the primary site, and no node knows of a later promotion. */
export const canResume = (candidate: SiteReport, reports: readonly SiteReport[]): boolean =>
  !candidate.is_standby &&
  reports.every(({ term, highest_term = 0 }) => Math.max(term, highest_term) <= candidate.term);

export const takeoverCommand = ({ stack }: ClusterPlan, node: string): string =>
  `${commandLine("failover")} --stack ${stack} --to ${node} --allow-data-loss`;

export const resumeCommand = ({ stack }: ClusterPlan): string =>
  `${commandLine("failover")} --stack ${stack} --other-site-not-promoted`;
