import { clientScope } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { versionOf, versions } from "../model/postgres/versions.ts";
import { planCluster } from "./planCluster.ts";

/** For each other PostgreSQL version, newest first: the pgBackRest stanza in which the cluster would have its backups. */
export function scopesOfOtherVersions(spec: ClusterSpec) {
  const others = versions.filter((version) => version !== versionOf(spec)).toSorted((a, b) => b - a);
  return others.map((postgres) => {
    const { stanza } = clientScope(planCluster({ ...spec, postgres }));
    return { postgres, name: `${spec.stack} on PostgreSQL ${postgres}`, stanza };
  });
}
