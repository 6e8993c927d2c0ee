import { expect, test } from "vitest";
import { connectionString } from "../../../src/cluster/proxy/connectionString.ts";
import { compareDeclarations } from "../../../src/plan/changes/compare.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const host = (name: string, last: number) => ({ name, address: `10.0.0.${last}`, docker: `ssh://root@10.0.0.${last}` });
const [a, b, c, d] = [host("a", 11), host("b", 12), host("c", 13), host("d", 14)];
const nodes = [
  { name: "pg-1", host: "a" },
  { name: "pg-2", host: "b" },
];
const specOf = (config: Record<string, unknown> = {}) =>
  validateSpec({ stack: "test", config: { mode: "quorum", hosts: [a, b, c], nodes, ...config }, secure: [] });
const declared = (config: Record<string, unknown> = {}) => {
  const spec = specOf(config);
  return { spec, plan: planCluster(spec) };
};

test.each<[config: Record<string, unknown>, problem: string]>([
  [{ hosts: [a, b] }, "neither would have a majority"],
  [{ hosts: [a] }, "set DOCKER_HOST"],
  [{ hosts: [a, b, { ...c, address: "10.0.0.11" }] }, "is the same as hosts[0].address"],
  [{ hosts: [a, b, { ...c, docker: "10.0.0.13" }] }, "is not the address of a Docker Engine"],
  [{ nodes: [{ name: "pg-1" }, { name: "pg-2", host: "b" }] }, "is missing"],
  [
    {
      nodes: [
        { name: "pg-1", host: "x" },
        { name: "pg-2", host: "b" },
      ],
    },
    "is not among the database `hosts`",
  ],
  [{ hosts: undefined }, "no value, because `hosts` is not set"],
  [{ publishAddress: "10.0.0.11" }, "is set together with `hosts`"],
  [{ nodes: [1, 2, 3, 4, 5].map((number) => ({ name: `pg-${number}`, host: "a" })) }, "up to 4 nodes on a host"],
  [{ backups: { host: "x" } }, "is not among the database `hosts`"],
  [{ hosts: [a, b, { ...c, role: "client" }] }, "neither would have a majority"],
  [{ hosts: [{ ...a, role: "client" }, b, c, d] }, "is not among the database `hosts`"],
  [{ backups: { second: {} } }, "has no location"],
  [{ backups: { folder: "/b", second: { folder: "/b", host: "c" } } }, "is in the same place"],
  [{ backups: { second: { s3: { bucket: "b", endpoint: "s3.test", accessKey: "k" } } } }, "secondS3SecretKey"],
  [{ port: 7402, backups: { host: "c" } }, "is taken by `port`"],
  [
    { nodes: [...nodes, ...nodes.map(({ name, host }) => ({ name: `${name}-new`, host, postgres: 19 }))] },
    "upgrade to 18 first",
  ],
])("%j is refused", (config, problem) => {
  expect(() => specOf(config)).toThrow(problem);
});

test("no two containers of a host publish the same port", () => {
  const crowded = ["a", "a", "a", "a", "c", "c"].map((host, index) => ({ name: `pg-${index + 1}`, host }));
  const { containers } = planCluster(specOf({ nodes: crowded, backups: { host: "a" } }));
  for (const [, onHost] of Map.groupBy(containers, (each) => each.host)) {
    const ports = onHost.flatMap(({ published = {} }) => Object.values(published));
    expect(new Set(ports).size).toBe(ports.length);
    expect(Math.max(...ports) - 7400).toBeLessThan(20);
  }
});

test("clients get one name, or all addresses", () => {
  const stringOf = (config = {}) => connectionString(planCluster(specOf(config)), 5440, "secret", "/ca.crt");
  expect(stringOf()).toContain("@10.0.0.11:5440,10.0.0.12:5440,10.0.0.13:5440/app?");
  expect(stringOf({ dnsName: "db.example.com" })).toContain("@db.example.com:5440/app?");
});

test("a single host can have a DNS name too", () => {
  const single = { hosts: undefined, nodes: [{ name: "pg-1" }, { name: "pg-2" }] };
  const named = declared({ ...single, dnsName: "db.example.com" });
  expect(named.spec.dnsName).toBe("db.example.com");
  expect(connectionString(named.plan, 5440, "secret", "/ca.crt")).toContain("@127.0.0.1:5440/app?");
  expect(compareDeclarations(declared(single), named).list.map(({ text }) => text)).toEqual([
    "dnsName = db.example.com (was none)",
  ]);
});

test("a preview reports the impact of adding a host and of moving a node", () => {
  const more = compareDeclarations(declared(), declared({ hosts: [a, b, c, d], backups: { host: "c" } }));
  expect(more.list.map(({ cost, text }) => [cost, text])).toEqual([["reload", "host d is new"]]);
  const moved = compareDeclarations(declared(), declared({ nodes: [nodes[0], { name: "pg-2", host: "c" }] }));
  expect(moved.list).toEqual([
    { cost: "clone", nodes: ["pg-2"], text: "host = c (was b)", danger: "its old data volume stays on host b" },
  ]);
});
