import { execFile } from "node:child_process";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import Docker from "dockerode";
import { afterAll, beforeAll, expect, test } from "vitest";
import { internalHostName } from "../../../src/model/paths.ts";
import { createClient } from "../../../src/operations/drill/clients.ts";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { isServerDown } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** In mode quorum, standbys replace a primary that does not respond (src/image/patroni_patches/fast_failover.py). */

let number = 0;
const run = promisify(execFile);

const nodes = ["pg-1", "pg-2", "pg-3"];

const faults = {
  frozen: {
    cause: (node: string) => cluster.container(node).handle.pause(),
    undo: (node: string) => cluster.container(node).handle.unpause(),
  },
  partitioned: {
    cause: (node: string) =>
      new Docker().getNetwork(cluster.name).disconnect({ Container: cluster.container(node).name }),
    undo: (node: string) =>
      new Docker().getNetwork(cluster.name).connect({
        Container: cluster.container(node).name,
        EndpointConfig: { Aliases: [internalHostName(node)] },
      }),
  },
} as const;

/** Writes over the primary's own socket, which no network partition affects. Returns the acknowledged rows. */
async function writeBeside(primary: string, first: number, ended: AbortSignal): Promise<number[]> {
  const acknowledged: number[] = [];
  const write = async (client: import("pg").Client) => {
    let warned = false;
    client.on("notice", () => {
      warned = true; // its wait for a standby was cancelled
    });
    for (let number = first; !ended.aborted; number++) {
      await client.query(`insert into public.near values (${number})`);
      if (warned) return;
      acknowledged.push(number);
    }
  };
  await withConnection(cluster.container(primary), write, "app").catch(() => {}); // the node is a standby now
  return acknowledged;
}

/** Waits until exactly one node is the primary, and all nodes have the same rows. */
const awaitSameRows = () =>
  until(
    async () => {
      const query = "select pg_is_in_recovery() standby, count(*)::int, sum(number)::text from near";
      const queries = Promise.all(nodes.map((node) => cluster.sql<{ standby: boolean }>(node, query, "app")));
      const results = await queries.catch((error) => {
        // A node is just becoming a standby.
        if (isServerDown(error)) return [];
        throw error;
      });
      const rows = new Set(results.map(([row]) => JSON.stringify({ ...row, standby: undefined })));
      return (rows.size === 1 && results.filter(([row]) => !row!.standby).length === 1) || undefined;
    },
    { timeout: 120_000, onTimeout: () => new Error("the nodes differ") },
  );

/** Without `seconds`, the fault lasts until another node has acknowledged a row. */
async function trial(fault: keyof typeof faults, seconds?: number) {
  await awaitSameRows();
  const primary = await cluster.primary();
  const ended = new AbortController();
  await using witness = await Witness.start({
    connectionString: await cluster.connectionString(),
    clients: 4,
    rate: 100,
  });
  number += 1_000_000;
  const beside = writeBeside(primary, number, ended.signal);
  await delay(1_000);
  await faults[fault].cause(primary);
  await (seconds === undefined ? witness.awaitAcknowledgement(90_000) : delay(seconds * 1_000));
  await faults[fault].undo(primary);
  await witness.awaitAcknowledgement(60_000);
  ended.abort();
  const acknowledged = await beside;
  await awaitSameRows();
  const account = await witness.stop();
  const next = await cluster.primary();
  const rows = await cluster.sql<{ number: number }>(next, "select number from near", "app");
  const present = new Set(rows.map((row) => row.number));
  expect(acknowledged.filter((each) => !present.has(each))).toEqual([]);
  expect(account).toMatchObject({ lost: [], unexpected: [], secondPrimary: [] });
  return { oldPrimary: primary, next };
}

/** The same in each run. After about 2 s, the primary returns just as its standbys are disconnecting from it, or replacing it. */
const moments = [
  ["frozen", 2.1],
  ["partitioned", 2.4],
  ["frozen", 2.7],
  ["partitioned", 3.1],
] as const;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum");
  await cluster.sql(await cluster.primary(), "create table near (number int)", "app");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test.for(["frozen", "partitioned"] as const)(
  "a primary that is %s is replaced by its standbys, before its lease expires",
  async (fault) => {
    const since = Math.floor(Date.now() / 1000);
    // The lease lasts 20 s.
    const { oldPrimary, next } = await trial(fault, 15);
    expect(next).not.toBe(oldPrimary);
    expect(await cluster.container(next).logSince(since)).toContain(`no response from the primary ${oldPrimary}`);
  },
);

test.for(moments)(
  "a primary that is %s for %d s: no row is lost, and all nodes have the same rows",
  async ([fault, seconds]) => {
    await trial(fault, seconds);
  },
);

test("no standby replaces the primary while an operator has paused Patroni", async () => {
  await awaitSameRows();
  const primary = await cluster.primary();
  await cluster.shell(primary, "patronictl pause --wait");
  await cluster.container(primary).handle.pause();
  await delay(6_000);
  await cluster.container(primary).handle.unpause();
  await cluster.shell(primary, "patronictl resume --wait");
  expect(await cluster.primary()).toBe(primary);
});

test("a node that could not take part in a fast failover is reported in advance, with a remedy that works", async () => {
  await awaitSameRows();
  const primary = await cluster.primary();
  const standby = nodes.find((node) => node !== primary)!;
  const { State } = (await cluster.container(standby).inspect())!;
  // Established connections stay open, so Patroni notices nothing.
  const refuse = ["-A", "OUTPUT", "-p", "tcp", "--dport", "2379", "--syn", "-j", "REJECT"];
  await run("nsenter", ["--target", `${State.Pid}`, "--net", "iptables", ...refuse]);
  const faults = async () => (await cluster.verify()).findings.filter(({ ok }) => !ok);
  const [fault, ...others] = await faults();
  expect(others).toEqual([]);
  expect(fault).toMatchObject({ check: "succession", node: standby, detail: expect.stringContaining("refused") });
  await run("bash", ["-c", fault!.remedy!]);
  await awaitSameRows();
  expect(await faults()).toEqual([]);
});

/** Applies the key, and expects that no server restarts and no session is closed. Returns the preview. */
async function setFastFailover(fastFailover: boolean): Promise<string> {
  const readStarts = () => Promise.all(nodes.map((node) => cluster.sql(node, "select pg_postmaster_start_time()")));
  await awaitSameRows();
  const starts = await readStarts();
  await using session = new AsyncDisposableStack();
  const client = session.adopt(createClient(await cluster.connectionString(), "test"), (each) => each.end());
  await client.connect();
  cluster.configure({ fastFailover });
  const { stdout, stderr } = await cluster.try("preview");
  await cluster.up();
  await client.query("select");
  expect(await readStarts()).toEqual(starts);
  return stdout + stderr;
}

test("with fastFailover: false, a frozen primary is replaced only when its lease expires", async () => {
  const freezePrimary = async () => {
    const since = Math.floor(Date.now() / 1000);
    const { oldPrimary, next } = await trial("frozen");
    expect(next).not.toBe(oldPrimary);
    return (await Promise.all(nodes.map((node) => cluster.container(node).logSince(since)))).join("\n");
  };
  expect(await setFastFailover(false)).toContain("about 25 s");
  expect(await freezePrimary()).not.toMatch(/no response from the primary|is fenced/);
  expect(await setFastFailover(true)).toContain("fastFailover = true (was false)");
  expect(await freezePrimary()).toContain("is fenced");
});
