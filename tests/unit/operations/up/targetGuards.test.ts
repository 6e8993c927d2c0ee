import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { onTestFinished, vi } from "vitest";
import * as drainMark from "../../../../src/features/drain/mark.ts";
import * as siteReports from "../../../../src/features/sites/reports.ts";
import * as clusterSpec from "../../../../src/model/clusterSpec.ts";
import { labels } from "../../../../src/model/labels.ts";
import * as stateCopy from "../../../../src/pulumi/stateCopy.ts";
import { projectDir } from "../../../../src/util/project.ts";
import { type Situation, testGuards, unreadable } from "./guardTable.ts";

const [passes, unknown] = [/^pass$/, /^unknown/];
const threeHosts = { hosts: ["a", "b", "c"] };
const twoNodes = ["a", "b"].map((host) => ({ name: `pg-${host}`, host }));
const plainPulumi = { pulumi: { stack: "shop", prefix: "" } };
const inProgram = { pulumi: { stack: "dev", prefix: "new-", inProgram: { name: "new", all: new Set(["new"]) } } };
const network = (name: string) => ({
  type: "docker:index/network:Network",
  urn: "urn::postgres-cluster:index:PostgresCluster$docker:index/network:Network::network",
  id: "network",
  inputs: { name },
});
const hook = (name: string) => ({ urn: `urn::postgres-cluster:index:PostgresCluster$command:local:Command::${name}` });
const engine = (identity: string) => ({ urn: "urn::engine", inputs: { environment: { ENGINE: identity } } });
const containers = (...names: readonly string[]) =>
  ({
    "GET /containers/json": [
      200,
      names.map((name) => ({ Id: name, Names: [`/shop-${name}`], Labels: { [labels.node]: name } })),
    ],
  }) as const;

/** Without a text, the stack file is a folder, which cannot be read. */
function withStackFile(text?: string): Situation {
  const arrange = () => {
    const folder = mkdtempSync(join(tmpdir(), "stack-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = text ? join(folder, "stack.yaml") : folder;
    if (text) writeFileSync(file, text);
    vi.spyOn(clusterSpec, "stackConfigPath").mockReturnValue(relative(projectDir, file));
  };
  return { arrange };
}

const drained = { revision: 1, hosts: [{ name: "c", address: "10.0.0.99", since: 0, containers: [] }] };
const twoSites = { hosts: ["a@east", "b@west"] };
const lonelyStandby = {
  node: "pg-b",
  site: "west",
  is_standby: true,
  is_leader: true,
  position: 1,
  silence: 600,
  term: 1,
};
const reporting = () =>
  vi.spyOn(siteReports, "readSiteReports").mockResolvedValue([lonelyStandby as siteReports.SiteReport]);

testGuards(
  "target",
  {
    "whether a restore is unfinished": [
      ["no stack file", {}, passes],
      ["a pending restore", withStackFile("# To be restored: resume\n"), /^refuse.*finish: resume/],
      ["an unreadable stack file", { ...withStackFile(), missing: "reading" }, unknown],
    ],
    "which host has the backups": [
      ["the last host has a node", { applied: threeHosts }, passes],
      ["the last host has none", { applied: { ...threeHosts, nodes: twoNodes } }, /^warn.*host c.*backups.host/],
      ["that host is declared", { applied: { ...threeHosts, nodes: twoNodes, backups: { host: "c" } } }, passes],
      ["one host", {}, passes],
    ],
    "whether the Docker Engines are supported": [
      ["a current Engine", {}, passes],
      ["an old Engine", { answers: { "GET /version": { Version: "19.03", ApiVersion: "1.40" } } }, /^refuse.*20.10/],
      ["no memory cgroup", { answers: { "GET /info": { MemoryLimit: false } } }, /^warn.*not enforced/],
      ["a failing Engine", { missing: "engine" }, unknown],
    ],
    "whether the cluster belongs to this stack": [
      ["no volumes", {}, passes],
      [
        "another project's volumes",
        { answers: { "GET /volumes": { Volumes: [{ Labels: { [labels.project]: "other" } }] } } },
        /^refuse.*another project/,
      ],
      ["a failing Engine", { missing: "engine" }, unknown],
      ["an unreadable state", { missing: "state" }, unknown],
    ],
    "whether `hosts` is added or removed": [
      ["by `up`", { edit: threeHosts, resources: [network("shop")] }, passes],
      [
        "by plain Pulumi",
        { edit: threeHosts, resources: [network("shop")], context: plainPulumi },
        /^refuse.*two runs/,
      ],
      ["an unreadable state", { context: plainPulumi, missing: "state" }, unknown],
    ],
    "whether the cluster is on this Docker Engine": [
      ["the same Engine", { resources: [engine("A (a)")] }, passes],
      ["another Engine", { resources: [engine("B (b)")] }, /^refuse.*another Docker Engine/],
      ["a failing Engine", { resources: [engine("A (a)")], missing: "engine" }, unknown],
    ],
    "whether the stack was renamed": [
      ["the same name", { resources: [network("shop")] }, passes],
      ["another name", { resources: [network("store")] }, /^refuse.*renamed from store/],
      ["an unreadable state", { missing: "state" }, unknown],
    ],
    "whether Pulumi's state knows the cluster": [
      ["known containers", { answers: containers("pg-a"), resources: [{ urn: "pg-a", id: "pg-a" }] }, passes],
      ["unknown containers", { answers: containers("pg-a") }, /^refuse.*does not know: shop-pg-a/],
      ["a failing Engine", { missing: "engine" }, unknown],
      ["an unreadable state", { missing: "state" }, unknown],
    ],
    "whether another checkout has adopted the cluster": [
      ["no copy of the state", {}, passes],
      [
        "an adoption",
        { arrange: () => vi.spyOn(stateCopy, "describeLaterAdoption").mockResolvedValue("adopted") },
        /^refuse: adopted/,
      ],
      ["a failing Engine", { missing: "engine" }, unknown],
    ],
    "whether Pulumi's state is up to date": [
      ["a current state", { resources: [hook("convergence")] }, passes],
      [
        "older passwords",
        { applied: { rotation: { passwords: 2 } }, resources: [hook("convergence")] },
        /^refuse.*the current passwords/s,
      ],
      ["an unreadable record", { context: { record: unreadable() }, missing: "reading" }, unknown],
    ],
    "whether the cluster was renamed": [
      ["the same name", { context: inProgram, resources: [hook("new-convergence")] }, passes],
      ["another name", { context: inProgram, resources: [hook("old-convergence")] }, /^refuse.*"old" would be removed/],
      ["an unreadable state", { context: inProgram, missing: "state" }, unknown],
    ],
    "whether the new hosts are reachable": [
      ["all answer", { applied: threeHosts }, passes],
      ["one does not answer", { applied: threeHosts, down: ["c"], missing: "reading" }, /^refuse.*the new host c/],
      ["an unreadable state", { applied: threeHosts, missing: "state" }, unknown],
    ],
    "whether the data volumes exist": [
      ["they exist", { answers: { "GET /volumes": { Volumes: [{ Name: "shop-pg-a-data" }] } } }, passes],
      ["they are gone", {}, /^refuse.*The data of pg-a is gone/],
      ["a failing Engine", { missing: "engine" }, unknown],
    ],
    "whether a host is drained": [
      ["none is", { applied: threeHosts, context: plainPulumi }, passes],
      [
        "one is",
        {
          applied: threeHosts,
          context: plainPulumi,
          arrange: () => vi.spyOn(drainMark, "readDrainMark").mockResolvedValue(drained),
        },
        /^refuse: Host c is drained/,
      ],
      ["failing Engines", { applied: threeHosts, context: plainPulumi, missing: "engine" }, unknown],
    ],
    "whether `allow` can be enforced": [
      ["an ordinary Engine", { edit: { allow: ["10.0.0.0/8"] } }, passes],
      [
        "rootless Docker",
        { edit: { allow: ["10.0.0.0/8"] }, answers: { "GET /info": { SecurityOptions: ["name=rootless"] } } },
        /^refuse.*rootless Docker/,
      ],
      ["a failing Engine", { edit: { allow: ["10.0.0.0/8"] }, missing: "engine" }, unknown],
    ],
    "whether the primary site has data": [
      ["one site", {}, passes],
      ["no volume at the primary site", { applied: twoSites, arrange: reporting }, /^refuse.*east, has no data/],
      ["the primary site is down", { applied: twoSites, arrange: reporting, down: ["a"] }, passes],
      ["failing Engines", { applied: twoSites, arrange: reporting, missing: "engine" }, unknown],
    ],
  },
  ["which host has the backups"],
);
