import { expect, test } from "vitest";
import { parse } from "yaml";
import { compareDeclarations } from "../../../src/plan/changes/compare.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

/** One host with one node for each letter of `sites`; `-` is a host without a site. */
function declare(sites: string, more: object = {}) {
  const hosts = [...sites].map((site, index) => ({
    name: `h${index}`,
    address: `10.0.0.${index + 1}`,
    docker: `ssh://h${index}`,
    ...(site !== "-" && { site }),
  }));
  const nodes = hosts.map(({ name }, index) => ({ name: `pg-${index}`, host: name }));
  const spec = validateSpec({ stack: "shop", config: { mode: "async", hosts, nodes, ...more }, secure: [] });
  return { spec, plan: planCluster(spec) };
}

test.each([
  ["e-", {}, "hosts[1].site"],
  ["eew", {}, "has two on site e"],
  ["ewn", {}, "has 3 sites"],
  ["ew", { mode: "quorum" }, "only the primary's own site acknowledges"],
  ["ew", { mode: "logical" }, "does not support two sites"],
  ["ew", { nodes: [{ name: "pg-1", host: "h0" }] }, "has 0 on site w"],
  [
    "ew",
    {
      nodes: [
        { name: "pg-1", host: "h0" },
        { name: "pg-2", host: "h1", postgres: 18 },
      ],
    },
    "a major upgrade does not support",
  ],
  ["ew", { nodes: ["h0", "h1"].map((host) => ({ name: "pg-1", host })) }, "is the same as nodes[0].name"],
  ["e", { siteFencingSeconds: 30 }, "needs two sites"],
])("sites %s with %j are refused", (sites, more, problem) => expect(() => declare(sites, more)).toThrow(problem));

test("each site has an etcd of its own", () => {
  const { files } = declare("eeew").plan;
  expect(parse(files["arbiter-h0/etcd.yml"]!)["initial-cluster"]).not.toContain("h3");
  expect(parse(files["pg-3/node.yml"]!).etcd3.hosts).toEqual(["10.0.0.4:7400"]);
});

test.each([
  ["---", "eeew", false],
  ["ew", "ns", false],
  ["----", "eeew", true],
  ["eeew", "eeee", true],
])("from sites %s to %s, refused: %s", (before, after, isRefused) => {
  expect(compareDeclarations(declare(before), declare(after)).list.some(({ cost }) => cost === "refused")).toBe(
    isRefused,
  );
});
