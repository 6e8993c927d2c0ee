import { expect, test } from "vitest";
import { type HostLoss, type HostState, judgeHostLoss } from "../../../src/operations/hostLoss/rule.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

interface Situation {
  readonly mode?: string;
  /** A letter for each host with a node. The primary is on a, and the backups are on the last host. */
  readonly nodes?: string;
  /** The site of each host. */
  readonly sites?: string;
  /** Containers that do not run. */
  readonly down?: readonly string[];
  /** No arbiter has answered. */
  readonly isEtcdUnknown?: boolean;
  readonly siteFencingSeconds?: number;
}

type Leaving = Readonly<Record<string, HostState>>;

function judge(kind: HostLoss["kind"], leaving: Leaving, situation: Situation) {
  const { mode = "quorum", nodes = "abc", sites, down = [], isEtcdUnknown, ...rest } = situation;
  const hosts = [..."abcde".slice(0, sites?.length ?? 3)].map((name, index) => ({
    name,
    address: `10.0.0.${index + 1}`,
    docker: `ssh://${name}`,
    site: sites?.[index],
  }));
  const config = { mode, hosts, nodes: [...nodes].map((host) => ({ name: `pg-${host}`, host })), ...rest };
  const plan = planCluster(validateSpec({ stack: "test", config, secure: [] }));
  const running = plan.containers
    .filter(({ name, host }) => !down.includes(name) && (leaving[host!] ?? "running") === "running")
    .map(({ name }) => name);
  const servers = running.filter((name) => name.startsWith("pg-"));
  const standbys = servers.slice(1).map((name) => ({ name, state: "streaming" }));
  const state = {
    containers: Object.fromEntries(running.map((name) => [name, { state: "running" }])),
    servers: Object.fromEntries(servers.map((name) => [name, { standby: name !== "pg-a", standbys }])),
    arbiter: isEtcdUnknown ? { noAnswer: "timeout" } : {},
  };
  return judgeHostLoss(plan, state as never, { kind, hosts: new Map(Object.entries(leaving)) });
}

const twoSites = { mode: "async", nodes: "ab", sites: "ew" };

test.each<[HostLoss["kind"], Leaving, Situation, string[]]>([
  ["drain", { a: "running" }, {}, ["pg-b"]],
  ["drain", { b: "running" }, {}, []],
  ["drain", { b: "running" }, { down: ["pg-b", "arbiter-b"] }, []],
  ["drain", { a: "running" }, { mode: "async", down: ["pg-b"] }, ["pg-c"]],
  ["drain", { a: "running" }, { mode: "async", sites: "ewee" }, ["pg-c"]],
  ["drain", { a: "running" }, twoSites, ["pg-b"]],
  ["deletion", { a: "running" }, {}, ["pg-b"]],
  ["deletion", { b: "down" }, {}, []],
  ["deletion", { c: "empty" }, {}, []],
  ["removal", { c: "down" }, {}, []],
  ["removal", { a: "running" }, {}, []],
  ["removal", { d: "running", e: "running" }, { sites: "eeeee", down: ["arbiter-c"] }, []],
  ["removal", { c: "down" }, { nodes: "ab", down: ["pg-a"] }, []],
  ["removal", { b: "running" }, { ...twoSites, siteFencingSeconds: 30 }, []],
])("a %s of %j with %j promotes %j", (kind, leaving, situation, successors) => {
  expect(judge(kind, leaving, situation)).toEqual({ successors });
});

test.each<[HostLoss["kind"], Leaving, Situation, string]>([
  ["drain", { a: "running" }, { mode: "async", nodes: "a" }, "no standby on another host"],
  ["drain", { b: "running" }, { down: ["pg-a"] }, "has no primary"],
  ["drain", { b: "running" }, { down: ["pg-c"] }, "0 of 1 would remain"],
  ["drain", { b: "running" }, { down: ["arbiter-c"] }, "etcd would lose its quorum"],
  ["drain", { b: "running" }, { isEtcdUnknown: true }, "etcd would lose its quorum"],
  ["drain", { b: "running" }, { ...twoSites, siteFencingSeconds: 30 }, "`siteFencingSeconds` stops writes"],
  ["deletion", { a: "down" }, { mode: "async" }, "pg-a may have the only copy of the newest commits"],
  ["deletion", { b: "down" }, { down: ["pg-a"] }, "pg-b may have the only copy"],
  ["deletion", { b: "unknown" }, {}, "Host b may still be in service"],
  ["deletion", { a: "down", b: "down" }, { nodes: "ab" }, "the machines of all nodes"],
  ["deletion", { a: "running", b: "down" }, {}, "hosts a, b at once"],
  ["deletion", { c: "running" }, {}, "has the only backups"],
  ["deletion", { c: "down" }, {}, "has the only backups"],
  ["deletion", { b: "running" }, { down: ["pg-c"] }, "0 of 1 would remain"],
  ["deletion", { a: "running" }, { mode: "async", nodes: "ab", sites: "ewww" }, "its site has no standby"],
  ["removal", { a: "down" }, {}, "pg-a may have the only copy"],
  ["removal", { c: "unknown" }, {}, "Host c may still be in service"],
  ["removal", { c: "running" }, { down: ["pg-a"] }, "has no primary"],
  ["removal", { c: "running" }, { down: ["arbiter-b"] }, "etcd would lose its quorum"],
])("a %s of %j with %j is refused: %s", (kind, leaving, situation, reason) => {
  expect(judge(kind, leaving, situation).objection).toContain(reason);
});
