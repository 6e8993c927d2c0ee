import { allHosts, findHost } from "../../model/addresses.ts";
import type { Change, Changes, Cost, Declared } from "../../model/change.ts";
import { change, mergeAcrossNodes, withAddedChanges } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { allContainers } from "../../model/clusterPlan.ts";
import { lookUp } from "../../util/lookUp.ts";
import type { ContainerShape } from "../containerShapes.ts";
import { findReplacements, needsFullStop } from "../containerShapes.ts";

/** By container: the names of the Docker arguments that differ. */
type ChangedArgs = Readonly<Record<string, readonly string[]>>;

/** The cost of replacing a container, by the program that it runs. That is also known for one that is no longer declared. */
export function costOf({ name, command: [program] }: Pick<ContainerShape, "name" | "command">): Cost {
  if (program === "node") return "replace";
  if (program === "pool") return "pool";
  return name.startsWith("proxy") ? "proxy" : "service";
}

function isReported(list: readonly Change[], container: Pick<ContainerShape, "name" | "command">): boolean {
  const cost = costOf(container);
  const covering: readonly Cost[] = cost === "replace" ? ["replace", "clone", "remove"] : [cost];
  return list.some(
    (each) =>
      ["create", "network"].includes(each.cost) ||
      (covering.includes(each.cost) && (each.nodes.length === 0 || each.nodes.includes(container.name))),
  );
}

/** The changes for replacing containers, except for those that are `reported` already. */
export function replacementChanges(
  plan: ClusterPlan,
  changedArgs: ChangedArgs,
  reported: readonly Change[] = [],
): Change[] {
  const containers = new Map(allContainers(plan).map((each) => [each.name, each]));
  const replacementOf = (name: string) => {
    const [container, keys = []] = [containers.get(name)!, lookUp(changedArgs, name)];
    if (keys.length === 0 || isReported(reported, container)) return [];
    return change(costOf(container), [`container changed: ${keys.join(", ")}`], [name]);
  };
  const nodes = plan.nodes.map(({ name }) => name);
  const others = [...containers.keys()].filter((name) => !nodes.includes(name));
  return [...mergeAcrossNodes(nodes, replacementOf), ...others.flatMap(replacementOf)];
}

/** Adds the containers that Pulumi replaces although no edit explains it, because the image or the code differs. */
export function withReplacedContainers(changes: Changes, plan: ClusterPlan, changedArgs: ChangedArgs): Changes {
  const added = replacementChanges(plan, changedArgs, changes.list);
  return withAddedChanges(
    changes,
    added.map((each) => ({ ...each, byCode: true })),
  );
}

/**
 * The changes for the `existing` containers that `declared` replaces or removes, except for those that are `reported`. A key's
 * own change says why a container is replaced; this makes sure that no key can leave a replacement out.
 */
export function containerImpact(
  existing: readonly ContainerShape[],
  declared: Declared,
  reported: readonly Change[],
): Change[] {
  const { plan } = declared;
  if (reported.some(({ cost }) => cost === "refused" || cost === "network")) return [];
  if (needsFullStop(existing, plan))
    return change("network", ["the containers have another `subnet` or other `internalPorts`"]);
  // The removal of a host is a change of its own.
  const removed = existing
    .filter(
      ({ name, host }) => findHost(allHosts(plan), host) && !allContainers(plan).some((each) => each.name === name),
    )
    .filter((each) => !isReported(reported, each));
  return [
    ...replacementChanges(plan, findReplacements(existing, declared), reported),
    ...removed.flatMap((each) =>
      change(costOf(each) === "replace" ? "remove" : costOf(each), ["removed"], [each.name]),
    ),
  ];
}
