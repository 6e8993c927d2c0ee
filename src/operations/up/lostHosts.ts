import { hasNodeContainers } from "../../docker/clusterContainers.ts";
import { allHosts, nameOnHost } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { UnreachableHost } from "../../pulumi/unreachableHosts.ts";

/** Of the unreachable hosts in Pulumi's state, those that are no longer declared, or whose name a new machine has taken. */
export async function findLostHosts(
  plan: ClusterPlan,
  unreachable: readonly UnreachableHost[],
): Promise<readonly UnreachableHost[]> {
  const perHost = unreachable.map(async (old) => {
    const host = allHosts(plan).find((each) => nameOnHost("host", each) === old.provider);
    // A machine that has only a new address still has its containers.
    const isKept = host && (host.docker === old.docker || (await hasNodeContainers(plan.stack, host.docker)));
    return isKept ? [] : [old];
  });
  return (await Promise.all(perHost)).flat();
}
