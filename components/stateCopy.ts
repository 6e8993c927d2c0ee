import * as pulumi from "@pulumi/pulumi";
import { withDockerHost } from "../src/docker/engine.ts";
import { preflightDrift } from "../src/pulumi/programVariables.ts";
import { exportResources, saveStateCopy, subtreeOf } from "../src/pulumi/stateCopy.ts";
import { withoutResources } from "../src/pulumi/unreachableHosts.ts";
import type { ClusterContext } from "./context.ts";
import { log, qualifiedStackName } from "./runtime.ts";

/**
 * Saves the cluster's part of Pulumi's state on its hosts, for `adopt`: once the containers exist, in case their verification
 * fails, and again after that. The `up` command does this itself, when Pulumi has ended.
 */
export function keepStateCopy(
  { parent, plan, dockerHost }: ClusterContext,
  name: string,
  containers: readonly pulumi.Resource[],
  verification: pulumi.Output<string>,
): void {
  if (pulumi.runtime.isDryRun() || process.env[preflightDrift] !== undefined) return;
  const save = async (address: string | undefined, declared?: readonly string[]) => {
    const state = (await exportResources(qualifiedStackName())).filter((each) => !each.delete);
    // Pulumi deletes these resources only after the program has ended.
    const undeclared = declared ? [...subtreeOf(state, declared[0]!)].filter((urn) => !declared.includes(urn)) : [];
    await withDockerHost(address, () => saveStateCopy(plan, name, withoutResources(state, new Set(undeclared))));
  };
  const warn = ({ message }: Error) => log("warn", `${plan.stack}: the state was not saved for \`adopt\`: ${message}`);
  const urnsOf = (resources: readonly pulumi.Resource[]) => pulumi.all(resources.map(({ urn }) => urn));
  const first = pulumi.all([dockerHost, urnsOf(containers)]).apply(([address]) => save(address).catch(warn));
  pulumi
    .all([dockerHost, urnsOf(withDescendants(parent)), first, verification])
    .apply(([address, urns]) => save(address, urns).catch(warn));
}

function withDescendants(resource: pulumi.Resource): pulumi.Resource[] {
  const { __childResources = [] } = resource as { __childResources?: Iterable<pulumi.Resource> };
  return [resource, ...[...__childResources].flatMap(withDescendants)];
}
