import { defaultParameters } from "../../cluster/config/settings.ts";
import type { ClusterSpec, Parameters, ResourcesSpec } from "../../model/clusterSpec.ts";
import { deriveParameters, deriveSharedParameters } from "./derive.ts";

type Tunable = Pick<ClusterSpec, "parameters" | "nodes">;

/**
 * Adds the derived parameters to the declared ones, which take precedence. From here on, both kinds are previewed, validated,
 * applied and verified alike. `resources`: the cluster's limits. A node with other limits gets overrides.
 */
export function tune({ parameters: declared, nodes }: Tunable, resources: ResourcesSpec): Tunable {
  const maxConnections = Number(declared.max_connections ?? defaultParameters.max_connections);
  const derived = deriveParameters(resources, maxConnections);
  const shared = deriveSharedParameters(nodes.map((node) => node.resources));
  return {
    parameters: withStatementStatistics({ ...derived, ...shared, ...declared }),
    nodes: nodes.map((node) => {
      const overrides = Object.entries(deriveParameters(node.resources, maxConnections)).filter(
        ([name, value]) => value !== derived[name] && !(name in declared),
      );
      return { ...node, parameters: { ...Object.fromEntries(overrides), ...node.parameters } };
    }),
  };
}

function withStatementStatistics(parameters: Parameters): Parameters {
  const libraries = (parameters.shared_preload_libraries ?? "").split(",").map((each) => each.trim());
  const all = new Set([...libraries.filter(Boolean), "pg_stat_statements"]);
  return { ...parameters, shared_preload_libraries: [...all].join(",") };
}
