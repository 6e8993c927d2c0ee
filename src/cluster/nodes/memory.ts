import type { ClusterSpec, ResourcesSpec } from "../../model/clusterSpec.ts";
import { clusterKeys } from "../../model/keys/clusterKeys.ts";
import { formatNumber, parseNumber } from "../../model/keys/parameters.ts";
import { findParameter } from "../../model/postgres/versions.ts";

const megabyte = 2 ** 20;

/** Memory needed besides `shared_buffers`, for Patroni and a few sessions. */
const overheadBytes = 128 * megabyte;

export const bufferBytes = (buffers = findParameter({}, "shared_buffers")!.boot): number =>
  parseNumber(buffers, "8kB")! * 8192;

/** The image's per-process memory limit always allows a query at least a quarter of the memory. */
const leastMemoryFor = (buffers: number): number =>
  Math.ceil(Math.max(buffers + overheadBytes, buffers / 0.75) / megabyte) * megabyte;

/**
 * Why `memory` bytes are too little for these `shared_buffers`; undefined if they are enough. A server starts with any
 * value, because the kernel allocates a page only on first use. It is OOM-killed later, and so is each node promoted
 * after it.
 */
export function checkBufferMemory(memory: number, buffers?: string): string | undefined {
  const bytes = bufferBytes(buffers);
  const required = leastMemoryFor(bytes);
  if (memory >= required) return undefined;
  const [has, needs, size] = [memory, required, bytes].map((each) => formatNumber(each, "B"));
  return `shared_buffers of ${size} need at least ${needs} of memory, but the node has ${has}: PostgreSQL will be OOM-killed when the buffers fill`;
}

export const bufferMemoryRemedy = "raise `resources.memory`, or lower `shared_buffers`";

const defaultShmBytes = parseNumber(clusterKeys.resources.keys.shmSize.default, "B")!;

/**
 * Why a single statement could get a node with a raised `shmSize` OOM-killed; undefined if it cannot. /dev/shm counts
 * towards the container's memory, the per-process limit does not cover it, and a parallel build of a vector index
 * allocates all of `maintenance_work_mem` there at once.
 */
export function checkShmMemory({ memory, shmSize }: ResourcesSpec, buffers?: string): string | undefined {
  const required = shmSize + bufferBytes(buffers) + overheadBytes;
  if (shmSize <= defaultShmBytes || memory >= required) return undefined;
  const [has, needs, size] = [memory, Math.ceil(required / megabyte) * megabyte, shmSize].map((each) =>
    formatNumber(each, "B"),
  );
  return `shmSize of ${size} needs at least ${needs} of memory, but the node has ${has}: a statement that uses it will get the node OOM-killed`;
}

export const shmMemoryRemedy = "raise `resources.memory`, or lower `resources.shmSize`";

type Sized = Pick<ClusterSpec, "nodes" | "parameters">;

/**
 * Why an edit would leave a node with too little memory, even temporarily. Undefined if it would not, or if the edit
 * does not change the sizes involved.
 */
export function findMemoryShortage(previous: Sized, declared: Sized): string | undefined {
  const sizesOf = ({ nodes, parameters }: Sized) =>
    nodes.map(({ name, resources: { memory, shmSize }, parameters: own }) => {
      return { name, memory, shmSize, buffers: own.shared_buffers ?? parameters.shared_buffers };
    });
  for (const { name, memory, shmSize, buffers } of sizesOf(declared)) {
    const before = sizesOf(previous).find((each) => each.name === name);
    const isUnchanged = before?.memory === memory && before.buffers === buffers;
    const shortage = !isUnchanged && checkBufferMemory(memory, buffers);
    if (shortage) return `${name}: ${shortage}. What to do: ${bufferMemoryRemedy}.`;
    const excess = !(isUnchanged && shmSize <= before.shmSize) && checkShmMemory({ memory, shmSize }, buffers);
    if (excess) return `${name}: ${excess}. What to do: ${shmMemoryRemedy}.`;
    // Docker lowers the limit on all nodes at once, before any server restarts.
    const untilRestart = before && memory < before.memory && checkBufferMemory(memory, before.buffers);
    if (untilRestart) {
      const lowest = Math.min(leastMemoryFor(bufferBytes(before.buffers)), before.memory);
      const [step, goal] = [lowest, memory].map((each) => formatNumber(each, "B"));
      return `${name}: until it restarts, ${untilRestart}.
What to do: set \`resources.memory\` to ${step} and run \`up\`, which shrinks the buffers. Then set it to ${goal}.`;
    }
  }
  return undefined;
}
