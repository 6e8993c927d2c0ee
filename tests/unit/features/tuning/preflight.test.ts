import { expect, test } from "vitest";
import { findMemoryShortage } from "../../../../src/cluster/nodes/memory.ts";
import { checkHostMemory } from "../../../../src/features/tuning/preflight.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";

const sized = (memory: string, more = {}) => {
  const config = { mode: "async", nodes: [{ name: "pg-1" }, { name: "pg-2" }], resources: { memory }, ...more };
  return validateSpec({ stack: "test", config, secure: [] });
};
const tuned = (memory: string) => sized(memory, { tuning: "auto" });
const host = { name: undefined, bytes: 23 * 2 ** 30 };

const quiet = { result: "pass", warnings: [] };
const warned = { result: "pass", warnings: [expect.stringContaining("to less than 11776MB for each node")] };
const refused = { result: "refuse", reason: expect.stringContaining("add up to 32GB, but the Docker host has 23GB") };

test.each([
  ["nodes that fit", tuned("11GB"), undefined, quiet],
  ["limits that exceed it only together", tuned("16GB"), undefined, warned],
  ["buffers that exceed it in a new cluster", tuned("64GB"), undefined, refused],
  ["buffers that exceed it after an edit", tuned("64GB"), tuned("2GB"), refused],
  ["a cluster that is too large already", tuned("64GB"), tuned("64GB"), warned],
  ["a limit that is raised without tuning", sized("64GB"), sized("2GB"), warned],
  ["an unchanged limit without tuning", sized("64GB"), sized("64GB"), quiet],
])("the host's memory, and %s", (_, spec, applied, verdict) => {
  expect(checkHostMemory(host, spec, applied)).toEqual(verdict);
});

test("a host that reports no memory does not pass", () => {
  expect(checkHostMemory({ ...host, bytes: undefined }, tuned("2GB")).result).toBe("unknown");
});

test.each([
  ["2GB", "400MB", ["683MB"]],
  ["16GB", "1GB", ["5462MB", "1820MB"]],
])("the printed steps lead from %s to %s", (from, to, steps) => {
  let current = tuned(from);
  for (const step of steps) {
    expect(findMemoryShortage(current, tuned(to))).toContain(`set \`resources.memory\` to ${step} and run`);
    expect(findMemoryShortage(current, tuned(step))).toBeUndefined();
    current = tuned(step);
  }
  expect(findMemoryShortage(current, tuned(to))).toBeUndefined();
});
