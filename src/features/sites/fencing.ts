import { membersSeenBy } from "../../cluster/nodes/switchover.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { siteOf } from "../../model/sites.ts";
import { say } from "../../util/progress.ts";
import { untilOrTimeout } from "../../util/until.ts";
import { readSiteReportsThrough, type SiteReport } from "./reports.ts";

/** The primary site reports every 2 s, with a timeout of 3 s. */
const reportSeconds = 5;

/** A dead node stays a member until its lease of 20 s expires. An election in etcd restarts that time. */
const leaseExpirySeconds = 45;

/** The nodes of the standby site that hear from the primary site, and those that may. */
export interface Contacts {
  readonly heard: readonly string[];
  readonly unknown: readonly string[];
}

/**
 * Any one node of the standby site can keep the primary site writing, so each must be accounted for: by its own report,
 * or by having no lease in its site's etcd, without which it confirms nothing (`confirms` in site_rule.py).
 */
export class ContactTracker {
  private readonly nodes: readonly string[];
  private readonly fencing: number;
  private readonly absentSince = new Map<string, number>();

  /** `fencing`: in seconds; 0 without fencing. */
  constructor(nodes: readonly string[], fencing: number) {
    this.nodes = nodes;
    this.fencing = fencing;
  }

  /** `members`: the nodes that have a lease; empty if etcd did not answer. `now`: in seconds. */
  update(reports: readonly Pick<SiteReport, "node" | "silence">[], members: readonly string[], now: number): Contacts {
    const seconds = this.fencing + reportSeconds;
    const missing = this.nodes.filter((name) => !reports.some(({ node }) => node === name));
    for (const node of this.nodes) {
      const isAbsent = missing.includes(node) && members.length > 0 && !members.includes(node);
      if (isAbsent) this.absentSince.set(node, this.absentSince.get(node) ?? now);
      else this.absentSince.delete(node);
    }
    const isRuledOut = (node: string) => {
      const since = this.absentSince.get(node);
      return since !== undefined && (this.fencing === 0 || now - since > seconds);
    };
    return {
      heard: reports.filter(({ silence }) => silence <= seconds).map(({ node }) => node),
      unknown: missing.filter((node) => !isRuledOut(node)),
    };
  }
}

/**
 * Waits until the primary site has not reached `target`'s site for long enough: with fencing, until it must have
 * stopped writing. Returns the contacts that remain when waiting has not helped.
 */
export async function awaitSilence(plan: ClusterPlan, target: SiteReport): Promise<Contacts> {
  const nodes = plan.nodes.filter((node) => siteOf(plan, node) === target.site);
  // An edit may have reached only one site.
  const fencing = Math.max(target.fencing ?? 0, plan.siteFencingSeconds ?? 0);
  const seconds = fencing + reportSeconds;
  if (fencing && target.silence < seconds) {
    const left = Math.ceil(seconds - target.silence);
    say(`Waiting ${left} s, until the other site has stopped writing (siteFencingSeconds).`);
  }
  const names = nodes.map(({ name }) => name);
  const tracker = new ContactTracker(names, fencing);
  const started = performance.now() / 1000;
  let contacts: Contacts = { heard: [], unknown: [] };
  const isDecided = async () => {
    const isOverdue = performance.now() / 1000 - started > seconds + 1;
    const reports = await readSiteReportsThrough(plan, target.node, nodes);
    const members = reports.length < nodes.length ? await membersSeenBy(containerOf(plan, target.node)) : [];
    const before = contacts;
    contacts = tracker.update(
      reports,
      members.map(({ name }) => name),
      performance.now() / 1000,
    );
    for (const node of contacts.unknown.filter((each) => !before.unknown.includes(each)))
      say(`${node} does not answer. Waiting until it cannot be in contact with the other site.`);
    return (contacts.heard.length > 0 ? isOverdue : contacts.unknown.length === 0) || undefined;
  };
  await untilOrTimeout(isDecided, { timeout: 1000 * (seconds + leaseExpirySeconds), interval: 250 });
  return contacts;
}
