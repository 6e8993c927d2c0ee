import { expect, onTestFinished, test, vi } from "vitest";
import { awaitJoined } from "../../../src/apply/awaitJoined.ts";
import { awaitMembers } from "../../../src/cluster/nodes/awaitMembers.ts";
import type { ClusterPlan } from "../../../src/model/clusterPlan.ts";
import { type Member, Patroni } from "../../../src/postgres/patroni.ts";
import { localShell } from "../../support/localShell.ts";

/** A node whose server has crashed, on a disk of 1 TB. */
const crashed = (state: string, free: number, inodes = "0 0") =>
  ({
    scope: { name: "unit", nodes: ["pg-1"] },
    members: async () => [{ name: "pg-1", role: "leader", state } satisfies Member],
    container: () => localShell(`pg-1 ${state} ${inodes}`, { df: `echo 1000000000000 ${free} ${inodes}` }),
  }) as unknown as Patroni;

test.each(["crashed", "start failed"])("`up` does not wait for a server whose disk is full: %s", async (state) => {
  await expect(awaitMembers({} as ClusterPlan, crashed(state, 4096))).rejects.toThrow(
    "The disk of pg-1 is full: 4.1 kB are free.\nFree disk space, and run `up` again.",
  );
});

test("a disk is also full when it has no free inodes", async () => {
  await expect(awaitMembers({} as ClusterPlan, crashed("crashed", 5e11, "6000 0"))).rejects.toThrow(
    "are free, but it is running out of inodes: 0 left",
  );
});

test("a standby that still streams from the previous primary is waited for", async () => {
  const streaming = { application_name: "pg-2", state: "streaming" };
  // What the primary reports about the standby at each poll.
  const polls = [undefined, [{ ...streaming, state: "catchup" }], [streaming]];
  let poll = -1;
  const patroni = Object.assign(Object.create(Patroni.prototype), {
    scope: { name: "unit", nodes: ["pg-1", "pg-2"] },
    members: async () => {
      poll++;
      return [
        { name: "pg-1", role: "leader", state: "running" },
        { name: "pg-2", role: "replica", state: "streaming", lag: 0 },
      ];
    },
    container: (name: string) => localShell(name),
    request: async (node: string) => ({
      status: 200,
      body: JSON.stringify(node === "pg-1" ? { replication: polls[poll] } : {}),
    }),
  });
  expect(await awaitMembers({} as ClusterPlan, patroni)).toBe("pg-1");
  expect(poll).toBe(2);
});

test("a leader without standbys is waited for until its promotion has ended", async () => {
  const roles = ["replica", "replica", "primary"];
  let poll = -1;
  const patroni = Object.assign(Object.create(Patroni.prototype), {
    scope: { name: "unit", nodes: ["pg-1"] },
    members: async () => {
      poll++;
      return [{ name: "pg-1", role: "leader", state: "running" }];
    },
    container: (name: string) => localShell(name),
    request: async () => ({ status: 200, body: JSON.stringify({ role: roles[poll] }) }),
  });
  expect(await awaitMembers({} as ClusterPlan, patroni)).toBe("pg-1");
  expect(poll).toBe(2);
});

/** A new node that reports these lines as its clone progress, one per poll. */
function copying(...lines: string[]) {
  let poll = -1;
  return {
    scope: { name: "unit", nodes: ["pg-1", "pg-2"] },
    members: async () => {
      if (++poll === lines.length) throw new Error("still waits");
      return [
        { name: "pg-1", role: "leader", state: "running" },
        { name: "pg-2", role: "replica", state: "creating replica" },
      ];
    },
    container: (name: string) => localShell(`${name} ${lines} ${poll}`, { cat: `printf %s '${lines[poll]}'` }),
  } as unknown as Patroni;
}

test("`up` does not wait for a node that gets no slot, unless that error predates the wait", async () => {
  const failed = "ERROR:  all replication slots are in use; tries again after 60 s";
  await expect(awaitMembers({} as ClusterPlan, copying("base backup", failed))).rejects.toThrow(
    "remove pg-2 from `nodes`, raise `max_replication_slots`",
  );
  await expect(awaitMembers({} as ClusterPlan, copying(failed, failed, "base backup"))).rejects.toThrow("still waits");
});

test("a node's new container does not depend on a later node whose host is unreachable", async () => {
  const missingEngine = `unix://${import.meta.dirname}/no-engine.sock`;
  const environment = {
    CONTAINER: "unit-pg-1",
    NODE: "pg-1",
    LATER: "unit-pg-2",
    ENGINES: missingEngine,
    DOCKER_HOST: missingEngine,
  };
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(awaitJoined()).resolves.toBeUndefined();
});
