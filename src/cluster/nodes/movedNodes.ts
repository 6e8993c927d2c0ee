import { withoutUnreachableNodes } from "../../docker/clusterContainers.ts";
import { isMultiHost } from "../../model/addresses.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import { clientScope, hostOf } from "../../model/clusterPlan.ts";
import { hasTwoSites, onSameSite } from "../../model/sites.ts";
import { Patroni } from "../../postgres/patroni.ts";

/** A node on another host starts empty. Returns a refusal if no node stays in place, to serve clients and to be cloned. */
export async function checkNodeStays(applied: ClusterPlan, plan: ClusterPlan): Promise<string | undefined> {
  if (!isMultiHost(applied) || !isMultiHost(plan)) return undefined;
  const isKept = ({ name }: NodePlan) => plan.nodes.some((each) => each.name === name);
  const moves = (node: NodePlan) => {
    const [was, is] = [hostOf(applied, node.name), hostOf(plan, node.name)];
    return isKept(node) && was?.name !== is?.name && was?.docker !== is?.docker;
  };
  const scope = clientScope(applied);
  if (!applied.nodes.some((node) => node.scope === scope.name && moves(node))) return undefined;
  const reachable = await withoutUnreachableNodes(applied);
  const nodes = reachable.nodes.filter((node) => node.scope === scope.name);
  const leader =
    hasTwoSites(applied) && nodes.length > 0
      ? await new Patroni(reachable, clientScope(reachable)).leader()
      : undefined;
  const primary = nodes.find(({ name }) => name === leader?.name);
  const kept = (primary ? onSameSite(applied, primary, nodes) : nodes).filter(isKept);
  if (kept.length === 0 || !kept.every(moves)) return undefined;
  const names = kept.map(({ name }) => name).join(", ");
  return `${names} would start empty on another host, and no node with the data would stay in place to take over.
Use two edits. In the first, keep ${kept[0]!.name} on host ${kept[0]!.host}, and add or move another node${plan.logical ? " with `follows`" : ""}.`;
}
