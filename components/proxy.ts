import type * as docker from "@pulumi/docker";
import { allContainers } from "../src/model/clusterPlan.ts";
import type { ClusterContext } from "./context.ts";
import { createContainer, type Infrastructure } from "./createContainer.ts";

/** Creates HAProxy and the containers that features add, such as pooler and backup. They do not wait for the nodes. */
export function createProxyAndServices(cluster: ClusterContext, infrastructure: Infrastructure): docker.Container[] {
  const services = allContainers(cluster.plan).filter(({ role }) => role !== "arbiter" && role !== "node");
  return services.map((service) => createContainer(cluster, infrastructure, service));
}
