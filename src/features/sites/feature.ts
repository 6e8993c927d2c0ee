import { allHosts, findHost, hostAndPort } from "../../model/addresses.ts";
import { type Change, change, difference } from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { wholeNumber } from "../../model/keys/schemas.ts";
import type { Section } from "../../model/keys/section.ts";
import { hasTwoSites, siteOf, sitesOf } from "../../model/sites.ts";

const keys = {
  siteFencingSeconds: {
    text: "With two sites: the primary site stops writes when it has not reached the other site for this long, and `failover` waits as long. See [Disaster recovery](../how-to/disaster-recovery.md#a-site-that-is-cut-off).",
    schema: wholeNumber(15, 3600),
    otherwise: "no fencing: a broken link never stops writes",
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    readonly siteFencingSeconds?: number;
  }
}

/** `hosts[].site`: a second site, which replicates asynchronously as a Patroni standby cluster. */
export const sites: Feature = {
  keys,
  read(root: Section<typeof keys>, spec) {
    const siteFencingSeconds = root.read("siteFencingSeconds");
    if (hasTwoSites(spec)) refuseUnsupported(root, spec);
    else if (siteFencingSeconds) root.refuse("siteFencingSeconds", "needs two sites", "no value", "remove it");
    return siteFencingSeconds ? { siteFencingSeconds } : {};
  },
  files(plan, at) {
    if (!hasTwoSites(plan)) return {};
    const nodes = plan.nodes.map((node) => [
      node.name,
      { site: siteOf(plan, node), ...at(node.name, "postgres"), api: hostAndPort(at(node.name, "patroni")) },
    ]);
    const topology = {
      first: siteOf(plan, plan.nodes[0]!),
      fencing: plan.siteFencingSeconds,
      hosts: Object.fromEntries(allHosts(plan).map(({ address, site }) => [address, site])),
      clients: plan.clientHosts?.map(({ address }) => address),
      nodes: Object.fromEntries(nodes),
    };
    return { "sites.json": `${JSON.stringify(topology, null, 1)}\n` };
  },
  // The nodes write these keys. The term outlives the second site, whose old data must not win if that site is added again.
  keepSettings: (settings, { site, standby_cluster }) =>
    site ? { ...settings, site, ...(standby_cluster !== undefined && { standby_cluster }) } : settings,
  edits: ({ spec: old }, { spec }) => [
    ...regroupedHosts(old, spec),
    ...change(
      "reload",
      difference("sites", sitesOf(old).join(", ") || undefined, sitesOf(spec).join(", ") || undefined),
    ),
    ...change(
      "reload",
      difference("siteFencingSeconds", old.siteFencingSeconds, spec.siteFencingSeconds),
      [],
      spec.siteFencingSeconds !== undefined && "a broken link, or the loss of the standby site, stops writes",
    ),
  ],
};

function refuseUnsupported({ faults }: Section<typeof keys>, spec: ClusterSpec): void {
  if (spec.mode === "logical")
    faults.add({ path: "mode", value: spec.mode, problem: "does not support two sites", allowed: "async, quorum" });
  if (spec.nodes.some(({ postgres }) => postgres !== undefined)) {
    const remedy = "remove the standby site, upgrade, and add that site again with new node names";
    faults.add({
      path: "hosts",
      problem: "has two sites, which a major upgrade does not support",
      allowed: "one site",
      remedy,
    });
  }
  const needed = 1 + (spec.synchronous?.number ?? 0);
  for (const site of sitesOf(spec)) {
    const count = spec.nodes.filter((node) => siteOf(spec, node) === site).length;
    if (count >= needed) continue;
    const reason = needed > 1 ? ", because only the primary's own site acknowledges commits" : "";
    faults.add({
      path: "nodes",
      problem: `has ${count} on site ${site}`,
      allowed: `at least ${needed} on each site${reason}`,
    });
  }
}

/** Sites may be renamed. But hosts that share an etcd cannot be separated, and two etcd clusters cannot be merged. */
function regroupedHosts(old: ClusterSpec, spec: ClusterSpec): Change[] {
  const kept = spec.hosts.flatMap(({ name }) => (name && findHost(old.hosts, name) ? { name, host: name } : []));
  const groupsIn = (each: ClusterSpec) =>
    [...Map.groupBy(kept, (host) => siteOf(each, host)).values()]
      .map((group) => group.map(({ name }) => name).join(" + "))
      .join(", ");
  const remedy = "a host cannot move to another site: remove it with one `up`, and add it with the next";
  return change("refused", difference("hosts by site", groupsIn(old), groupsIn(spec)), [], remedy);
}
