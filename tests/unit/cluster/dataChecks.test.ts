import { expect, test } from "vitest";
import { dataChecks } from "../../../src/cluster/nodes/dataChecks.ts";
import type { DataVolumeState } from "../../../src/cluster/nodes/dataVolumeState.ts";
import type { OutdatedNode } from "../../../src/cluster/nodes/outdatedData.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";

interface Node {
  readonly outdated?: OutdatedNode["kind"];
  readonly volume?: DataVolumeState;
  readonly container?: string;
  readonly isPrimary?: true;
}

function examine(...given: Node[]) {
  const nodes = given.map((node, index) => ({ ...node, name: `pg-${index + 1}`, dataFolder: "/mnt/a/pg" }));
  const byName = (read: (node: Node) => unknown) => Object.fromEntries(nodes.map((node) => [node.name, read(node)]));
  const scopes = [{ name: "shop", nodes: nodes.map(({ name }) => name) }];
  return dataChecks.examine({
    plan: { stack: "shop", nodes, containers: nodes, scopes, hosts: [{}] },
    containers: byName(({ container = "running" }) => ({ state: container })),
    servers: byName(({ isPrimary }) => ({ standby: !isPrimary })),
    patroni: { shop: { members: nodes.map(({ name, outdated }) => ({ name, tags: { outdated } })) } },
    dataVolumes: byName(({ volume }) => volume),
  } as unknown as Evidence);
}

const missing: Node = { volume: { state: "missing", folder: "/mnt/a/pg/shop-pg-1-data" }, container: "exited" };
const everything = ["container pg-1", "container pg-2", "writes"];

test.for<[string, Node, Node, string[]]>([
  ["all nodes are behind the archive", { outdated: "archive" }, { outdated: "archive" }, everything],
  ["all folders are empty", { volume: { state: "empty" } }, { volume: { state: "empty" } }, everything],
  ["the running node has lost WAL", { outdated: "position" }, { container: "exited" }, ["container pg-1", "writes"]],
  ["a standby's folder is missing", missing, { isPrimary: true }, ["container pg-1"]],
])("the first remedy is to mount the disk: %s", ([, first, second, breaks]) => {
  const remedy = expect.stringMatching(/^check that the disk with \/mnt\/a\/pg is mounted, then `npm run up /);
  expect(examine(first, second)).toMatchObject([{ check: "data", result: "bad", breaks, remedy }]);
});

test("a node that catches up, or that has only missed a failover, is not blamed", () => {
  expect(examine({ outdated: "position" }, { isPrimary: true })).toEqual([]);
  expect(examine({ outdated: "timeline" }, { container: "exited" })).toEqual([]);
});

test("a volume that cannot be examined does not count as empty", () => {
  const findings = examine({ volume: { state: "unknown", reason: "timeout" } }, { volume: { state: "empty" } });
  expect(findings).toMatchObject([{ node: "pg-1", result: "unknown" }]);
});

test("a primary with old data is not healthy", () => {
  expect(examine({ outdated: "promoted", isPrimary: true })).toMatchObject([{ node: "pg-1", result: "bad" }]);
});

test("a damaged standby is reported once, and no disk is blamed", () => {
  const damaged = { node: "pg-1", result: "bad", detail: expect.stringContaining("the WAL of pg-1 is damaged") };
  expect(examine({ outdated: "damaged" }, { isPrimary: true })).toMatchObject([
    { ...damaged, remedy: expect.stringMatching(/^wait: /) },
  ]);
  const withoutPrimary = { ...damaged, remedy: expect.not.stringMatching(/mounted|failover/) };
  expect(examine({ outdated: "damaged" }, { container: "exited" })).toMatchObject([withoutPrimary]);
  expect(examine({ outdated: "damaged" })).toMatchObject([withoutPrimary]);
});
