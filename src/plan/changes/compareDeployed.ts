import type { Change, Changes, Cost, Declared } from "../../model/change.ts";
import { withAddedChanges } from "../../model/change.ts";
import type { ContainerShape } from "../containerShapes.ts";
import { compareDeclarations } from "./compare.ts";
import { containerImpact } from "./containerImpact.ts";

/** What is known about a running cluster. */
export interface DeployedCluster {
  /** The last applied declaration, and those that an `up` has begun to apply since. Each has Patroni's current settings. */
  readonly applied: Declared;
  readonly unfinished: readonly Declared[];
  readonly containers: readonly ContainerShape[];
  /** The restarts for parameters that are written, but not in force yet. */
  readonly pendingRestarts: readonly Change[];
}

/** The impact of applying `declared` to a running cluster. */
export function compareDeployed(
  { applied, unfinished, containers, pendingRestarts }: DeployedCluster,
  declared: Declared,
): Changes {
  const changes = compareDeclarations(applied, declared);
  if (unfinished.length === 0) {
    const byCode = containerImpact(containers, declared, changes.list).map(
      (each): Change => ({ ...each, byCode: true }),
    );
    return withAddedChanges(changes, [...byCode, ...pendingRestarts]);
  }
  // Any part of an unfinished edit may be in force. That is no reason to refuse, least of all its revert.
  const sinceUnfinished = unfinished
    .flatMap((each) => compareDeclarations(each, declared).list)
    .filter(({ cost }) => cost !== "refused" && cost !== "rename");
  const distinct = new Map([...changes.list, ...sinceUnfinished].map((each) => [JSON.stringify(each), each]));
  const dueCosts = containerImpact(containers, declared, []).map(({ cost }) => cost);
  const list = [...distinct.values()].filter(({ cost }) => !containerCosts.includes(cost) || dueCosts.includes(cost));
  return withAddedChanges({ ...changes, list }, [...containerImpact(containers, declared, list), ...pendingRestarts]);
}

/** Whether such a change is still due, or already made, shows in the containers. */
const containerCosts: readonly Cost[] = ["network", "proxy", "pool", "replace", "service"];
