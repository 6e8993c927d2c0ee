import { hash } from "node:crypto";
import { containerOf } from "../docker/clusterContainers.ts";
import { HostUnreachable } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import type { ClusterPlan, ContainerPlan } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { type Deployment, noAnswer, type Reading } from "./evidence.ts";

/** Begins a comment in the checksum file. */
export const imageComment = "# image ";

const script = `cd ${paths.config} || exit
if [ -e ${paths.checksums} ]; then
  stat --format 'written %Y' ${paths.checksums} && cat ${paths.checksums} || exit
  sha256sum --check --quiet ${paths.checksums} 2> /dev/null
fi
record=${paths.etcd}/cluster.json
[ ! -e $record ] || { stat --printf 'record %Y ' $record && cat $record; }`;

/** One entry for each host, under the name of the container that was asked. A host's containers share their files. */
export async function readDeployments(plan: ClusterPlan): Promise<Record<string, Reading<Deployment>>> {
  const hosts = [...Map.groupBy(plan.containers, ({ host }) => host).values()];
  return Object.fromEntries(await Promise.all(hosts.map((onHost) => readFromAny(plan, onHost))));
}

async function readFromAny(
  plan: ClusterPlan,
  onHost: readonly ContainerPlan[],
): Promise<[string, Reading<Deployment>]> {
  const { name } = onHost.find(({ role }) => role === "arbiter") ?? onHost[0]!;
  const container = containerOf(plan, name);
  try {
    return [name, parseDeployment(container.stdoutOrThrow(["sha256sum"], await Shell.in(container).run(script)))];
  } catch (error) {
    const reason = noAnswer(error);
    const others = onHost.filter((each) => each.name !== name);
    return others.length === 0 || error instanceof HostUnreachable ? [name, reason] : readFromAny(plan, others);
  }
}

export function parseDeployment(output: string): Deployment {
  const checksums = [...output.matchAll(/^(\w{64}) {2}(.+)$/gm)].map(([, sum, path]) => [path!, sum!]);
  const [, modified, record] = /^record (\d+) (\{.*\})$/m.exec(output) ?? [];
  return {
    writtenAt: 1000 * Number(/^written (\d+)$/m.exec(output)?.[1] ?? 0),
    checksums: Object.fromEntries(checksums),
    damaged: [...output.matchAll(/^(?:\.\/)?(\S+): FAILED/gm)].map(([, path]) => path!),
    image: new RegExp(`^${imageComment}(.+)$`, "m").exec(output)?.[1],
    record: record ? { spec: hashSpec(record), appliedAt: 1000 * Number(modified) } : undefined,
  };
}

function hashSpec(record: string): string {
  const keys = Object.entries(JSON.parse(record)).filter(([name]) => name.startsWith("SPEC_"));
  return hash("sha256", JSON.stringify(keys.toSorted()));
}
