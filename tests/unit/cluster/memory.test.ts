import { expect, test } from "vitest";
import { checkBufferMemory, findMemoryShortage } from "../../../src/cluster/nodes/memory.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const megabyte = 2 ** 20;

const sized = (memory: string, shared_buffers: string, second: object = {}) => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2", ...second }];
  const config = { mode: "async", nodes, resources: { memory }, parameters: { shared_buffers } };
  return validateSpec({ stack: "test", config, secure: [] });
};

test.each([
  [undefined, 256],
  ["16384", 256],
  ["256MB", 384],
  ["3GB", 4096],
])("shared_buffers of %s need %i MB", (buffers, least) => {
  expect(checkBufferMemory(least * megabyte, buffers)).toBeUndefined();
  expect(checkBufferMemory((least - 1) * megabyte, buffers)).toContain(`the node has ${least - 1}MB`);
});

test("an edit is refused if a node's buffers would outgrow its memory", () => {
  const previous = sized("1GB", "256MB");
  expect(findMemoryShortage(previous, sized("8GB", "2GB"))).toBeUndefined();
  expect(findMemoryShortage(previous, sized("1GB", "3GB"))).toMatch(/^pg-1: shared_buffers of 3GB need at least 4GB/);
  const small = sized("1GB", "256MB", { resources: { memory: "256MB" } });
  expect(findMemoryShortage(previous, small)).toMatch(/^pg-2: .* the node has 256MB/);
  const own = sized("1GB", "256MB", { parameters: { shared_buffers: "1GB" } });
  expect(findMemoryShortage(previous, own)).toMatch(/^pg-2: shared_buffers of 1GB/);
});

test("memory can be lowered only after the buffers", () => {
  const [large, between, small] = [sized("8GB", "2GB"), sized("2731MB", "256MB"), sized("1GB", "256MB")];
  expect(findMemoryShortage(large, small)).toContain("set `resources.memory` to 2731MB and run `up`");
  expect(findMemoryShortage(large, between)).toBeUndefined();
  expect(findMemoryShortage(between, small)).toBeUndefined();
});

test("a cluster that already has too little memory can be edited, and repaired either way", () => {
  const previous = sized("1GB", "3GB");
  for (const next of [previous, sized("4GB", "3GB"), sized("1GB", "256MB")]) {
    expect(findMemoryShortage(previous, next)).toBeUndefined();
  }
});

test("more shared memory for queries must fit beside the buffers", () => {
  const withShm = (shmSize: string, memory = "1GB") => sized("1GB", "128MB", { resources: { memory, shmSize } });
  const previous = withShm("256MB");
  expect(findMemoryShortage(previous, withShm("768MB"))).toBeUndefined();
  expect(findMemoryShortage(previous, withShm("769MB"))).toMatch(/^pg-2: shmSize of 769MB needs at least 1025MB/);
  expect(findMemoryShortage(withShm("1GB", "2GB"), withShm("1GB"))).toMatch(/^pg-2: shmSize of 1GB/);
  // Neither a small node with the default size is refused, nor one whose size was already too large.
  expect(findMemoryShortage(previous, withShm("256MB", "256MB"))).toBeUndefined();
  expect(findMemoryShortage(withShm("1GB"), withShm("1GB"))).toBeUndefined();
});
