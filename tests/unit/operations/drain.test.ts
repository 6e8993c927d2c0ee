import { expect, test } from "vitest";
import { planDrain } from "../../../src/operations/drain/spare.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

interface Situation {
  readonly mode?: string;
  /** A letter for each host with a node. The primary is on a. */
  readonly nodes?: string;
  /** The site of each host. */
  readonly sites?: string;
  readonly down?: readonly string[];
  readonly siteFencingSeconds?: number;
}

function drain(host: string, { mode = "quorum", nodes = "abc", sites, down = [], ...rest }: Situation): string[] {
  const hosts = [..."abcd".slice(0, sites?.length ?? 3)].map((name, index) => ({
    name,
    address: `10.0.0.${index + 1}`,
    docker: `ssh://${name}`,
    site: sites?.[index],
  }));
  const config = { mode, hosts, nodes: [...nodes].map((host) => ({ name: `pg-${host}`, host })), ...rest };
  const plan = planCluster(validateSpec({ stack: "test", config, secure: [] }));
  const running = plan.containers.map(({ name }) => name).filter((name) => !down.includes(name));
  const servers = running.filter((name) => name.startsWith("pg-"));
  const standbys = servers.slice(1).map((name) => ({ name, state: "streaming" }));
  const state = {
    containers: Object.fromEntries(running.map((name) => [name, { state: "running" }])),
    servers: Object.fromEntries(servers.map((name) => [name, { standby: name !== "pg-a", standbys }])),
    arbiter: {},
  };
  return planDrain(plan, state as never, host);
}

test.each<[string, Situation, string[]]>([
  ["a", {}, ["pg-b"]],
  ["b", {}, []],
  ["b", { down: ["pg-b", "arbiter-b"] }, []],
  ["a", { mode: "async", down: ["pg-b"] }, ["pg-c"]],
  ["a", { mode: "async", sites: "ewee" }, ["pg-c"]],
  ["a", { mode: "async", nodes: "ab", sites: "ew" }, ["pg-b"]],
])("draining %s with %j promotes %j", (host, situation, promoted) => {
  expect(drain(host, situation)).toEqual(promoted);
});

test.each<[string, Situation, string]>([
  ["a", { mode: "async", nodes: "a" }, "no standby on another host"],
  ["b", { down: ["pg-a"] }, "has no primary"],
  ["b", { down: ["pg-c"] }, "0 of 1 would remain"],
  ["b", { down: ["arbiter-c"] }, "etcd would lose its quorum"],
  ["b", { mode: "async", nodes: "ab", sites: "ew", siteFencingSeconds: 30 }, "`siteFencingSeconds` stops writes"],
])("draining %s with %j is refused", (host, situation, reason) => {
  expect(() => drain(host, situation)).toThrow(reason);
});
