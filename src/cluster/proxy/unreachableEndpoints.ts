import { isMultiHost } from "../../model/addresses.ts";
import { type ClusterPlan, clientScope, containersWithRole } from "../../model/clusterPlan.ts";
import { breaking, type Dependency, type Finding, fail, needing, reaching, streamingTo } from "../../model/finding.ts";
import { type Evidence, restartRemedy } from "../../observe/evidence.ts";
import type { EndpointState } from "./endpointProbe.ts";
import type { LoginFailure } from "./loginProbe.ts";

/**
 * Reports each host that accepts no client on `port`, although another host does. `role`: of the containers that listen
 * on that port. The container check reports those that are not running.
 */
export function examineEndpoints(
  { plan, containers }: Pick<Evidence, "plan" | "containers">,
  role: string,
  port: number,
  endpoints: readonly EndpointState[],
  routesTo = "primary",
): Finding[] {
  return plan.hosts.flatMap(({ name: host, address }, index) => {
    const endpoint = endpoints[index]!;
    const name = containersWithRole(plan, role).find((each) => each.host === host)?.name;
    if (!("noAnswer" in endpoint) || !name || containers[name]?.state !== "running") return [];
    const detail = `clients cannot connect to ${address}:${port}: ${endpoint.noAnswer}`;
    const finding = fail("clients", detail, endpointRemedy(plan, name, endpoint), name);
    return [breaking(needing(finding, ...endpointNeeds(plan, [name], routesTo)), `network ${name}`)];
  });
}

/** What a login through any of these proxies or poolers depends on. */
export function endpointNeeds(plan: ClusterPlan, names: readonly string[], routesTo = "primary"): Dependency[] {
  const standbys = routesTo === "standby" ? clientScope(plan).nodes.flatMap(streamingTo) : [];
  return [...names.flatMap(reaching), "writes", ...standbys];
}

/** The remedy for a proxy or pooler that accepts no client, if no other fault explains that. */
export function endpointRemedy(plan: ClusterPlan, name: string, { remedy }: LoginFailure): string {
  const firewalls = isMultiHost(plan) ? ", and check the firewalls" : "";
  return remedy ?? `${restartRemedy(plan, name)}. If the port is new in the stack file, run \`up\` instead${firewalls}`;
}
