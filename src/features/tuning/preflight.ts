import { type EditContext, type Guards, pass, refuse, unknown, type Verdict } from "../../cluster/guard.ts";
import { bufferBytes } from "../../cluster/nodes/memory.ts";
import { engineAt } from "../../docker/engine.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { size } from "./derive.ts";

export const tuningGuards: Guards = { edit: [{ subject: "whether the hosts have enough memory", check: checkHosts }] };

async function checkHosts({ spec, edit, unreachableHosts }: EditContext): Promise<Verdict> {
  const unreachable = await unreachableHosts; // nothing is deployed to these
  const hosts = spec.hosts.filter(({ name }) => !unreachable.has(name));
  const verdicts = await Promise.all(
    hosts.map(async ({ name, docker }) => {
      const { MemTotal } = await engineAt(docker).info();
      return checkHostMemory({ name, bytes: MemTotal }, spec, edit?.applied.spec);
    }),
  );
  const warnings = verdicts.flatMap((each) => (each.result === "pass" ? each.warnings : []));
  return verdicts.find(({ result }) => result !== "pass") ?? pass(warnings);
}

/**
 * Refuses buffers that grow beyond a host's memory, and warns if only the nodes' limits exceed it. A cluster that is
 * too large already can still be edited. Pure.
 */
export function checkHostMemory(
  host: { readonly name: string | undefined; readonly bytes: number | undefined },
  spec: ClusterSpec,
  applied?: ClusterSpec,
): Verdict {
  const { names, memory, buffers } = sumOnHost(spec, host.name);
  const before = applied && sumOnHost(applied, host.name);
  const buffersGrow = buffers > (before?.buffers ?? 0);
  const where = host.name ? `host ${host.name}` : "the Docker host";
  if (!host.bytes) {
    const remedy = "repair Docker on that host, until `docker info` shows its total memory";
    return buffersGrow ? unknown(`${where} does not report its memory`, remedy) : pass();
  }
  if (memory <= host.bytes) return pass();
  const nodes = names.join(", ");
  const available = `${where} has ${size(host.bytes)}`;
  const remedy = `lower \`resources.memory\` to less than ${size(host.bytes / names.length)} for each node`;
  if (buffersGrow && buffers >= host.bytes) {
    return refuse(
      `The shared_buffers of ${nodes} add up to ${size(buffers)}, but ${available}: PostgreSQL would be OOM-killed.
What to do: ${remedy}, and \`shared_buffers\` too if you have set it.`,
    );
  }
  // Without tuning, `memory` is only a limit, which is worth a warning once: when it is raised.
  if (spec.tuning !== "auto" && (before === undefined || memory <= before.memory)) return pass();
  return pass([
    `\`resources.memory\` of ${nodes} adds up to ${size(memory)}, but ${available}, and may run out of memory.
What to do: ${remedy}.`,
  ]);
}

/** In bytes. A node cannot fill more buffers than its own limit allows. */
function sumOnHost({ nodes, parameters }: ClusterSpec, host: string | undefined) {
  const sum = { names: [] as string[], memory: 0, buffers: 0 };
  for (const { name, resources, parameters: own } of nodes.filter((node) => node.host === host)) {
    sum.names.push(name);
    sum.memory += resources.memory;
    sum.buffers += Math.min(bufferBytes(own.shared_buffers ?? parameters.shared_buffers), resources.memory);
  }
  return sum;
}
