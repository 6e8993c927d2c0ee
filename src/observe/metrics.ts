import { containerOf } from "../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import { type ClusterPlan, type ContainerPlan, containerPlanOf } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";

/** One sample of a `postgres_cluster_*` metric. `name` is without that prefix. */
export interface Metric {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** By container. */
export type Metrics = Readonly<Record<string, readonly Metric[]>>;

/** The containers with `postgres_cluster_*` metrics. The arbiters and proxies export only etcd's and HAProxy's. */
export const exportersOf = (plan: ClusterPlan): ContainerPlan[] =>
  plan.containers.filter(({ role, metrics }) => metrics && !metrics.open && role !== "arbiter");

/** The backup container lists its repository, which may be a distant bucket. */
export const metricsTimeoutSeconds = (role: string): number => (role === "backup" ? 60 : 5);

/** Leaves out containers that do not respond; `examineMissingMetrics` reports them. */
export async function readMetrics(plan: ClusterPlan): Promise<Metrics> {
  const entries = exportersOf(plan).map(async ({ name, metrics }) => {
    const text = await fetchInContainer(plan, name, `${metrics!.port}/metrics`);
    return text === undefined ? [] : [[name, parseMetrics(text)]];
  });
  return Object.fromEntries((await Promise.all(entries)).flat());
}

/** GETs `portAndPath` inside a container, authenticated by the cluster's certificate. Undefined if there is no response. */
export async function fetchInContainer(
  plan: ClusterPlan,
  name: string,
  portAndPath: string,
): Promise<string | undefined> {
  const seconds = metricsTimeoutSeconds(containerPlanOf(plan, name).role);
  const script = `curl -sf --max-time ${seconds} --cacert ${paths.ca} --cert ${paths.certificate} "https://localhost:$1"`;
  const result = await Shell.in(containerOf(plan, name)).run(script, portAndPath).catch(ignoreNotRunning);
  return result?.exitCode === 0 ? result.stdout : undefined;
}

/** Parses Prometheus's text exposition format. A label's value may have any character; only a newline ends a line. */
export function parseMetrics(text: string): readonly Metric[] {
  return text.split("\n").flatMap((line) => {
    const [, name, labels = "", value] = /^postgres_cluster_(\w+)(?:\{(.*)\})? (\S+)$/s.exec(line) ?? [];
    const entries = [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, label, escaped]) => [
      label!,
      escaped!.replaceAll(/\\(.)/g, (_, character) => (character === "n" ? "\n" : character)),
    ]);
    return name ? { name, labels: Object.fromEntries(entries), value: Number(value) } : [];
  });
}
