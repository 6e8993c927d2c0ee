import { type Change, change, type Declared } from "../../model/change.ts";
import type { ContainerPlan } from "../../model/clusterPlan.ts";

/**
 * Refuses edits in which a node would get a port that a later node still holds. Nodes are replaced one at a time, in declared
 * order, so both would have to be down at once. Any other container is stopped when its port is needed (reconcile/rollout.ts).
 */
export function portConflicts(before: Declared, after: Declared): readonly Change[] {
  if (before.spec.internalPorts !== after.spec.internalPorts) return []; // all nodes are stopped first
  return after.plan.nodes.flatMap((node, index) => {
    const later = after.plan.nodes.slice(index + 1).map(({ name }) => name);
    const sharedPort = (old: ContainerPlan) =>
      node.ports.find((port) => old.host === node.host && old.ports.some(({ external }) => external === port.external));
    const holder = before.plan.nodes.find((old) => later.includes(old.name) && sharedPort(old));
    if (holder === undefined) return [];
    const { key, external } = sharedPort(holder)!;
    const remedy =
      key === "internalPorts"
        ? `ports are assigned in the order of \`nodes\`: declare ${node.name} after ${holder.name}`
        : `give ${holder.name} an unused \`directPort\` first, and run \`up\``;
    return change("refused", [`${node.name} would get port ${external}, which ${holder.name} still has`], [], remedy);
  });
}
