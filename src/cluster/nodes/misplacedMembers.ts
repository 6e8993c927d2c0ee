import { findHost, isMultiHost } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { Member } from "../../postgres/patroni.ts";

/** Patroni's members that have a declared node's name and another machine's address, as when a replaced machine boots again. */
export function findMisplacedMembers(plan: ClusterPlan, members: readonly Member[]) {
  return (isMultiHost(plan) ? members : []).flatMap(({ name, api_url }) => {
    const node = plan.nodes.find((each) => each.name === name);
    const host = node ? findHost(plan.hosts, node.host) : plan.drained?.find((each) => each.containers.includes(name));
    const address = /^https:\/\/([\d.]+):/.exec(api_url ?? "")?.[1];
    if (!host || !address || address === host.address) return [];
    return {
      name,
      detail: `a node at ${address} has taken the name ${name}, which is declared at ${host.address} (host ${host.name})`,
      remedy: `if ${address} is the previous machine of host ${host.name}, switch it off, or remove the containers of ${plan.stack} there`,
    };
  });
}

/** For the error of a command that has waited for the nodes to join. */
export const describeMisplacedMembers = (plan: ClusterPlan, members: readonly Member[] = []): string[] =>
  findMisplacedMembers(plan, members).map(({ name, detail, remedy }) => `${name}: ${detail}.\nWhat to do: ${remedy}.`);
