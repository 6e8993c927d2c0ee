import { expect, test } from "vitest";
import { compareDeclarations } from "../../../src/plan/changes/compare.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

function declared(config: Record<string, unknown>) {
  const notes: string[] = [];
  const all = { mode: "async", nodes: [{ name: "pg-1" }], ...config };
  const spec = validateSpec({ stack: "test", config: all, secure: [] }, (line) => notes.push(line));
  return { spec, plan: planCluster(spec), notes };
}

const first = { name: "pg-1", directPort: 6000 };

test.each<readonly [Record<string, unknown>, string]>([
  ...["10.0.0.5/24", "10.0.0.0/33", "010.0.0.1", "::1", "db.example.com", "10.0.0.1\n  acl allowed always_true"].map(
    (entry) => [{ allow: [entry] }, "not an IPv4 address or network"] as const,
  ),
  [{ allow: ["10.0.0.1"], publishAddress: "::" }, "without their addresses"],
  [{ maxLag: 30 }, "with a unit"],
  [{ pooling: { port: 6000, sessionRoles: ["x = y"] } }, "not declared"],
  [{ pooling: { port: 6000, readOnlyPort: 6001 } }, "needs a standby"],
  [{ nodes: [first, { name: "pg-2" }] }, "is missing on pg-2"],
  [{ nodes: [first, { ...first, name: "pg-2" }] }, "is taken by"],
  [{ nodes: [first, { ...first, name: "pg-2", postgres: 18 }] }, "major upgrade"],
])("%j is refused", (config, problem) => expect(() => declared(config)).toThrow(problem));

test.each([
  ["0.0.0.0", 1],
  ["203.0.113.7", 1],
  ["192.168.1.2", 0],
  ["127.0.0.1", 0],
])("publishing on %s without `allow` gives %d warnings", (publishAddress, count) => {
  expect(declared({ publishAddress }).notes).toHaveLength(count);
  expect(declared({ publishAddress, allow: ["10.0.0.1"] }).notes).toEqual([]);
});

test.each([
  [undefined, ["10.0.0.0/8"], true],
  [["10.0.0.0/8"], ["10.0.0.0/24"], true],
  [["10.0.0.0/24"], ["10.0.0.0/8"], undefined],
  [undefined, ["0.0.0.0/0"], undefined],
])("`allow` from %j to %j: clients lose access: %s", (before, after, shutsOut) => {
  const { list } = compareDeclarations(declared({ allow: before }), declared({ allow: after }));
  expect(list.map((each) => [each.cost, each.shutsOut])).toEqual([["reload", shutsOut]]);
});
