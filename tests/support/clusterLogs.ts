import { setTimeout as delay } from "node:timers/promises";
import { containerOf } from "../../src/docker/clusterContainers.ts";
import type { ClusterPlan } from "../../src/model/clusterPlan.ts";

// A race may not happen again for days, so a failed test prints the logs of its clusters, also of those that it has removed.

interface Cluster {
  readonly plan: ClusterPlan;
}

const lines = { read: 10_000, printed: 250, similar: 3 };
const running = new Set<Cluster>();
let ofRemovedClusters: string[] = [];

export const trackLogs = (cluster: Cluster): void => void running.add(cluster);

/** Call this before the cluster's containers are removed. */
export async function keepLogs(cluster: Cluster): Promise<void> {
  running.delete(cluster);
  ofRemovedClusters.push(await readLogs(cluster));
}

export function forgetKeptLogs(): void {
  ofRemovedClusters = [];
}

/** The end of each container's log: of the running clusters, and of those that were removed since `forgetKeptLogs`. */
export const collectLogs = async (): Promise<string> =>
  [...ofRemovedClusters, ...(await Promise.all([...running].map(readLogs)))].join("\n");

/** Keeps the last few of the lines that differ only in numbers. A retry loop would otherwise push its cause out of the printed log. */
function withoutRepetitions(log: string): string {
  const counts = new Map<string, number>();
  const isKept = (line: string) => {
    const pattern = line.replace(/\b[\dA-F]+\b|\d+/g, "");
    counts.set(pattern, (counts.get(pattern) ?? 0) + 1);
    return counts.get(pattern)! <= lines.similar;
  };
  return log.split("\n").reverse().filter(isKept).slice(0, lines.printed).reverse().join("\n");
}

/** An error takes the place of the log: a test may have left an invalid stack file, or a host that does not respond. */
async function readLogs(cluster: Cluster): Promise<string> {
  try {
    const { plan } = cluster;
    const logs = plan.containers.map(async ({ name, container }) => {
      const timeout = delay(5_000, "no response within 5 s", { ref: false });
      const log = await Promise.race([containerOf(plan, name).logSince(0, lines.read).catch(String), timeout]);
      return `--- ${container} ---\n${withoutRepetitions(log)}`;
    });
    return (await Promise.all(logs)).join("\n");
  } catch (error) {
    return `--- no logs: ${error} ---`;
  }
}
