import { describe, expect, test } from "vitest";
import { examineSites } from "../../../src/features/sites/checks.ts";
import { ContactTracker } from "../../../src/features/sites/fencing.ts";
import type { SiteReport } from "../../../src/features/sites/reports.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

describe("contact with the primary site", () => {
  const nodes = ["pg-3", "pg-4"];
  const silent = [{ node: "pg-3", silence: 999 }];

  test("one node that hears the primary site is enough", () => {
    const reports = [...silent, { node: "pg-4", silence: 35 }];
    expect(new ContactTracker(nodes, 30).update(reports, [], 0)).toEqual({ heard: ["pg-4"], unknown: [] });
  });

  test.each([
    ["has a lease", nodes],
    ["may have a lease", []],
  ])("a node that does not answer, but %s, is never ruled out", (_, members) => {
    const tracker = new ContactTracker(nodes, 30);
    for (const now of [0, 999]) expect(tracker.update(silent, members, now).unknown).toEqual(["pg-4"]);
  });

  test("a node is ruled out once it has had no lease for the whole fencing time", () => {
    const tracker = new ContactTracker(nodes, 30);
    tracker.update(silent, ["pg-3"], 0);
    tracker.update(silent, nodes, 10);
    expect([20, 55, 56].map((now) => tracker.update(silent, ["pg-3"], now).unknown)).toEqual([["pg-4"], ["pg-4"], []]);
  });

  test("without fencing, a node without a lease causes no delay", () => {
    expect(new ContactTracker(nodes, 0).update(silent, ["pg-3"], 0).unknown).toEqual([]);
  });
});

describe("the check `site`", () => {
  const hosts = ["east", "west"].map((name, index) => ({
    name,
    site: name,
    address: `10.0.0.${index + 1}`,
    docker: `ssh://${name}`,
  }));
  const nodes = hosts.map(({ name }, index) => ({ name: `pg-${index + 1}`, host: name }));
  const plan = planCluster(validateSpec({ stack: "shop", config: { mode: "async", hosts, nodes }, secure: [] }));
  const waiting = { node: "pg-1", site: "east", term: 1, position: 9, is_leader: true };
  const primary = { ...waiting, is_writable: true, may_write: true };
  const cutOff = { node: "pg-2", site: "west", term: 1, position: 9, is_standby: true, silence: 60 };
  const writing = { "pg-1": { standby: false, standbys: [{ name: "pg-2", state: "streaming", replayLag: 0 }] } };

  /** `states`: of the containers, by host. */
  function examine(reports: Partial<SiteReport>[], states: Record<string, string> = {}, servers = {}) {
    const containers = plan.containers.map(({ name, host }) => [name, { state: states[host!] ?? "running" }]);
    const evidence = { plan, servers, containers: Object.fromEntries(containers), sites: { reports } };
    return examineSites(evidence as unknown as Evidence)[0]!;
  }

  test.each([
    ["the primary writes, but does not report", examine([cutOff], {}, writing)],
    ["the standby site streams, but does not report", examine([primary], {}, writing)],
    ["only the standby site reaches the primary", examine([{ ...cutOff, silence: 1 }], { east: "unknown" })],
  ])("%s: unknown, and no failover is advised", (_, { result, remedy }) => {
    expect(result).toBe("unknown");
    expect(remedy).not.toContain("failover");
  });

  test("a lost site is a root cause, but stopped nodes explain their site's silence", () => {
    expect(examine([cutOff], { east: "unknown" }).breaks).toContain("writes");
    const { breaks, needs } = examine([cutOff], { east: "exited" });
    expect([breaks, needs]).toEqual([undefined, ["etcd", "container pg-1", "container arbiter-east"]]);
  });

  test("a broken link explains the faults of the standby site's containers", () => {
    expect(examine([primary, cutOff], {}, writing).breaks).toContain("network proxy-west");
  });

  test("only a site that is not known to be replaced resumes without data loss", () => {
    expect(examine([waiting]).remedy).toContain("--other-site-not-promoted");
    expect(examine([{ ...waiting, highest_term: 2 }]).remedy).toContain("--allow-data-loss");
    const successor = { ...waiting, node: "pg-2", site: "west", term: 2, position: 5 };
    expect(examine([waiting, successor]).detail).toMatch(/^site west accepts no writes/);
  });
});
